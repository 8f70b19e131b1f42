package analysis

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// countOperations adds a trial's operations to Operations if the load is mixed.
func (s *Samples) countOperations(t *results.Trial) {
	if !s.Variant.Mixed() {
		return
	}
	if s.Operations == nil {
		s.Operations = map[string]answer.OperationCounts{}
	}
	for _, op := range s.Variant.ReportedOperations() {
		acknowledged, failed := t.Counts(op)
		counts := s.Operations[op]
		counts.Samples += acknowledged
		counts.Errors += failed
		s.Operations[op] = counts
	}
}

// findOverloads returns the value for [answer.VariantSummary.Overloads].
func (s *Samples) findOverloads() []answer.Overload {
	var found []answer.Overload
	for _, op := range append([]string{results.AllOperations}, s.Variant.OperationTypes()...) {
		behind := xslices.Filter(s.trials, func(t *results.Trial) bool { return t.Overloads[op].OfferedPerS > 0 })
		if len(behind) == 0 || op == results.AllOperations && !s.recurs(len(behind)) {
			continue
		}
		mean := answer.Overload{Operation: op}
		mean.OfferedPerS = behind[0].Overloads[op].OfferedPerS
		for _, t := range behind {
			mean.ServedPerS += t.Overloads[op].ServedPerS / float64(len(behind))
		}
		found = append(found, mean)
		if op == results.AllOperations {
			break
		}
	}
	return found
}

// isReported reports whether a metric belongs in a variant's summary. If the load has only one
// operation type, the per-type metrics would just repeat the overall ones.
func isReported(run *results.Run, v *results.Variant, m *results.Metric) bool {
	return v.Reports(m) || m.Key == run.Experiment.Metric
}

// OperationMetrics returns the metric of a variant's goal for each operation type of a mixed load, or the
// percentile that stands in for it. It returns nil for other loads.
func (a *Analyzer) OperationMetrics(v *results.Variant) []string {
	g := a.Run.Design.GroupOf(v.ID)
	var metrics []string
	for _, metric := range v.PerOperationMetrics(g.Goal.Metric) {
		metrics = append(metrics, a.knownPercentile(g, metric))
	}
	return metrics
}

// PrimaryMetric returns the metric by which a group is judged. That is the one of its goal, unless that is a
// percentile which some variant withholds.
func (a *Analyzer) PrimaryMetric(g *results.Group) string {
	return a.knownPercentile(g, a.goalMetric(g))
}

// goalMetric returns the metric of a group's goal. For a percentile under a mixed load, it picks the slowest
// operation type: a p99 over all operations would miss a type that makes up less than 1% of them. It considers
// only the types that the whole group has.
//
// Large values are mixed in to see what they do to the small requests. They are slower by design, and
// too few for a high percentile, so they decide only if there is nothing else.
func (a *Analyzer) goalMetric(g *results.Group) string {
	metric := g.Goal.Metric
	if !results.IsLatency(metric) {
		return metric
	}
	variants := a.Run.VariantsOf(g)
	candidates := xslices.Filter(variants[0].PerOperationMetrics(metric), func(candidate string) bool {
		return xslices.All(variants, func(v *results.Variant) bool { return v.Reports(results.MetricByKey(candidate)) })
	})
	if small := slices.DeleteFunc(slices.Clone(candidates), results.IsOfLargeRequests); len(small) > 0 {
		candidates = small
	}

	slowest := 0.0
	for _, candidate := range candidates {
		// With the maximum, noise would decide between two types that are equally slow in one variant.
		total := 0.0
		for _, other := range variants {
			total += a.samples[other.ID].statistic(candidate).Value
		}
		if total > slowest {
			slowest = total
			metric = candidate
		}
	}
	return metric
}
