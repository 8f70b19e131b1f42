package report

import (
	"slices"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// tcpTable returns the plain-TCP references as a table for the terminal, or nil if there are none.
func (r *Report) tcpTable() *doc.Table {
	metrics := []string{results.MetricBytesPerSecond, results.MetricThroughput, results.MetricP50, results.MetricP99}
	t := &doc.Table{Title: "Ceiling: the same values over plain TCP", Columns: doc.TextColumns("load")}
	for _, metric := range metrics {
		t.Columns = append(t.Columns, doc.NumberColumns(columnOf(metric).Name)...)
	}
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
			if value.FewSamples {
				value = cell{}
			}
			row = append(row, value.plainText())
		}
		t.AddRow(row...)
	}
	if len(t.Rows) == 0 {
		return nil
	}
	t.Fit(2)
	return t
}
