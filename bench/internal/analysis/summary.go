package analysis

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// confidence is the level of all intervals and verdicts. A regression gate that may stop early
// uses a higher level at each interim analysis, so that this one holds for the run as a whole.
const confidence = stats.Confidence

// Summary is the analysis of a run. Only valid measured trials contribute to it.
type Summary struct {
	// Kind classifies the experiment, which determines how a report presents it.
	Kind ExperimentKind `json:"kind"`
	// Variants has one entry for each variant of the run, in the same order.
	Variants []VariantSummary `json:"variants"`
	// Results has one entry for each group of variants that ran under the same conditions.
	Results []Result `json:"results"`
	// Loads is set if the run measures one change under many loads, or is a regression gate. It has
	// one comparison per load, followed by their [Geomean] if there is one.
	Loads []Comparison `json:"loads,omitempty"`
	// Curves has the curves of the ordered settings. Regression gates and rate searches have none.
	Curves []Curve `json:"curves,omitempty"`
	// Profiles is nil unless the run has profile trials.
	Profiles *Profiles `json:"profiles,omitempty"`
	// TuningEffects is set if a tuning run has measured its best configuration beside the starting one.
	TuningEffects []TuningEffect `json:"tuning_effects,omitempty"`
	// Gate is nil unless the run is a regression gate.
	Gate *GateResult `json:"-"`
	// Warnings are the reasons to doubt the metrics, the most serious first.
	Warnings []Warning `json:"warnings"`
}

// VariantSummary holds the metrics of one variant over all repetitions.
type VariantSummary struct {
	// Variant is the variant as the run recorded it.
	Variant results.Variant `json:"variant"`
	// Name lists the settings that distinguish the variant within its [Result], such as
	// "batching=none". It is empty if there are none.
	Name string `json:"name"`
	// Trials is the number of valid trials.
	Trials int `json:"trials"`
	// Failed reports whether the run gave up on the variant; see [results.Run.FailedVariants].
	Failed bool `json:"failed"`
	// Limit is set if the variant failed because the load exceeds its message-size limit.
	Limit *results.Limit `json:"limit,omitempty"`
	// Error is the reason for the failure, or else the first problem that any trial recorded.
	Error string `json:"error,omitempty"`
	// Metrics holds the estimates, most of which are medians over the repetitions. The keys are those
	// of [results.Metrics] and of each [Stage], plus [MetricGeneratorCPU] and [MetricTotalCPU].
	Metrics map[string]stats.Estimate `json:"metrics"`
	// Samples counts the acknowledged operations of all repetitions.
	Samples uint64 `json:"samples"`
	// Errors counts the operations of all repetitions that failed or got no response.
	Errors uint64 `json:"errors"`
	// Operations splits Samples and Errors by operation type. It is set only for a mixed load, whose
	// Metrics also has entries for each type, such as put-p99-latency-ns.
	Operations map[string]OperationCounts `json:"operations,omitempty"`
	// Latency is the histogram of the response times of all valid trials together. It is nil if any
	// of them has none. Its percentiles can differ from those in Metrics, which in a closed loop are
	// medians over the repetitions.
	Latency *results.Histogram `json:"latency,omitempty"`
	// OperationLatency splits Latency by operation type. It is set only for a mixed load.
	OperationLatency map[string]*results.Histogram `json:"operation_latency,omitempty"`
	// Comparison compares the variant with its baseline. It is zero if there is no baseline.
	Comparison
}

// Worked reports whether the variant has at least one valid trial and was not given up on.
func (v *VariantSummary) Worked() bool { return !v.Failed && v.Trials > 0 }

// Keys of the CPU utilization in [VariantSummary.Metrics], as a fraction of all cores.
const (
	MetricGeneratorCPU = "generator-cpu" // used by the load generator
	MetricTotalCPU     = "total-cpu"     // used by all processes, including unrelated ones
)

// Summarize analyzes a run, which may be incomplete. It does not modify the run.
func Summarize(run *results.Run) Summary {
	s := newSummarizer(run)
	if run.Tuning != nil {
		return s.summarizeTuning()
	}
	summary := Summary{Kind: s.experimentKind(), Gate: s.evaluateGate()}
	if run.SLO == nil {
		summary.Results = s.evaluateGroups()
		summary.Loads = s.compareAcrossLoads(summary.Results)
	}
	for i := range run.Variants {
		summary.Variants = append(summary.Variants, s.summarizeVariant(&run.Variants[i], summary.Results))
	}
	if run.SLO != nil {
		summary.addSearchResults(run)
	} else if summary.Gate != nil {
		summary.Loads = summary.Gate.Rows
	} else {
		summary.Curves = s.findCurves()
	}
	summary.Profiles = s.summarizeProfiles(summary.Results)
	summary.Warnings = collectWarnings(run, summary.Variants)
	return summary
}

