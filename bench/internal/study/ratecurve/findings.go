package ratecurve

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/compare"
)

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings {
	f := compare.NewFindings(r, func(curve *judge.Result) string { return compare.Qualify(r, curve, describe(r, curve)) })
	f.Metric = results.MetricThroughput
	f.Chart = report.SaturationChart(r, results.MetricP50) // every report has the one of p99
	f.Tables = []doc.Table{table(r)}
	f.Annotations = map[string]string{}
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; v.Overloaded {
			f.Annotations[v.Variant.ID] = v.Status()
		}
	}
	return f
}

// describe states the last point of a curve before any overload, and the overloaded ones.
func describe(r *report.Report, curve *judge.Result) string {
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

// table has a row for each point, and a subheading for each curve if there are several.
func table(r *report.Report) doc.Table {
	metrics := []string{results.MetricThroughput, results.MetricP50, results.MetricP99}
	if m, isChosen := results.LookupMetric(r.Run.Experiment.Metric); isChosen && !slices.Contains(metrics, m.Key) {
		metrics = append(metrics, m.Key)
	}
	var tails []stats.Estimate
	hasErrors := false
	for _, v := range r.Summary.Variants {
		hasErrors = hasErrors || v.Errors > 0
		tails = append(tails, v.Metrics[results.MetricP99])
	}
	if hasErrors {
		metrics = append(metrics, results.MetricFailedOps)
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
			v := r.Variant(id)
			row := []string{param.Rate.In(v.Variant.Config).Cell()}
			for _, metric := range metrics {
				var cell report.Cell
				if v.Worked() {
					cell = report.MetricCell(v, metric)
				}
				row = append(row, cell.PlainText())
				if metric == results.MetricP99 && hasIntervals {
					row = append(row, cmp.Or(cell.Range, doc.Missing))
				}
			}
			status := v.Status()
			if status == analysis.StatusOK {
				status = ""
			}
			t.AddRow(append(row, status)...)
		}
	}
	return t
}
