package results

import (
	"strconv"

	"raftlab/bench/internal/stats"
)

// SearchResult is the result of searching for the highest rate at which a variant meets the SLO.
type SearchResult struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Outcome says how the search ended.
	Outcome SearchOutcome `json:"outcome"`
	// Rate is the highest rate that meets the SLO, in ops/s. Unless Outcome is SearchFound, it is only
	// the estimate at which the search ended, and no trial may have confirmed it.
	Rate stats.Estimate `json:"rate"`
	// Operation is the operation type that limits Rate in a mixed workload. It is empty for other
	// workloads.
	Operation string `json:"operation,omitempty"`
	// ClosedLoopOpsPerS is the closed-loop throughput, which is an upper bound for Rate.
	ClosedLoopOpsPerS float64 `json:"closed_loop_ops_per_s"`
	// InitialClients is the number of clients with which the search started.
	InitialClients int `json:"initial_clients,omitempty"`
	// Clients is the final number of clients. The search adds clients for as long as that raises
	// the closed-loop throughput.
	Clients int `json:"clients,omitempty"`
	// ClientBound reports that the search could not add as many clients as it needed, so the
	// service may sustain more than Rate.
	ClientBound bool `json:"client_bound,omitempty"`
	// LateTrials counts the trials that missed the SLO only because the load generator fell behind
	// its schedule. If there are any, the service may sustain more than Rate.
	LateTrials int `json:"late_trials"`
	// Relaxed is a higher latency limit that the variant does meet. It is nil if the variant meets
	// the SLO itself, or if no such limit was found.
	Relaxed *RelaxedSLO `json:"relaxed_slo,omitempty"`
	// Problem says why no rate could be tried.
	Problem string `json:"problem,omitempty"`
}

// RelaxedSLO is a latency limit above that of the SLO, with the highest rate that meets it.
type RelaxedSLO struct {
	// LimitNs is the latency limit.
	LimitNs int64 `json:"limit_ns"`
	// Rate is the highest rate that meets the limit, in ops/s.
	Rate stats.Estimate `json:"rate"`
}

// SearchOutcome says how a rate search ended.
type SearchOutcome string

const (
	// SearchFound means that the highest rate that meets the SLO was found.
	SearchFound SearchOutcome = "found"
	// SearchMissed means that the variant misses the SLO even at the lowest rate.
	SearchMissed SearchOutcome = "missed"
	// SearchFailed means that the variant cannot handle the workload at all.
	SearchFailed SearchOutcome = "failed"
	// SearchInconclusive covers all other cases, including an estimate that is too imprecise.
	SearchInconclusive SearchOutcome = "inconclusive"
)

// RoundRate rounds a rate to three significant digits.
func RoundRate(rate float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(rate, 'g', 3, 64), 64)
	return rounded
}