// summarizer holds the state that all steps of the analysis of one run share.
type summarizer struct {
	run        *results.Run
	loadAxis   string                     // see LoadAxis
	groupBy    []string                   // axes that get a separate Result for each value
	samples    map[string]*variantSamples // by variant ID
	confidence float64                    // level of comparisons
}

func newSummarizer(run *results.Run) *summarizer {
	s := &summarizer{
		run:        run,
		loadAxis:   LoadAxis(run),
		groupBy:    run.Experiment.GroupBy,
		samples:    map[string]*variantSamples{},
		confidence: cmp.Or(run.Experiment.Confidence, confidence),
	}
	s.groupByBaseline()

	failed := run.FailedVariants()
	for i := range run.Variants {
		v := &run.Variants[i]
		s.samples[v.ID] = newVariantSamples(run, v, failed)
	}
	for _, v := range s.samples {
		s.addEchoFraction(v)
		s.addTCPFraction(v)
	}

	if run.Experiment.MaxRegression > 0 {
		s.confidence = stats.PerComparisonConfidence(s.confidence, s.countGateRows())
	}
	return s
}

// addEchoFraction records a variant's throughput relative to the echo server under the same load.
func (s *summarizer) addEchoFraction(v *variantSamples) {
	for _, id := range v.variant.EchoIDs {
		echo := s.samples[id]
		if echo != nil && echo.Trials > 0 && echo.variant.Params["target"] == results.TargetEcho {
			v.values[results.MetricEchoFraction] = divide(v.values[results.MetricThroughput], echo.values[results.MetricThroughput])
		}
	}
}

// addTCPFraction records a variant's throughput relative to plain TCP under the same load.
func (s *summarizer) addTCPFraction(v *variantSamples) {
	if tcp := s.samples[v.variant.TCPID]; tcp != nil && tcp.Trials > 0 {
		v.values[results.MetricTCPFraction] = divide(v.values[results.MetricThroughput], tcp.values[results.MetricThroughput])
	}
}

// summarizeVariant estimates a variant's metrics. It reuses the comparison from the variant's
// Result, so that both show the same interval. An A/A control belongs to no Result, so it is
// compared here.
func (s *summarizer) summarizeVariant(v *results.Variant, groups []Result) VariantSummary {
	samples := s.samples[v.ID]
	summary := samples.VariantSummary
	summary.Variant = *v
	summary.Name = s.nameOf(v)
	summary.Metrics = map[string]stats.Estimate{}
	for metric := range samples.values {
		// The time outside all stages comes out negative if stages overlap. That is not a duration.
		if e := samples.estimate(metric); e.N > 0 && e.Center >= 0 {
			summary.Metrics[metric] = e
		}
	}

	for _, result := range groups {
		i := slices.IndexFunc(result.Comparisons, func(c Comparison) bool { return c.Variant == v.ID })
		if i >= 0 && result.Baseline == v.BaselineID {
			summary.Comparison = result.Comparisons[i]
			return summary
		}
	}
	if baseline := s.samples[v.BaselineID]; baseline != nil {
		summary.Comparison = s.compare(s.primaryMetric(v), baseline, v.ID)[0]
	}
	return summary
}

// requestedMetric returns the metric that the experiment asks for. MetricAuto means throughput,
// unless every variant of the group runs in an open loop. Their throughput only shows whether they
// kept up, so it then means p99 latency.
func (s *summarizer) requestedMetric(v *results.Variant) string {
	if metric := s.run.Experiment.Metric; metric != results.MetricAuto && metric != "" {
		return metric
	}
	closedLoop := func(v *results.Variant) bool { return v.Rate() == 0 }
	if slices.ContainsFunc(s.groupOf(v), closedLoop) {
		return results.MetricThroughput
	}
	return results.MetricP99
}

func direction(metric string) stats.Direction {
	return stats.Direction(results.MetricByKey(metric).HigherIsBetter)
}
