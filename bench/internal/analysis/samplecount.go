package analysis

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// checkSampleCounts warns about the variant that is furthest from having enough samples for its
// primary metric. Any other such metric is left out, but the run has no result without this one.
func (a *Analyzer) checkSampleCounts(variants []answer.VariantSummary) []warning.Warning {
	var worst []warning.Warning
	lowestShare := 1.0
	for i := range variants {
		v := &variants[i]
		if v.Variant.Role != results.RoleMeasured || !v.Worked() || v.MissesRate() { // more samples would not help
			continue
		}
		metric := a.PrimaryMetric(a.Run.Design.GroupOf(v.Variant.ID))
		actual, needed := v.SamplesBehind(metric, v.Metrics[metric])
		if actual == 0 || float64(actual) >= lowestShare*float64(needed) {
			continue
		}
		lowestShare = float64(actual) / float64(needed)
		w := warning.FewSamples.New("metric", results.MetricByKey(metric).Name,
			"requests", humanize.Plural(int(actual), "request"), "needed", needed)
		w.Subject = v.Variant.Name
		w.Estimate.Center = lowestShare
		worst = []warning.Warning{w.About(v.Variant.ID)}
	}
	return worst
}

// checkInconclusiveRates returns one warning about the open loops that have neither sustained nor missed their
// rates. With events, a cluster is not expected to keep up at all times.
func checkInconclusiveRates(variants []answer.VariantSummary) []warning.Warning {
	var ids, names, rates, otherRates []string
	for i := range variants {
		v := &variants[i]
		if v.Variant.Role != results.RoleMeasured {
			continue
		}
		rate := v.Variant.Field(param.Rate.Name).Flag()
		if !v.Worked() || !v.Inconclusive || v.Variant.HasEvents() {
			otherRates = append(otherRates, rate)
			continue
		}
		ids = append(ids, v.Variant.ID)
		names = append(names, v.Variant.Name)
		if !slices.Contains(rates, rate) {
			rates = append(rates, rate)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	w := warning.RateInconclusive.New("rates", humanize.List(rates)).About(ids...)
	if slices.ContainsFunc(rates, func(rate string) bool { return slices.Contains(otherRates, rate) }) {
		w.Subject = humanize.List(names) // the rates do not tell which variants are meant
	}
	return []warning.Warning{w}
}
