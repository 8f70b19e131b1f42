package overview

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// This file has what the parts share that compare some variants. They word the advice of the
// judge, and compare nothing themselves.

// comparison is one result of such a run.
type comparison struct {
	*report.Report
	result   *answer.Result
	baseline *answer.VariantSummary
	variants []*answer.VariantSummary // those that worked, in the order of the experiment
}

// comparisonsOf returns the results of a run in which any variant worked.
func comparisonsOf(r *report.Report) []comparison {
	var all []comparison
	for i := range r.Answer.Results {
		result := &r.Answer.Results[i]
		variants := xslices.Filter(report.WorkingVariants(r), func(v *answer.VariantSummary) bool {
			return slices.Contains(result.Variants(), v.Variant.ID)
		})
		if len(variants) > 0 {
			baseline := r.Variant(cmp.Or(result.Baseline, variants[0].Variant.ID))
			all = append(all, comparison{Report: r, result: result, baseline: baseline, variants: variants})
		}
	}
	return all
}

// comparing returns a [Part.present] that calls present with the only result of a run.
func comparing(present func(comparison) finding) func(*report.Report) finding {
	return func(r *report.Report) finding {
		all := comparisonsOf(r)
		switch {
		case len(all) == 0:
			return finding{}
		case len(r.Answer.Results) > 1: // one table would invite comparisons across its loads
			return finding{reason: "This run has several loads, which its own report shows: " + r.Dir}
		}
		return present(all[0])
	}
}

// with returns the variants that have the given value of a setting.
func (c comparison) with(f param.Field) []*answer.VariantSummary {
	return xslices.Filter(c.variants, func(v *answer.VariantSummary) bool { return v.Variant.Has(f) })
}

func (c comparison) avoids(v *answer.VariantSummary) bool {
	return c.result.Avoids(v.Variant.ID)
}

// avoidsAll reports whether there are any variants, and the advice is against each of them.
func (c comparison) avoidsAll(variants []*answer.VariantSummary) bool {
	return len(variants) > 0 && xslices.All(variants, c.avoids)
}

// recommendsDefault reports whether the variant with the default settings is among the good ones.
func (c comparison) recommendsDefault() bool {
	return c.baseline.Variant.Baseline && c.result.Recommends(c.baseline.Variant.ID)
}

// advice returns the conclusion of the run's own report. Of its remarks, it has only those on settings that the
// load did not exercise, because the part shows the other comparisons.
func (c comparison) advice() string {
	unexercised := strings.Join(advice.ExplainUnexercised(c.Report, c.result), " ")
	return phrase.Join(" ", findings.Conclude(c.Report, c.result), unexercised)
}

// declared returns the declared pair whose variants have the given value of a setting, or nil.
func (c comparison) declared(f param.Field) *answer.Comparison {
	for i := range c.result.Declared {
		if pair := &c.result.Declared[i]; c.Run.Variant(pair.Variant).Has(f) {
			return pair
		}
	}
	return nil
}

// describeDecrease says by how much a comparison lowers its metric: "95%", "at least 95%" or "at most 1%". It
// returns "" if that is unknown, if the metric rises, or if pair is nil.
func describeDecrease(pair *answer.Comparison) string {
	if pair == nil {
		return ""
	}
	switch {
	case pair.Ratio.Equivalent():
		return "at most " + phrase.MaxDeviation(pair.Ratio)
	case !pair.Significant() || pair.Ratio.Center > 1:
		return ""
	}
	return phrase.Magnitude(pair)
}

// tableColumn is a metric under a heading.
type tableColumn struct{ heading, metric string }

// latency returns the column of the p99, or that of the p50 if any variant has too few samples for a p99.
func (c comparison) latency() tableColumn {
	for _, v := range c.variants {
		if v.Metrics[results.MetricP99].Center == 0 {
			return tableColumn{heading: "p50", metric: results.MetricP50}
		}
	}
	return tableColumn{heading: "p99", metric: results.MetricP99}
}

// table has a row for each variant, with its primary metric, a bar, its change, the advice, and some further
// metrics.
func (c comparison) table(
	subject string, label func(*answer.VariantSummary) string, primary string, others ...tableColumn,
) doc.Table {
	const barWidth = 12 // in characters
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns(subject), doc.NumberColumns(primary), doc.TextColumns(""),
		doc.NumberColumns("change", phrase.CILabel), doc.VerdictColumn(tables.AdviceHeading),
	)}
	for _, other := range others {
		t.Columns = append(t.Columns, doc.NumberColumns(other.heading)...)
		if !results.IsLatency(other.metric) {
			t.SetPriority(doc.Useful, other.heading)
		}
	}
	for _, v := range c.variants {
		change, interval := c.changeCells(v)
		bar := doc.Bar(c.length(v), c.maxLength(), barWidth)
		row := []string{label(v), cell(v, c.result.Metric), bar, change, interval, tables.AdviceCell(c.Report, v).Text}
		for _, other := range others {
			row = append(row, cell(v, other.metric))
		}
		t.AddRow(row...)
	}
	t.DropEmptyColumns()
	return t
}

