package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// OfRateCurve words the run of a curve of rates.
func OfRateCurve(r *report.Report) report.Findings {
	f := newFindings(r, func(curve *answer.Result) string { return qualify(r, curve, describeRates(r, curve)) })
	f.Metric = results.MetricThroughput
	f.Chart = plot.Saturation(r, results.MetricP50) // every report has the one of p99
	f.Tables = []doc.Table{ratesTable(r)}
	f.Annotations = map[string]string{}
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; v.Overloaded {
			f.Annotations[v.Variant.ID] = v.Status()
		}
	}
	return f
}

// describeRates states the last point of a curve before any overload, and the overloaded ones.
func describeRates(r *report.Report, curve *answer.Result) string {
	var sustained string
	var overloaded []string
	achieved := 0.0
	for _, id := range curve.Variants() {
		switch v := r.Variant(id); {
		case !v.Worked():
		case v.Overloaded:
			overloaded = append(overloaded, v.NameInSentence())
			achieved = max(achieved, v.Metrics[results.MetricThroughput].Center)
		case len(overloaded) == 0 && v.Variant.Rate() > 0:
			var figures string
			for _, metric := range []string{results.MetricThroughput, results.MetricP50, results.MetricP99} {
				if e, ok := v.Metrics[metric]; ok {
					figures = phrase.Join(", ", figures, phrase.Metric(metric, e))
				}
			}
			sustained = fmt.Sprintf("At %s: %s.", v.NameInSentence(), figures)
		}
	}
	if len(overloaded) == 0 {
		return cmp.Or(sustained, "No rate has a valid trial.")
	}
	return phrase.Join(" ", sustained, fmt.Sprintf("The cluster was overloaded at %s, and achieved at most %s ops/s.",
		humanize.ShortList(overloaded, phrase.MaxNamed), humanize.Count(achieved)))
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
	t := doc.Table{Columns: slices.Concat(doc.NumberColumns(headings...), doc.TextColumns(""))}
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
	if status == answer.StatusOK {
		status = ""
	}
	return append(row, status)
}
