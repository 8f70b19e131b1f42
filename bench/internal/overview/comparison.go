package overview

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// This file has what the parts share that compare some variants under one load. They word the advice of
// the analysis, and compare nothing themselves.

// comparison is the only result of such a run.
type comparison struct {
	*report.Report
	result   *analysis.Result
	baseline *analysis.VariantSummary
	variants []*analysis.VariantSummary // those that worked, in the order of the experiment
}

// comparing returns a [Part.present] that calls present, unless the run has nothing to compare.
func comparing(present func(comparison) finding) func(*report.Report) finding {
	return func(r *report.Report) finding {
		variants := report.WorkingVariants(r)
		if len(variants) == 0 {
			return finding{}
		}
		if len(r.Summary.Results) != 1 { // one table would invite comparisons across its loads
			return finding{reason: "This run has several loads, which its own report shows: " + r.Dir}
		}
		result := &r.Summary.Results[0]
		baseline := r.Variant(cmp.Or(result.Baseline, variants[0].Variant.ID))
		f := present(comparison{Report: r, result: result, baseline: baseline, variants: variants})
		if !baseline.Variant.Baseline || !baseline.Worked() { // all advice is worded relative to the default
			f.advice = "Inconclusive: the default has no valid trials."
			f.reason = ""
		}
		return f
	}
}

// with returns the variants that have the given value of a setting.
func (c comparison) with(name, value string) []*analysis.VariantSummary {
	return slices.DeleteFunc(slices.Clone(c.variants), func(v *analysis.VariantSummary) bool {
		return v.Variant.Config[name] != value
	})
}

func (c comparison) avoids(v *analysis.VariantSummary) bool {
	return c.result.Advice.Avoids(v.Variant.ID)
}

// avoidsAll reports whether there are any variants, and the advice is against each of them.
func (c comparison) avoidsAll(variants []*analysis.VariantSummary) bool {
	isSpared := func(v *analysis.VariantSummary) bool { return !c.avoids(v) }
	return len(variants) > 0 && !slices.ContainsFunc(variants, isSpared)
}

// withOnlyLosers withholds all advice except that against the variants that lose to the baseline.
func (c comparison) withOnlyLosers() comparison {
	keepsUp := func(j analysis.Judgment) bool { return c.Variant(j.Variant).Verdict != stats.Worse }
	result := *c.result
	result.Kind = analysis.AvoidLosers
	result.Advice = analysis.Advice{Avoid: slices.DeleteFunc(slices.Clone(result.Advice.Avoid), keepsUp)}
	c.result = &result
	return c
}

// advice says in one sentence which variants to use and to avoid, or why that is unknown. The baseline must
// have the default settings.
func (c comparison) advice() string {
	advice := c.Recommend(c.result)
	improves := func(other analysis.Comparison) bool { return other.Improves() }
	isDefaultUnbeaten := !slices.ContainsFunc(c.result.Comparisons, improves)
	switch {
	case c.result.Kind == analysis.AvoidLosers && isDefaultUnbeaten && !c.avoids(c.baseline):
		return advice + "; nothing was significantly better than the default, " + c.baseline.NameInGroup + "."
	case advice != "":
		return advice + "."
	case c.result.Kind == analysis.NotExercised, c.result.Kind == analysis.TradeOff:
		return c.Findings.Results[0]
	}
	return "Inconclusive: " + c.WhyUndecided(c.result) + "."
}

// tableColumn is a metric under a heading.
type tableColumn struct{ heading, metric string }

// table has a row for each variant, with its primary metric, a bar, its change, and some further metrics.
func (c comparison) table(
	subject string, label func(*analysis.VariantSummary) string, primary string, others ...tableColumn,
) doc.Table {
	const barWidth = 12 // in characters
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns(subject), doc.NumberColumns(primary), doc.TextColumns(""),
		doc.NumberColumns("change", phrase.CILabel),
	)}
	for _, other := range others {
		t.Columns = append(t.Columns, doc.NumberColumns(other.heading)...)
	}
	for _, v := range c.variants {
		change, interval := changeCells(v)
		row := []string{label(v), cell(v, c.result.Metric), doc.Bar(c.length(v), c.maxLength(), barWidth), change, interval}
		for _, other := range others {
			row = append(row, cell(v, other.metric))
		}
		t.AddRow(row...)
	}
	return t
}

// bars draws the primary metric of each variant. Those to avoid have another color, and say so.
func (c comparison) bars(axis string, label func(*analysis.VariantSummary) string) *chart.Chart {
	metric := results.MetricByKey(c.result.Metric)
	format := func(x float64) string { return phrase.Value(metric, x) }
	plot := &chart.Chart{X: chart.Linear(c.maxLength()).Labeled(axis, format)}
	for _, v := range c.variants {
		text := value(v, metric.Key)
		style := chart.Fill(0)
		if c.avoids(v) {
			text += " (avoid)"
			style = chart.Fill(1)
		}
		plot.Bars = append(plot.Bars, chart.Bar{
			Labels:   []string{label(v)},
			Text:     text,
			Segments: []chart.Segment{{Tooltip: text, Style: style, Length: c.length(v)}},
		})
	}
	return plot
}

// length returns the length of a variant's bar. A percentile of failed requests has none.
func (c comparison) length(v *analysis.VariantSummary) float64 {
	if center := v.Metrics[c.result.Metric].Center; !analysis.IsFailedLatency(c.result.Metric, center) {
		return center
	}
	return 0
}

func (c comparison) maxLength() float64 {
	longest := 0.0
	for _, v := range c.variants {
		longest = max(longest, c.length(v))
	}
	return longest
}

// cell formats a variant's metric for a table.
func cell(v *analysis.VariantSummary, metric string) string {
	return report.MetricCell(v, metric).PlainText()
}

// value formats a variant's metric with its unit.
func value(v *analysis.VariantSummary, metric string) string {
	return phrase.WithUnit(results.MetricByKey(metric), v.Metrics[metric])
}

// nameWithDefault names a variant by its settings, and marks the baseline as the default.
func nameWithDefault(v *analysis.VariantSummary) string {
	if v.Variant.Baseline {
		return v.NameInGroup + " (default)"
	}
	return v.NameInGroup
}

// changeCells returns a variant's change against its baseline, or the verdict if the change is not
// significant, and its confidence interval.
func changeCells(v *analysis.VariantSummary) (change, interval string) {
	if v.Variant.Baseline {
		return "", "baseline"
	}
	if bound := v.BestCase; bound != nil {
		return phrase.Delta(bound.Ratio), phrase.Bound(bound)
	}
	change = phrase.Verdict(v.Ratio)
	if v.Ratio.Significant() {
		change = phrase.Delta(v.Ratio)
	}
	return change, cmp.Or(phrase.DeltaBounds(v.Ratio), doc.Missing)
}
