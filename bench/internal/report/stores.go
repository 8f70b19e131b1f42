package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

// storesTable has a row for each store and a column for each load. A cell holds the primary metric
// and its ratio to the baseline.
func (r *Report) storesTable() doc.Table {
	all := r.Summary.Results
	metric := columnOf(all[0].Metric)
	axes := r.ConditionAxes()
	t := doc.Table{
		Columns: doc.TextColumns(metric.Name),
		Notes: []string{
			"In parentheses: ratio to the first row; ~ is equivalent within " + humanize.Percent(stats.EquivalenceMargin) +
				", ? is inconclusive.",
		},
	}
	rowOf := map[string]int{} // by variant name
	for i, result := range all {
		var load []string
		for _, axis := range axes {
			if value := result.Conditions[axis]; value != "" {
				load = append(load, phrase.Setting(axis, value))
			}
		}
		t.Columns = append(t.Columns, doc.Column{Heading: strings.Join(load, " "), Numeric: true, Stacked: load})

		for _, id := range result.Variants {
			v := r.Variant(id)
			if _, ok := rowOf[v.Name]; !ok {
				rowOf[v.Name] = len(t.Rows)
				t.AddRow(append([]string{v.Name}, slices.Repeat([]string{doc.Missing}, len(all))...)...)
			}
			t.Rows[rowOf[v.Name]][1+i] = formatStoreCell(metric.cell(v).Text, v, id == result.Baseline)
		}
	}
	return t
}

func formatStoreCell(value string, v *analysis.VariantSummary, isBaseline bool) string {
	switch {
	case v.Failed:
		return "failed"
	case isBaseline || value == "":
		return cmp.Or(value, doc.Missing)
	case v.Verdict == stats.Equivalent:
		return value + " (~)"
	case v.Verdict == stats.Inconclusive || v.Ratio.N == 0:
		return value + " (?)"
	}
	return fmt.Sprintf("%s (%.2fx)", value, v.Ratio.Center)
}
