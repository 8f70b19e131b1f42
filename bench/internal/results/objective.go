package results

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/stats"
)

// SLO is a limit on latency. A run with one searches for the highest rate at
// which each variant meets it. In a mixed load each operation type must meet it, unless the metric names one type.
type SLO struct {
	Metric  string `json:"metric"` // of latency
	LimitNs int64  `json:"limit_ns"`
	// MaxTrials is the maximum number of trials per variant, without the closed loop. Half of them are enough for an
	// interval that isn't wide.
	MaxTrials int `json:"max_trials"`
	// Precision ends a search earlier: 0.05 is an interval of 5 % on either side.
	Precision float64        `json:"precision"`
	Rates     []SearchResult `json:"rates"`
}

// Windows of a search last so long, and so many times the limit: an overloaded service needs time to get slow.
const (
	MinSearchWindow = 6 * time.Second
	windowLimits    = 30
)

// ParseSLO parses an objective such as p99<10ms. Errors are *UsageError.
func ParseSLO(text string) (*SLO, error) {
	fail := func(problem string) (*SLO, error) {
		return nil, Usagef("objective %q %s", text, problem)
	}
	name, limit, ok := strings.Cut(text, "<")
	name, limit = strings.TrimSpace(name), strings.TrimSpace(strings.TrimPrefix(limit, "="))
	switch {
	case strings.HasPrefix(strings.TrimSpace(text), "ops/s"):
		return fail("limits throughput, which is what is looked for; limit a latency, such as p99<10ms")
	case !ok:
		return fail("is not a latency, < and a duration, such as p99<10ms")
	}
	metric, err := ParseMetric(name)
	if err != nil || !IsLatency(metric) {
		return fail("does not limit one of p50, p90, p99, p99.9 or max, " +
			"of all operations or of one type, such as put-p99")
	}
	d, err := time.ParseDuration(limit)
	if err != nil || d <= 0 || d > time.Minute {
		return fail("has a limit that is not a duration from 1ns to 1m, such as 10ms")
	}
	// No machine repeats a rate more precisely than that.
	return &SLO{Metric: metric, LimitNs: int64(d), MaxTrials: 32, Precision: 0.05, Rates: []SearchResult{}}, nil
}

// Limits returns the objective's limit, and higher ones that a search considers if no rate meets it.
func (o *SLO) Limits() (all []time.Duration) {
	for _, factor := range []float64{1, 1.5, 2, 3, 5, 7, 10, 15, 20, 30, 50, 100} {
		all = append(all, time.Duration(factor*float64(o.LimitNs)))
	}
	return all
}

// String returns the objective in the form of ParseSLO.
func (o *SLO) String() string {
	return strings.TrimSuffix(o.Metric, "-latency-ns") + "<" + time.Duration(o.LimitNs).String()
}

// Quantile returns the quantile of the metric; 1 is the maximum.
func (o *SLO) Quantile() float64 { return MetricByKey(o.Metric).Quantile }

// ErrorBudget returns the share of operations that may exceed the limit. A maximum allows one of 10,000.
func (o *SLO) ErrorBudget() float64 { return max(1-o.Quantile(), 1e-4) }

// TrialDurations returns the warm-up and the window of a trial, at least the usual ones.
func (o *SLO) TrialDurations(warmup, window time.Duration) (time.Duration, time.Duration) {
	limit := time.Duration(o.LimitNs)
	return warmup + 3*limit, max(window, windowLimits*limit)
}

// Met reports whether a trial met the objective. An error means that the trial can't tell. Failed and
// late operations exceed any limit.
func (o *SLO) Met(t *Trial) (bool, error) {
	switch {
	case t.WindowS == 0 && t.Problem != "":
		return false, errors.New(t.Problem)
	case len(t.Violations) > 0:
		return false, errors.New("acknowledged writes were lost")
	case t.Outcome == OutcomeFailed:
		return false, nil
	case t.Outcome == OutcomeInvalid:
		return false, errors.New(t.Problem)
	case t.Operations == 0:
		return false, nil
	}
	return o.Latency(t.Response) < float64(o.LimitNs), nil
}

