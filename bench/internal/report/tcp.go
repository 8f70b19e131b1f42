package report

import (
	"slices"

	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// tcpTable returns the plain-TCP references as a table for the terminal, or nil if there are none.
func (r *Report) tcpTable() *table {
	metrics := []string{results.MetricBytesPerSecond, results.MetricThroughput, results.MetricP50, results.MetricP99}
	t := &table{Title: "Ceiling: the same values over plain TCP", columns: textColumns("load")}
	for _, metric := range metrics {
		t.columns = append(t.columns, numberColumns(columnOf(metric).Name)...)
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
		t.addRow(row...)
	}
	if len(t.Rows) == 0 {
		return nil
	}
	t.dropColumns(2)
	return t
}
