package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// OfRateCurve words the run of a curve of rates.
func OfRateCurve(r *report.Report) report.Findings {
	f := newFindings(r, func(curve *answer.Result) string { return describeRates(r, curve) })
	f.Stats = rateStats(r)
	f.Metric = results.MetricThroughput
	f.Chart = plot.Saturation(r, results.MetricP50) // every report has the one of p99
	f.Tables = []doc.Table{ratesTable(r)}
	f.Failures = failures(r, false) // overload is a point on a curve, which the table marks
	return f
}

// highestSustained returns the point of a curve with the highest rate that the cluster has sustained, below the
// first that it has missed or that had notable failures. next is the point above it. Either may be nil.
func highestSustained(r *report.Report, curve *answer.Result) (sustained, next *answer.VariantSummary) {
	var points []*answer.VariantSummary
	for _, id := range curve.Variants() {
		// A point without a trial says nothing, and neither does a closed loop.
		if v := r.Variant(id); v.Variant.Rate() > 0 && (v.Trials > 0 || v.Failed) {
			points = append(points, v)
		}
	}
	slices.SortFunc(points, func(a, b *answer.VariantSummary) int {
		return cmp.Compare(a.Variant.Rate(), b.Variant.Rate())
	})
	for _, v := range points {
		isOwn := func(f answer.Failures) bool { return f.Variant == v.Variant.ID }
		next = cmp.Or(next, v)
		if v.Failed || v.MissesRate() || slices.ContainsFunc(r.Summary.Failures, isOwn) {
			break
		}
		if !v.Inconclusive && !v.NeedsAllCPU() {
			sustained = v
			next = nil
		}
	}
	return sustained, next
}

// describeRates states the highest rate of a curve that was sustained, with its p99.
func describeRates(r *report.Report, curve *answer.Result) string {
	sustained, next := highestSustained(r, curve)
	switch {
	case sustained == nil && next == nil:
		return "No rate has a valid trial."
	case sustained == nil && next.Worked() && next.MissesRate():
		return fmt.Sprintf("%s even at %s.", phrase.RateLimit(next), formatRate(next))
	case sustained == nil && (next.Inconclusive || next.NeedsAllCPU()):
		return "No rate is known to be sustained."
	case sustained == nil:
		return fmt.Sprintf("The lowest rate, %s, was not sustained.", formatRate(next))
	}
	text := "The highest sustained rate was " + formatRate(sustained)
	if next == nil {
		text = "Every rate was sustained, up to " + formatRate(sustained)
	}
	if p99 := tables.MetricCell(sustained, results.MetricP99).Text; p99 != "" {
		text += ", with a p99 of " + p99
	}
	switch {
	case next == nil || !next.Worked():
	case next.OutOfClients:
		return fmt.Sprintf("%s at %s. %s.", phrase.RateLimit(next), formatRate(next), text)
	case next.NeedsAllCPU():
		return fmt.Sprintf("%s. A real node may not sustain %s, which took nearly all of the simulated CPU.",
			text, formatRate(next))
	case next.Inconclusive:
		return fmt.Sprintf("%s. The window is too short to tell whether %s can be sustained.", text, formatRate(next))
	}
	return text + "."
}

// formatRate formats the rate that a variant offers.
func formatRate(v *answer.VariantSummary) string { return humanize.Count(v.Variant.Rate()) + " ops/s" }

// rateStats shows the highest sustained rate and its p99, for as many curves as fit into a row.
func rateStats(r *report.Report) doc.Stats {
	if 2*len(r.Answer.Results) > statsPerRow {
		return nil
	}
	var list doc.Stats
	for i := range r.Answer.Results {
		if v, _ := highestSustained(r, &r.Answer.Results[i]); v != nil {
			rate := doc.Stat{Name: "Highest sustained rate", Value: humanize.Count(v.Variant.Rate()), Unit: "ops/s"}
			if len(r.Answer.Results) > 1 {
				rate.Subject = r.Heading(&r.Answer.Results[i])
			}
			list = append(list, rate, MetricStat(r, v, results.MetricP99))
		}
	}
	return list.Shown()
}

// ratesTable has a row for each point, and a subheading for each curve if there are several.
func ratesTable(r *report.Report) doc.Table {
	metrics := rateMetrics(r)
	var tails []stats.Estimate
	for _, v := range r.Summary.Variants {
		tails = append(tails, v.Metrics[results.MetricP99])
	}
	hasIntervals := slices.ContainsFunc(tails, stats.Estimate.HasInterval)

	headings := []string{param.Rate.Name, "achieved ops/s"}
	for _, metric := range metrics[1:] {
		headings = append(headings, results.MetricByKey(metric).Name)
		if metric == results.MetricP99 && hasIntervals {
			headings = append(headings, phrase.IntervalHeading(tails))
		}
	}
	t := doc.Table{Columns: slices.Concat(doc.NumberColumns(headings...), doc.VerdictColumn(""))}
	for _, curve := range r.Answer.Results {
		if len(r.Answer.Results) > 1 {
			t.AddRow(r.FormatConditions(curve.Conditions))
		}
		for _, id := range curve.Variants() {
			t.AddRow(rateRow(r.Variant(id), metrics, hasIntervals)...)
		}
	}
	return t
}

// rateMetrics returns the metrics in a [ratesTable]. The throughput comes first.
func rateMetrics(r *report.Report) []string {
	metrics := []string{results.MetricThroughput, results.MetricP50, results.MetricP99}
	if m, isChosen := results.LookupMetric(r.Run.Experiment.Metric); isChosen && !slices.Contains(metrics, m.Key) {
		metrics = append(metrics, m.Key)
	}
	if slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool { return v.Errors > 0 }) {
		metrics = append(metrics, results.MetricFailedOps)
	}
	return metrics
}

// rateRow returns the cells of one point in a [ratesTable]. With hasIntervals, p99 is followed by its interval.
func rateRow(v *answer.VariantSummary, metrics []string, hasIntervals bool) []string {
	row := []string{param.Rate.In(v.Variant.Config).Cell()}
	for _, metric := range metrics {
		var cell tables.Cell
		if v.Worked() {
			cell = tables.MetricCell(v, metric)
		}
		row = append(row, cell.PlainText())
		if metric == results.MetricP99 && hasIntervals {
			row = append(row, cmp.Or(cell.Range, doc.Missing))
		}
	}
	status := v.Status()
	switch {
	case status != answer.StatusOK:
	case v.Inconclusive, v.NeedsAllCPU():
		status = "inconclusive"
	default:
		status = ""
	}
	return append(row, status)
}
