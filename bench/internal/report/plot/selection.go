package plot

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// minGroupVariants is the number of variants from which one result is enough to fill a chart.
const minGroupVariants = 2

// selection holds the variants that one chart compares.
type selection struct {
	variants   []*answer.VariantSummary // in the order of the run
	names      []string                 // of the variants
	reference  int                      // index of the baseline, or of the variant that stands in for it
	conditions string                   // the settings that the variants share and others don't
	note       string                   // says how the variants were chosen, unless they are all
}

// selectVariants chooses at most chart.MaxSeries of the variants that have the data for a chart. If
// there are more, it prefers those that ran under the conditions of the baseline, and among these
// the baseline, the best, the deciding pair, and then those whose latency differs most. It returns nil
// if there are none.
func selectVariants(r *report.Report, hasData func(*answer.VariantSummary) bool) *selection {
	all := slices.DeleteFunc(report.WorkingVariants(r), func(v *answer.VariantSummary) bool { return !hasData(v) })
	if len(all) == 0 {
		return nil
	}
	reference := referenceVariant(r, all)
	result := r.ResultOf(reference.Variant.ID)

	isOutside := func(v *answer.VariantSummary) bool { return r.ResultOf(v.Variant.ID) != result }
	candidates := all
	group := slices.DeleteFunc(slices.Clone(all), isOutside)
	if len(all) > chart.MaxSeries && len(group) >= minGroupVariants {
		candidates = group
	}
	chosen := []*answer.VariantSummary{reference}
	for _, v := range candidates {
		if v != reference && (v.Variant.ID == result.Best || result.IsPaired(v.Variant.ID)) {
			chosen = append(chosen, v)
		}
	}
	for len(chosen) < min(len(candidates), chart.MaxSeries) {
		chosen = append(chosen, mostDifferent(candidates, chosen))
	}

	s := &selection{}
	for _, v := range candidates {
		if !slices.Contains(chosen, v) {
			continue
		}
		if v == reference {
			s.reference = len(s.variants)
		}
		s.variants = append(s.variants, v)
	}
	s.names = r.Labels(s.variants)
	s.conditions = r.SharedLabel(s.variants...)
	if len(chosen) < len(candidates) {
		s.note = fmt.Sprintf("The chart shows %d of %d variants: the baseline, the best, and those whose latency "+
			"differs most.", len(chosen), len(candidates))
	}
	return s
}

// referenceVariant returns the first baseline among the candidates, or else the first of them. If
// that ran with several numbers of clients, it returns the one that saturates the cluster.
func referenceVariant(r *report.Report, candidates []*answer.VariantSummary) *answer.VariantSummary {
	isBaseline := func(v *answer.VariantSummary) bool { return v.Variant.Baseline }
	first := candidates[max(0, slices.IndexFunc(candidates, isBaseline))]
	for _, line := range loadLines(r, param.Clients.Name) {
		saturated := line.saturationPoint()
		isEligible := slices.Contains(candidates, saturated) && isBaseline(saturated) == isBaseline(first)
		if isEligible && slices.Contains(line.variants, first) {
			return saturated
		}
	}
	return first
}

// mostDifferent returns the candidate whose latency is farthest from that of the nearest chosen
// variant. This is farthest-first traversal (Gonzalez, 1985) over the logarithms of p50 and p99.
func mostDifferent(candidates, chosen []*answer.VariantSummary) *answer.VariantSummary {
	var farthest *answer.VariantSummary
	maxDistance := 0.0
	for _, v := range candidates {
		distance := math.Inf(1)
		for _, other := range chosen {
			logRatio := func(metric string) float64 {
				return math.Log1p(v.Metrics[metric].Center) - math.Log1p(other.Metrics[metric].Center)
			}
			distance = min(distance, math.Hypot(logRatio(results.MetricP50), logRatio(results.MetricP99)))
		}
		if !slices.Contains(chosen, v) && (farthest == nil || distance > maxDistance) {
			farthest = v
			maxDistance = distance
		}
	}
	return farthest
}

// label names the variant with the given index in a legend.
func (s *selection) label(i int) string {
	v := s.variants[i]
	if s.names[i] == phrase.BaselineLabel || s.names[i] == "" {
		return s.names[i]
	}
	isOtherBaseline := func(other *answer.VariantSummary) bool { return other != v && other.Variant.Baseline }
	if v.Variant.Baseline && !slices.ContainsFunc(s.variants, isOtherBaseline) {
		return phrase.Join(" ", s.names[i], "(baseline)")
	}
	return s.names[i]
}

// title appends the shared conditions to the title of a chart.
func (s *selection) title(title string) string { return phrase.Join(" with ", title, s.conditions) }

// describeLoop says whether variants ran in a closed or an open loop.
func describeLoop(variants ...*answer.VariantSummary) string {
	var rates []float64
	for _, v := range variants {
		rates = append(rates, v.Variant.Rate())
	}
	lo := slices.Min(rates)
	hi := slices.Max(rates)
	switch {
	case hi == 0:
		return "closed loop"
	case lo == 0:
		return "open loop where a rate is set, and otherwise closed loop"
	case lo == hi:
		return "open loop at " + humanize.Count(hi) + " ops/s"
	}
	return "open loop"
}
