package analysis

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/param"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// confidence is the level of all intervals and verdicts, unless a caller asks for another.
const confidence = stats.Confidence

// Summary is the analysis of a run. Only valid measured trials contribute to it.
type Summary struct {
	// Variants has one entry for each variant of the run, in the same order.
	Variants []VariantSummary `json:"variants"`
	// Controls compares each A/A control with the variant that it duplicates.
	Controls []Comparison `json:"controls,omitempty"`
	// Curves is the result of [Analyzer.Curves], if the run's study has asked for it.
	Curves []Curve `json:"curves,omitempty"`
	// Profiles is the result of [SummarizeProfiles], if the run's study has asked for it.
	Profiles *Profiles `json:"profiles,omitempty"`
	// Warnings are the reasons to doubt the conclusions, the most serious first.
	Warnings results.Warnings `json:"warnings"`
}

// Variant returns the summary of the variant with the given ID, or an empty one if there is none.
func (s *Summary) Variant(id string) *VariantSummary {
	i := slices.IndexFunc(s.Variants, func(v VariantSummary) bool { return v.Variant.ID == id })
	if i < 0 {
		return &VariantSummary{Variant: results.Variant{ID: id}}
	}
	return &s.Variants[i]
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
	// Overloaded reports whether any valid trial was; see [results.Trial.Overloaded].
	Overloaded bool `json:"overloaded,omitempty"`
	// Limit is set if the variant failed because the load exceeds its message-size limit.
	Limit *results.Limit `json:"limit,omitempty"`
	// Error is the reason for the failure, or else the first problem that any trial recorded.
	Error string `json:"error,omitempty"`
	// Metrics holds the estimates over all repetitions; see [Samples.Estimate]. The keys are those
	// of [results.Metrics] and of each [Stage] and [NodeHistogram]. It omits the percentiles that have too
	// few samples, except for the primary metric.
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

	sampleCounts map[string]sampleCount // by the key of a percentile
}

// NameInSentence returns what a sentence calls the variant beside its baseline. Only a baseline can have an empty Key.
func (v *VariantSummary) NameInSentence() string { return cmp.Or(v.Name, TheBaseline) }

// TheBaseline is the name of a variant that has no settings of its own.
const TheBaseline = "the baseline"

// Worked reports whether the variant has at least one valid trial and was not given up on.
func (v *VariantSummary) Worked() bool { return !v.Failed && v.Trials > 0 }

// StatusOK is the [VariantSummary.Status] of a variant whose metrics need no qualification.
const StatusOK = "ok"

// Status returns [StatusOK], "overloaded", "failed", or "unmeasured" for a variant that has no valid
// trial although it has not failed.
func (v *VariantSummary) Status() string {
	switch {
	case v.Failed:
		return "failed"
	case v.Trials == 0:
		return "unmeasured"
	case v.Overloaded:
		return "overloaded"
	}
	return StatusOK
}

// Direction says whether higher or lower values of a metric are better.
func Direction(metric string) stats.Direction {
	return stats.Direction(results.MetricByKey(metric).HigherIsBetter)
}
