// Package analysis computes the figures and the answer of a recorded benchmark run.
//
// [Summarize] computes figures with intervals, verdicts against the baseline, the answer
// and its reasons from run.json alone, so that new code can read old runs. [Gated] is a regression
// gate for builds or settings. No function here does I/O or measures anything. words.go has all
// sentences.
package analysis

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// confidence of all intervals, verdicts and answers. A run that could stop early has more for
// comparisons, so that they hold with this one in the end.
const confidence = stats.Confidence

// Summary has a run's figures and answers, from its valid measured trials.
type Summary struct {
	Kind     ExperimentKind   `json:"kind"`
	Headline string           `json:"-"` // answers the question; empty if Answers do
	Variants []VariantSummary `json:"variants"`
	Results  []Result         `json:"results"`
	Loads    []Comparison     `json:"loads,omitempty"` // of one change under many loads, then their Geomean
	Gate     *GateResult      `json:"-"`               // nil unless the run is a regression gate
	Warnings []Warning        `json:"warnings"`        // the worst first
}

// VariantSummary has the figures of one variant over its blocks.
type VariantSummary struct {
	Variant results.Variant `json:"variant"`
	Name    string          `json:"name"`   // its settings without the conditions
	Trials  int             `json:"trials"` // with figures
	Failed  bool            `json:"failed"` // see results.Run.FailedVariants
	Error   string          `json:"problem,omitempty"`
	// Metrics are medians over blocks: of results.Metrics and Stages by key, and the constants below.
	Metrics map[string]stats.Estimate `json:"metrics"`
	// Samples are the operations behind the percentiles; Errors failed or had no answer. Both
	// are of all blocks.
	Samples uint64 `json:"samples"`
	Errors  uint64 `json:"errors"`
	// Operations splits Samples and Errors by operation type, in a mixed load. Figures has the metrics of each type,
	// such as put-p99-latency-ns.
	Operations map[string]OperationCounts `json:"operations,omitempty"`
	// Comparison with the baseline; empty without one. Its variant, name and problem are those above.
	Comparison
}

// Figures of the resources that a trial used.
const (
	MetricGeneratorCPU = "load-cpu" // the part of the cores that the load generator used
	MetricTotalCPU     = "used-cpu" // the part that anything used, other programs too
)

// Summarize computes the summary of a run, which may be incomplete.
func Summarize(run *results.Run) Summary {
	s := newSummarizer(run)
	summary := Summary{Kind: s.question(), Gate: s.gated()}
	if run.SLO == nil {
		summary.Results = s.answers()
		summary.Loads = s.underLoads(summary.Results)
		summary.Headline = s.headline(&summary)
	}
	for i := range run.Variants {
		summary.Variants = append(summary.Variants, s.variant(&run.Variants[i], summary.Results))
	}
	if run.SLO != nil {
		summary.addRates(run)
	} else if summary.Gate != nil {
		summary.Loads = summary.Gate.Rows
	}
	summary.Warnings = audit(run, summary.Variants)
	return summary
}

type summarizer struct {
	run      *results.Run
	loadAxis string                   // see LoadAxis
	answerBy []string                 // axes that have an answer for each value
	samples  map[string]*blockFigures // by variant ID
	sure     float64                  // confidence of comparisons
}

func newSummarizer(run *results.Run) *summarizer {
	sure := cmp.Or(run.Experiment.Confidence, confidence)
	s := &summarizer{run: run, loadAxis: LoadAxis(run), answerBy: run.Experiment.GroupBy, samples: map[string]*blockFigures{}, sure: sure}
	s.splitByBaseline()
	failed := run.FailedVariants()
	for i := range run.Variants {
		v := &run.Variants[i]
		s.samples[v.ID] = newBlockFigures(run, v, failed)
	}
	for _, b := range s.samples {
		for _, id := range b.variant.EchoIDs {
			if c := s.samples[id]; c != nil && c.Trials > 0 && c.variant.Params["target"] == results.TargetEcho {
				b.figures[results.MetricEchoFraction] = quotients(b.figures["ops/s"], c.figures["ops/s"])
			}
		}
	}
	if run.Experiment.MaxRegression > 0 {
		s.sure = stats.PerComparisonConfidence(s.sure, s.gateRows())
	}
	return s
}

// variant summarizes a variant. Its comparison is that of its answer; A/A arms have one of their own.
func (s *summarizer) variant(v *results.Variant, answers []Result) VariantSummary {
	b := s.samples[v.ID]
	sum := b.VariantSummary
	sum.Variant, sum.Name, sum.Metrics = *v, s.nameOf(v), map[string]stats.Estimate{}
	for figure := range b.figures {
		// The time that other stages leave over is negative if these overlap. It is then no duration.
		if e := b.estimate(figure); e.N > 0 && e.Center >= 0 {
			sum.Metrics[figure] = e
		}
	}
	for _, a := range answers {
		i := slices.IndexFunc(a.Comparisons, func(c Comparison) bool { return c.Variant == v.ID })
		if i >= 0 && a.Baseline == v.BaselineID {
			sum.Comparison = a.Comparisons[i]
			return sum
		}
	}
	if baseline := s.samples[v.BaselineID]; baseline != nil {
		sum.Comparison = s.compare(s.metric(v), baseline, v.ID)[0]
	}
	return sum
}

