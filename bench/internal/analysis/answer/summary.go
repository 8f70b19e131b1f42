package answer

import (
	"cmp"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// Summary is the analysis of a run. Only valid measured trials contribute to it.
type Summary struct {
	// Variants has one entry for each variant of the run, in the same order.
	Variants []VariantSummary `json:"variants"`
	// Controls compares each A/A control with the variant that it duplicates.
	Controls []Comparison `json:"controls,omitempty"`
	// Curves is the result of [analysis.Analyzer.Curves], if the run's study has asked for it.
	Curves []Curve `json:"curves,omitempty"`
	// Profiles is the result of [cputime.Summarize], if the run's study has asked for it.
	Profiles *Profiles `json:"profiles,omitempty"`
	// Warnings are the reasons to doubt the conclusions, the most serious first.
	Warnings warning.List `json:"warnings"`

	// Failures has an entry for each variant with so many failed operations that a conclusion must mention
	// them. The highest share comes first.
	Failures []Failures `json:"-"`
	// Salvaged summarizes the invalid trials of a single load that has no valid one, because a user whose
	// cluster has stalled still wants to know what it achieved. It is nil for other runs.
	Salvaged *VariantSummary `json:"-"`
}

// Variant returns the summary of the variant with the given ID, or an empty one if there is none.
func (s *Summary) Variant(id string) *VariantSummary {
	for i := range s.Variants { // slices.IndexFunc would copy each of them
		if s.Variants[i].Variant.ID == id {
			return &s.Variants[i]
		}
	}
	return &VariantSummary{Variant: results.Variant{ID: id}}
}

// VariantsOn returns the variants on one of the summary's Curves, in the order of its points.
func (s *Summary) VariantsOn(c *Curve) []*VariantSummary {
	var variants []*VariantSummary
	for _, p := range c.Points {
		variants = append(variants, s.Variant(p.Variant))
	}
	return variants
}

// VariantSummary holds the metrics of one variant over all repetitions.
type VariantSummary struct {
	// Variant is the variant as the run recorded it.
	Variant results.Variant `json:"variant"`
	// Key is its [results.Run.KeyBesideBaseline], such as batching=none. It may be empty.
	Key param.Key `json:"-"`
	// Name is Key in the style of flags.
	Name string `json:"name"`
	// KeyInGroup is its [results.Run.KeyInGroup]. Unlike Key, it is unambiguous beside any other variant.
	KeyInGroup param.Key `json:"-"`
	// Trials is the number of valid trials.
	Trials int `json:"trials"`
	// Failed reports whether the run gave up on the variant; see [results.Run.FailedVariants].
	Failed bool `json:"failed"`
	// NotDurable reports that some trial has acknowledged a put before a quorum had synced it.
	NotDurable bool `json:"not_durable,omitempty"`
	// Overloaded reports whether at least half of the valid trials were; see [results.Trial.Overloaded].
	Overloaded bool `json:"overloaded,omitempty"`
	// Overloads lists the operations that fall behind, if the variant misses its rate and its trials say which.
	Overloads []Overload `json:"overloads,omitempty"`
	// OutOfClients is the same for [results.Trial.OutOfClients]. If it is set, Overloaded is not about the cluster.
	OutOfClients bool `json:"out_of_clients,omitempty"`
	// Inconclusive reports that neither of these is set, but that fewer than half of the valid trials have
	// sustained their rate.
	Inconclusive bool `json:"inconclusive,omitempty"`
	// HidesDowntime reports that a closed loop has omitted the requests of a downtime. Its histograms then lack
	// them, and it has no percentiles; see [results.Variant.HidesDowntime].
	HidesDowntime bool `json:"hides_downtime,omitempty"`
	// NoDowntime reports that the downtime in Metrics is that of an ordinary request, because no trial had an outage.
	NoDowntime bool `json:"no_downtime,omitempty"`
	// NotBehind reports that there is no catch-up time, because the returning nodes of all trials had missed nothing.
	NotBehind bool `json:"not_behind,omitempty"`
	// Limit is set if the variant failed because the load exceeds its message-size limit.
	Limit *results.Limit `json:"limit,omitempty"`
	// Error is the reason for the failure, or else the first problem that any trial recorded.
	Error string `json:"error,omitempty"`
	// Metrics holds the estimates over all repetitions; see [analysis.Samples.Estimate]. The keys are those
	// of [results.Metrics] and of each [stage.Stage] and [NodeHistogram]. It omits the percentiles that have too
	// few samples or hide a downtime, and stages that do not add up.
	Metrics map[string]stats.Estimate `json:"metrics"`
	// Samples counts the acknowledged operations of all repetitions.
	Samples uint64 `json:"samples"`
	// Errors counts the operations of all repetitions that failed or got no response.
	Errors uint64 `json:"errors"`
	// Operations splits Samples and Errors by operation type. It is set only for a mixed load, whose
	// Metrics also has entries for each type, such as put-p99-latency-ns.
	Operations map[string]OperationCounts `json:"operations,omitempty"`
	// Latency is the histogram of the response times of all valid trials together. It is nil if any
	// of them has none.
	Latency *results.Histogram `json:"latency,omitempty"`
	// OperationLatency splits Latency by operation type. It is set only for a mixed load.
	OperationLatency map[string]*results.Histogram `json:"operation_latency,omitempty"`
	// Utilization has the busiest resource of each kind, from the trial with the median utilization.
	Utilization results.Utilizations `json:"utilization,omitempty"`
	// UtilizationIsOfCatchUp reports that Utilization covers only a catch-up; see [results.CatchUpUsage].
	UtilizationIsOfCatchUp bool `json:"utilization_is_of_catch_up,omitempty"`
	// LimitsHit counts how often the nodes reached each limit in all valid trials, by the limit's name.
	LimitsHit map[string]uint64 `json:"limits_hit,omitempty"`
}

// NameInSentence returns what a sentence calls the variant beside its baseline. Only a baseline can have an empty Key.
func (v *VariantSummary) NameInSentence() string { return cmp.Or(v.Name, TheBaseline) }

// TheBaseline is the name of a variant that has no settings of its own.
const TheBaseline = "the baseline"

// Worked reports whether the variant has at least one valid trial and was not given up on.
func (v *VariantSummary) Worked() bool { return !v.Failed && v.Trials > 0 }

// Stated returns the estimate that tables state for a metric, and whether there is one. For errors,
// its center is their total, which includes the trials that no metric does.
func (v *VariantSummary) Stated(metric string) (stats.Estimate, bool) {
	e := v.Metrics[metric]
	if metric == results.MetricFailedOps {
		e.Center = float64(v.Errors)
		return e, true
	}
	return e, e.N > 0 || e.Center != 0
}

// StatusOK is the [VariantSummary.Status] of a variant whose metrics need no qualification.
const StatusOK = "ok"

// StatusOverloaded is the one word that all outputs have for [VariantSummary.Overloaded].
const StatusOverloaded = "overloaded"

// StatusOutOfClients replaces StatusOverloaded with [VariantSummary.OutOfClients].
const StatusOutOfClients = "out of clients"

// StatusNotDurable is the label of a variant with [VariantSummary.NotDurable].
const StatusNotDurable = "not durable"

// MissesRate reports whether the variant does not keep up with its rate, because of the cluster or the clients.
func (v *VariantSummary) MissesRate() bool { return v.Overloaded || v.OutOfClients }

// NeedsAllCPU reports whether a simulation has kept up with its rate only at the limit of its CPU, so that a real node
// may not.
func (v *VariantSummary) NeedsAllCPU() bool {
	return !v.MissesRate() && v.Metrics[results.MetricMaxLatency].Optimistic
}

// Status returns [StatusOK], [StatusOverloaded], [StatusOutOfClients], [StatusNotDurable], "failed", or "unmeasured"
// for a variant that has no valid trial although it has not failed.
func (v *VariantSummary) Status() string {
	switch {
	case v.Failed:
		return "failed"
	case v.NotDurable:
		return StatusNotDurable
	case v.Trials == 0:
		return "unmeasured"
	case v.OutOfClients:
		return StatusOutOfClients
	case v.Overloaded:
		return StatusOverloaded
	}
	return StatusOK
}

// IsExact reports whether an estimate of a metric is a positive value, and not a bound, a range or a failure.
func IsExact(metric string, e stats.Estimate) bool {
	return e.Center > 0 && !e.Censored && !e.Scattered && !results.IsFailedLatency(metric, e.Center)
}

// Overload is the mean [load.Overload] of some operations, over the trials in which they fell behind.
type Overload struct {
	// Operation is an operation type, or [results.AllOperations] if none keeps up.
	Operation string `json:"operation"`
	load.Overload
}

// OperationCounts counts the operations of one type in the valid trials of a variant.
type OperationCounts struct {
	Samples uint64 `json:"samples"` // operations that were acknowledged
	Errors  uint64 `json:"errors"`  // operations that failed or got no response
}

// Breakdown divides the mean latency of a subset of the variant's requests among the stages, which
// must be the [stage.Path.Stages] of one path. It returns nil if they are unknown or do not add up.
func (v *VariantSummary) Breakdown(stages []stage.Stage, subset stage.Subset) *stage.Breakdown {
	var parts []stage.Time
	for _, s := range stages {
		parts = append(parts, stage.Time{Stage: s, MeanNs: v.Metrics[s.Key(subset)].Center})
	}
	return stage.NewBreakdown(parts, v.Metrics[stages[0].Path().Total().Key(subset)].Center)
}

// Failures describes the failed operations of a variant whose metrics count only the others.
type Failures struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Share is the fraction of the operations in its valid trials that failed or never finished.
	Share float64 `json:"share"`
}

// WorstControl returns the one of [Summary.Controls] that agrees worst with its original: one that differs
// significantly and is not equivalent, or else the one whose interval extends farthest from 1. It returns nil
// if no control has an interval.
func WorstControl(controls []Comparison) *Comparison {
	var worst *Comparison
	for i := range controls {
		switch c := &controls[i]; {
		case !c.Ratio.HasInterval():
		case c.Ratio.Significant() && !c.Ratio.Equivalent():
			return c
		case worst == nil || c.Ratio.MaxDeviation() > worst.Ratio.MaxDeviation():
			worst = c
		}
	}
	return worst
}
