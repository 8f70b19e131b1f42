package analysis

import "raftlab/bench/internal/stats"

// The types in this file are the parts of results.json that only one study fills in. They are plain
// data, so that a [Summary] is the whole document; nothing in this package computes or reads them.

// GateStatus is the outcome of a regression gate, or of one of its rows.
type GateStatus string

// Outcomes of a regression gate.
const (
	// GatePassed means that a loss above the limit is ruled out under every load.
	GatePassed GateStatus = "passed"
	// GateRegression means that a variant is significantly worse than its baseline, or that it
	// violated consistency.
	GateRegression GateStatus = "regression"
	// GateInconclusive means that a loss above the limit is neither shown nor ruled out.
	GateInconclusive GateStatus = "inconclusive"
	// GateNotCompared means that no baseline worked, so the run says nothing about the variants.
	GateNotCompared GateStatus = "not compared"
)

// SearchDiagnosis holds the evidence that explains the outcome of a rate search.
type SearchDiagnosis struct {
	// GeneratorLimited reports whether over half of the trials that missed the SLO did so only
	// because the load generator fell behind its schedule.
	GeneratorLimited bool `json:"generator_limited,omitempty"`
	// LowRates describes the trials at the lowest rates. It is zero if no rate was tried.
	LowRates LowRateTrials `json:"low_rates,omitzero"`
	// MetTrials is the number of trials that met the SLO. It can be positive even if the SLO is missed,
	// because a single trial may encounter no stall.
	MetTrials int `json:"met_trials"`
	// MaxMetRate is the highest rate of these trials in ops/s, or 0 if there are none.
	MaxMetRate float64 `json:"max_met_rate,omitempty"`
	// Tail names the stage that dominates the slowest requests. It is nil if that is unknown.
	Tail *TailStage `json:"tail,omitempty"`
}

// LowRateTrials summarizes the trials of a search at its lowest rates. If even these miss the SLO,
// the cause is not overload.
type LowRateTrials struct {
	MinRate      float64 `json:"min_rate"`       // the lowest of the rates, in ops/s
	MaxRate      float64 `json:"max_rate"`       // the highest of the rates, in ops/s
	Operations   uint64  `json:"operations"`     // the number of operations, including failed ones
	OverLimit    float64 `json:"over_limit"`     // the fraction of operations above the SLO's limit
	MaxLatencyNs int64   `json:"max_latency_ns"` // the latency of the slowest operation
}

// TuningEffect is what the changes of a tuning run did to one metric in the confirmation.
type TuningEffect struct {
	// Metric is the key of the metric.
	Metric string `json:"metric"`
	// Before and After are its estimates without and with the changes.
	Before stats.Estimate `json:"before"`
	After  stats.Estimate `json:"after"`
	// Ratio is the metric with the changes, relative to its value without them.
	Ratio stats.Estimate `json:"ratio"`
}