// blockFigures are the figures of one variant by block, NaN if there is none.
type blockFigures struct {
	latencies      map[string][]trialLatency // of each valid trial, by operation type and for results.AllOperations
	VariantSummary                           // without its estimates
	series         [][]results.Point         // of the same trials
	variant        *results.Variant
	figures        series
	slowestWrite   float64  // in nanoseconds, of the trials with stages
	notPartOfWrite []string // stages that took longer than the slowest write of a trial
	void           int      // trials that failed or are invalid
	atLeast        []string // metrics of which some trial has only a lower bound
	halves         series   // the speed in the firstHalf and the secondHalf of each window without events
}

func newBlockFigures(run *results.Run, v *results.Variant, failed map[string]string) *blockFigures {
	b := &blockFigures{variant: v, figures: series{}, halves: series{}, latencies: map[string][]trialLatency{}}
	b.Error, b.Failed = failed[v.ID]
	var metrics []*results.Metric
	for i := range results.Metrics {
		if m := &results.Metrics[i]; reported(run, v, m) {
			metrics = append(metrics, m)
		}
	}
	for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
		if t.Problem != "" && b.Error == "" {
			b.Error = t.Problem
		}
		b.Errors += t.Failed()
		if t.Outcome == results.OutcomeFailed || t.Outcome == results.OutcomeInvalid {
			b.void++
		}
		if t.Outcome != results.OutcomeOK || t.Operations == 0 {
			continue
		}
		b.Trials++
		b.atLeast = append(b.atLeast, t.CensoredMetrics...)
		b.Samples += t.Operations
		b.countOperations(v, t)
		b.series = append(b.series, t.Series)
		for op := range t.Response {
			b.latencies[op] = append(b.latencies[op], tailOf(t, op))
		}
		for _, m := range metrics {
			if x, ok := m.Value(t); ok {
				b.figures.set(m.Key, t.Repetition, x)
			}
		}
		b.setHalves(t)
		b.setCPU(run, t)
		b.setStages(t)
	}
	b.dropImpossibleStages()
	return b
}

// setCPU sets the part of the CPU that the load generator and all programs used in a trial.
func (b *blockFigures) setCPU(run *results.Run, t *results.Trial) {
	load, cores := 0.0, float64(run.Environment.Cores)
	all := run.BackgroundCPU * cores * t.WindowS
	for _, name := range slices.Sorted(maps.Keys(t.Processes)) { // the order decides how sums are rounded
		p := t.Processes[name]
		if all += p.CPUS; results.IsGenerator(name) {
			load += p.CPUS
		}
	}
	if run.Environment.Machines > 0 { // the generator has one of its own
		all = load
	}
	b.figures.set(MetricGeneratorCPU, t.Repetition, load/t.WindowS/cores)
	b.figures.set(MetricTotalCPU, t.Repetition, all/t.WindowS/cores)
}

// series has the values of each figure by block, NaN if there is none.
type series map[string][]float64

// set puts a value at its block, counted from 1.
func (s series) set(figure string, repetition int, value float64) {
	for len(s[figure]) < repetition {
		s[figure] = append(s[figure], math.NaN())
	}
	if repetition >= 1 {
		s[figure][repetition-1] = value
	}
}

func (b *blockFigures) estimate(metric string) stats.Estimate {
	if m := results.MetricByKey(metric); m.Quantile > 0 && b.variant.Rate() > 0 && len(b.latencies[m.Operation()]) > 0 {
		return pooledPercentile(b.latencies[m.Operation()], m.Quantile)
	}
	if strings.HasPrefix(metric, writePrefix) { // means add up, medians do not
		return b.meanOfStage(metric)
	}
	e := stats.MedianInterval(b.figures[metric], confidence)
	if b.censored(metric) {
		return stats.Estimate{Center: e.Center, N: e.N, Censored: true}
	}
	known := slices.DeleteFunc(slices.Clone(b.figures[metric]), math.IsNaN)
	slices.Sort(known)
	if n := len(known); n > 0 && isFailed(metric, known[n/2]) {
		e.Center = known[n/2] // the middle between a latency and a failure is no latency
	}
	return e
}

func (b *blockFigures) worked() bool { return !b.Failed && b.Trials > 0 }

func isFailed(metric string, value float64) bool {
	return results.IsLatency(metric) && value >= float64(results.FailedLatencyNs)
}

// fails reports whether the percentile falls on a failed operation.
func (b *blockFigures) fails(metric string) bool { return isFailed(metric, b.estimate(metric).Center) }

// failedPart returns the fraction of failed operations in valid trials, of one type or of results.AllOperations.
func (b *blockFigures) failedPart(op string) float64 {
	if op != results.AllOperations {
		counts := b.Operations[op]
		return float64(counts.Errors) / max(1, float64(counts.Errors+counts.Samples))
	}
	failed := 0.0
	for _, n := range b.figures[results.MetricFailedOps] {
		if !math.IsNaN(n) {
			failed += n
		}
	}
	return failed / max(1, failed+float64(b.Samples))
}

func direction(metric string) stats.Direction {
	return stats.Direction(results.MetricByKey(metric).HigherIsBetter)
}

// askedMetric returns the experiment's metric or, for MetricAuto, p99 if all variants under the same conditions are
// open loops. Their throughput only shows whether they kept up.
func (s *summarizer) askedMetric(v *results.Variant) string {
	if m := s.run.Experiment.Metric; m != results.MetricAuto && m != "" {
		return m
	}
	if slices.ContainsFunc(s.alike(v), func(v *results.Variant) bool { return v.Rate() == 0 }) {
		return "ops/s"
	}
	return "p99-latency-ns"
}

// quotients divides the values of each block; NaN when either is.
func quotients(values, by []float64) []float64 {
	var out []float64
	for repetition := range min(len(values), len(by)) {
		out = append(out, values[repetition]/by[repetition])
	}
	return out
}