// Latency returns the latency in nanoseconds that has to stay below the limit, given a trial's Response or Service. It
// is that of the slowest operation type, unless the metric names one.
func (o *SLO) Latency(latencies map[string]Latency) float64 {
	if op := MetricByKey(o.Metric).Operation(); op != AllOperations {
		return latencies[op].Percentile(o.Metric)
	}
	slowest := 0.0
	for _, l := range latencies {
		slowest = max(slowest, l.Percentile(o.Metric))
	}
	return slowest
}

// Operations returns the operation types that must each meet the objective under a variant's load.
func (o *SLO) Operations(v *Variant) []string {
	op := MetricByKey(o.Metric).Operation()
	switch {
	case !v.Mixed():
		return []string{AllOperations}
	case op != AllOperations:
		return []string{op}
	}
	return OperationTypes
}

// countOverLimits counts the operations beyond each of the Limits.
func (o *SLO) countOverLimits(h *load.Histogram, failed uint64) []uint64 {
	var counts []uint64
	for _, limit := range o.Limits() {
		counts = append(counts, h.CountAbove(limit)+failed)
	}
	return counts
}

// MissedDueToLag reports whether only the generator's lateness made a trial miss the objective.
func (o *SLO) MissedDueToLag(t *Trial) bool {
	return t.Outcome == OutcomeLate && o.Latency(t.Service) < float64(o.LimitNs)
}

// DescribeLimit returns the limit in words: p99 below 10ms.
func (o *SLO) DescribeLimit() string {
	return fmt.Sprintf("%s below %v", strings.TrimSuffix(o.Metric, "-latency-ns"), time.Duration(o.LimitNs))
}

// SearchResult is the highest rate at which a variant meets the objective.
type SearchResult struct {
	Variant string        `json:"variant"`
	Outcome SearchOutcome `json:"outcome"`
	// Rate is in operations a second.
	Rate stats.Estimate `json:"rate"`
	// Operation is the operation type that limits Rate in a mixed load; empty for other loads.
	Operation string `json:"operation,omitempty"`
	// ClosedLoopOpsPerS is the throughput without a rate: no rate above it can be met.
	ClosedLoopOpsPerS float64 `json:"closed_loop_ops_per_s"`
	// InitialClients is the number of clients that the search began with. It added more, up to Clients, while they
	// raised ClosedLoopOpsPerS. ClientBound tells that it could not add as many as it needed, so the service may sustain more.
	InitialClients int  `json:"initial_clients,omitempty"`
	Clients        int  `json:"clients,omitempty"`
	ClientBound    bool `json:"client_bound,omitempty"`
	// LateTrials counts the trials that missed it only since the generator was late: the
	// variant may bear more than Rate.
	LateTrials int `json:"late_trials"`
	// Relaxed is a higher limit that the variant keeps, nil if it keeps the objective or no such limit is known.
	Relaxed *RelaxedSLO `json:"relaxed_slo,omitempty"`
	Problem string      `json:"problem,omitempty"` // why no rate could be tried
}

// RelaxedSLO is a limit with the highest rate that keeps it.
type RelaxedSLO struct {
	LimitNs int64          `json:"limit_ns"`
	Rate    stats.Estimate `json:"rate"`
}

// SearchOutcome says how a search ended.
type SearchOutcome string

// Outcomes.
const (
	SearchFound        SearchOutcome = "found"
	SearchMissed       SearchOutcome = "missed"       // missed at the lowest
	SearchFailed       SearchOutcome = "failed"       // it cannot do the work
	SearchInconclusive SearchOutcome = "inconclusive" // anything else, or not known well enough
)

// RoundRate rounds to three digits.
func RoundRate(rate float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(rate, 'g', 3, 64), 64)
	return rounded
}

// SearchOutcome returns the worst outcome of all variants, "" without a search.
func (r *Run) SearchOutcome() SearchOutcome {
	if r.SLO != nil {
		for _, worst := range []SearchOutcome{SearchFailed, SearchMissed, SearchInconclusive, SearchFound} {
			if slices.ContainsFunc(r.SLO.Rates, func(f SearchResult) bool { return f.Outcome == worst }) {
				return worst
			}
		}
	}
	return ""
}
