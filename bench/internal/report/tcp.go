package report

import (
	"slices"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// tcpSection has the plain-TCP references for the brief report. The page lists them with its checks.
func tcpSection(r *Report) doc.Section {
	metrics := []string{results.MetricBytesPerSecond, results.MetricThroughput, results.MetricP50, results.MetricP99}
	t := doc.Table{Title: "Ceiling: the same values over plain TCP", Columns: doc.TextColumns("load")}
	t.Columns = append(t.Columns, numberColumns(metrics...)...)
	// The number of keys means nothing to servers that store none.
	axes := slices.DeleteFunc(r.VaryingAxes(), func(axis string) bool { return axis == "target" || axis == "keys" })
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		if v.Variant.Role != results.RoleTCP || !v.Worked() {
			continue
		}
		row := []string{phrase.Settings(v.Variant.Params, axes)}
		for _, metric := range metrics {
			value := columnOf(metric).cell(v)
			if value.FewSamples() {
				value = Cell{}
			}
			row = append(row, value.PlainText())
		}
		t.AddRow(row...)
	}
	if len(t.Rows) == 0 {
		return doc.Section{}
	}
	t.Fit(2)
	return doc.InBrief(t)
}
