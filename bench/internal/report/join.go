package report

import (
	"slices"

	"raftlab/bench/internal/results"
)

// joinMetrics are the rates at which a joining node caught up.
var joinMetrics = []string{results.MetricJoinBytes, results.MetricJoinKeys}

// joinTable returns the catch-up of up to maxVariants variants with a joining node as a table for the
// terminal, whose main table has no room for it. It returns nil if there are none.
func (r *Report) joinTable(maxVariants int) *table {
	metrics := append([]string{results.MetricCatchUp}, joinMetrics...)
	t := &table{Title: "Catch-up of the joining node", columns: textColumns("variant")}
	for _, metric := range metrics {
		t.columns = append(t.columns, numberColumns(columnOf(metric).Name)...)
	}

	variants := 0
	for _, group := range r.measuredVariants(false).Groups {
		rows := slices.DeleteFunc(group.Rows, func(row variantRow) bool {
			return row.Failed || row.Metrics[results.MetricJoinKeys].N == 0
		})
		for i, row := range rows[:min(len(rows), maxVariants-variants)] {
			if conditions := r.FormatConditions(row.Conditions); conditions != "" && (i == 0 || group.Title == "") {
				t.addRow(conditions)
			}
			cells := []string{row.Name}
			for _, metric := range metrics {
				cells = append(cells, columnOf(metric).cell(row.VariantSummary).plainText())
			}
			t.addRow(cells...)
			variants++
		}
	}
	if variants == 0 {
		return nil
	}
	t.dropColumns(len(t.columns))
	return t
}
