package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// OperationCounts counts the operations of one type in the valid trials of a variant.
type OperationCounts struct {
	Samples uint64 `json:"samples"` // acknowledged
	Errors  uint64 `json:"errors"`  // with an error or without a response
}

// countOperations adds the operations of a trial to Operations if the load is mixed.
func (s *VariantSummary) countOperations(v *results.Variant, t *results.Trial) {
	if !v.Mixed() {
		return
	}
	if s.Operations == nil {
		s.Operations = map[string]OperationCounts{}
	}
	for _, op := range results.OperationTypes {
		acknowledged, failed := t.Counts(op)
		s.Operations[op] = OperationCounts{s.Operations[op].Samples + acknowledged, s.Operations[op].Errors + failed}
	}
}

// reported reports whether a metric belongs to a variant's figures. With one operation type, the metrics of that type
// would only repeat the others.
func reported(run *results.Run, v *results.Variant, m *results.Metric) bool {
	return m.Operation() == results.AllOperations || v.Mixed() || m.Key == run.Experiment.Metric
}

// operationMetrics returns the asked metric for each operation type of a mixed load; nil for other loads.
func (s *summarizer) operationMetrics(v *results.Variant) []string {
	if !v.Mixed() {
		return nil
	}
	return results.PerOperationMetrics(s.askedMetric(v))
}

// metric returns a variant's deciding metric. A percentile of a mixed load is that of its slowest operation type: over
// all operations, a p99 would not even see a type that makes up less than 1% of them.
func (s *summarizer) metric(v *results.Variant) string {
	metric := s.askedMetric(v)
	if !results.IsLatency(metric) {
		return metric
	}
	slowest := 0.0
	for _, candidate := range s.operationMetrics(v) {
		for _, other := range s.alike(v) {
			if ns := stats.MedianInterval(s.samples[other.ID].figures[candidate], confidence).Center; ns > slowest {
				slowest = ns
				metric = candidate
			}
		}
	}
	return metric
}

// failsMore says which operations of a variant fail clearly more often than its baseline's; "" if none do.
func (b *blockFigures) failsMore(baseline *blockFigures) string {
	for _, op := range slices.Concat([]string{results.AllOperations}, results.OperationTypes) {
		if part := b.failedPart(op); part > baseline.failedPart(op)+mostFailed {
			return Percent(part) + " of the " + nounOf(op) + " fail"
		}
	}
	return ""
}

// anyOperation reports whether an operation type has this verdict, by at least the margin.
func (e *Comparison) anyOperation(verdict stats.Verdict, margin float64) bool {
	return slices.ContainsFunc(e.ByOperation, func(c Comparison) bool {
		return c.Verdict == verdict && c.matters(margin)
	})
}

// improves reports whether a variant is better than its baseline, and no operation type pays for that.
func (e *Comparison) improves(margin float64) bool {
	return e.Verdict == stats.Better && !e.anyOperation(stats.Worse, margin)
}

// operationWords returns a sentence with the differences of operation types that the deciding metric doesn't show, or
// understates; "" if there are none.
func (s *summarizer) operationWords(a *Result) string {
	if a.Kind == LoadSweep { // more load is expected to take longer
		return ""
	}
	var differences []Comparison
	for _, e := range a.Comparisons {
		for _, c := range e.ByOperation {
			expected := c.Verdict == e.Verdict && c.factor() < 2*e.factor()
			if c.matters(s.run.Experiment.Margin) && !expected {
				differences = append(differences, c)
			}
		}
	}
	if len(differences) == 0 {
		return ""
	}
	slices.SortStableFunc(differences, compareEffects)
	var words []string
	for _, c := range differences {
		words = append(words, c.Words())
	}
	return " By operation type: " + SomeOf(words, mostNamed) + "."
}