// withoutBars returns copies of some results of [comparison.table] that lack the bars, whose column has no heading.
func withoutBars(tables []doc.Table) []doc.Table {
	var bare []doc.Table
	for _, t := range tables {
		bare = append(bare, t.Without(slices.Index(t.Headings(), "")))
	}
	return bare
}

// bars draws the primary metric of each variant. Those to avoid have another color, and say so.
func (c comparison) bars(title, axis string, label func(*answer.VariantSummary) string) *chart.Chart {
	metric := results.MetricByKey(c.result.Metric)
	plot := &chart.Chart{Title: title, X: chart.Linear(c.maxLength()).Labeled(axis, phrase.Formatter(metric))}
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

// lines draws the primary metric against a setting, whose values are named by tick. Variants that have the same
// name are on one line. It returns nil unless at least two values of the setting have a result.
func (c comparison) lines(title, setting string, name, tick func(*results.Variant) string) *chart.Chart {
	metric := results.MetricByKey(c.result.Metric)
	position := func(v *answer.VariantSummary) float64 { return v.Variant.Field(setting).Mean() }
	ascending := slices.SortedStableFunc(slices.Values(c.variants), func(v, w *answer.VariantSummary) int {
		return cmp.Compare(position(v), position(w))
	})
	var lines []chart.Series
	var ticks []chart.Tick
	for _, v := range ascending {
		ticks = append(ticks, chart.Tick{Value: position(v), Label: tick(&v.Variant)})
		lines = chart.AddPoint(lines, name(&v.Variant), chart.Point{
			X:       position(v),
			Y:       v.Metrics[metric.Key],
			Tooltip: v.Variant.Field(setting).Flag() + ": " + value(v, metric.Key),
		})
	}
	if ticks = slices.Compact(ticks); len(ticks) < 2 {
		return nil
	}
	plot := &chart.Chart{
		Title: title,
		X:     chart.Exact(ticks[0].Value, ticks[len(ticks)-1].Value, true, ticks),
		Y:     chart.Linear(chart.Highest(lines...)).Labeled(metric.Quantity+" ("+metric.Name+")", phrase.Formatter(metric)),
	}
	plot.X.Title = setting
	plot.AddSeries(lines...)
	return plot
}

// length returns the length of a variant's bar. A percentile of failed requests has none.
func (c comparison) length(v *answer.VariantSummary) float64 {
	if center := v.Metrics[c.result.Metric].Center; !results.IsFailedLatency(c.result.Metric, center) {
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
func cell(v *answer.VariantSummary, metric string) string {
	return tables.MetricCell(v, metric).PlainText()
}

// value formats a variant's metric with its unit.
func value(v *answer.VariantSummary, metric string) string {
	return phrase.WithUnit(results.MetricByKey(metric), v.Metrics[metric])
}

// nameWithDefault names a variant by its values, below a heading that names the setting. It marks the baseline as
// the default.
func nameWithDefault(v *answer.VariantSummary) string {
	if v.Variant.Baseline {
		return v.KeyInGroup.Values() + " (default)"
	}
	return v.KeyInGroup.Values()
}

// changeCells returns a variant's change against the baseline, or the verdict if the change is not
// significant, and its confidence interval if that adds anything.
func (c comparison) changeCells(v *answer.VariantSummary) (change, interval string) {
	if v == c.baseline {
		return "baseline", ""
	}
	comparison := c.ComparisonOf(v.Variant.ID).OrBestCase()
	switch ratio := comparison.Ratio; {
	case comparison.IsBound:
		return phrase.Delta(ratio), phrase.Bound(comparison)
	case ratio.N > 0 && !ratio.HasInterval():
		return phrase.Tentative(ratio), ""
	case ratio.Equivalent() && !ratio.Significant():
		return "equivalent", "within " + phrase.MaxDeviation(ratio) // one cell would widen the table by a column
	case !ratio.Significant():
		return phrase.Verdict(ratio), phrase.DeltaBounds(ratio)
	default:
		return phrase.Delta(ratio), phrase.DeltaBounds(ratio)
	}
}
