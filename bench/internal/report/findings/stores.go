package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// storesTable has a row for each configuration of a store, starting with the baseline, and a column
// for each load. A cell holds the primary metric and its ratio to the baseline.
func storesTable(r *report.Report) doc.Table {
	all := r.Answer.Results
	metric := results.MetricByKey(all[0].Metric)
	t := doc.Table{
		Columns: doc.TextColumns(metric.Name),
		Notes: []string{
			"In parentheses: ratio to the first row; ~ is equivalent within " + humanize.Percent(stats.EquivalenceMargin) +
				", ? is inconclusive.",
		},
	}
	rows := map[string][]string{} // by the compared settings
	for i, result := range all {
		t.Columns = append(t.Columns, loadColumn(r, &result))
		compared := xslices.Filter(r.VaryingAxes(), func(axis string) bool { return result.Conditions[axis] == "" })
		ids := result.Variants()
		if j := slices.Index(ids, result.Baseline); j > 0 {
			ids = slices.Insert(slices.Delete(ids, j, j+1), 0, result.Baseline)
		}
		for _, id := range ids {
			v := r.Variant(id)
			key := v.Variant.Target() + " " + v.Variant.Key(compared...).Flags()
			if rows[key] == nil {
				rows[key] = append([]string{""}, slices.Repeat([]string{doc.Missing}, len(all))...)
				t.Rows = append(t.Rows, rows[key])
			}
			row := rows[key]
			if len(v.Name) > len(row[0]) { // a name has only what sets a variant apart under its own load
				row[0] = v.Name
			}
			row[1+i] = formatStoreCell(tables.MetricCell(v, metric.Key).Text, v, result.Row(id).Comparison)
		}
	}
	if len(all) == 1 { // there is no load to name
		t.Columns = append(doc.TextColumns("store"), doc.NumberColumns(metric.Name)...)
	}
	return t
}

// loadColumn returns the column of a result. Its heading also has the defaults of the settings that
// only other loads set, so that each setting is on the same line of all headings.
func loadColumn(r *report.Report, result *answer.Result) doc.Column {
	settings := map[string]string{}
	maps.Copy(settings, r.Variant(cmp.Or(result.Baseline, result.Variants()[0])).Variant.Config)
	maps.Copy(settings, result.Conditions)
	axes := r.ConditionAxes()
	column := doc.Column{Heading: param.Select(settings, axes...).Flags(), Numeric: true}
	for _, axis := range axes {
		column.Stacked = append(column.Stacked, param.Select(settings, axis).Flags())
	}
	return column
}

// formatStoreCell formats a value with its comparison, which is nil for the baseline.
func formatStoreCell(value string, v *answer.VariantSummary, c *answer.Comparison) string {
	switch {
	case v.Failed:
		return "failed"
	case v.NotDurable:
		return phrase.Aside(cmp.Or(value, doc.Missing), answer.StatusNotDurable)
	case c == nil || value == "":
		return cmp.Or(value, doc.Missing)
	case c.Verdict == stats.Equivalent:
		return value + " (~)"
	case c.Verdict == stats.Inconclusive || c.Ratio.N == 0:
		return value + " (?)"
	case c.Ratio.DirectionOnly:
		return phrase.Aside(value, c.Ratio.Direction())
	}
	return fmt.Sprintf("%s (%.2fx)", value, c.Ratio.Center)
}

// storesHeadline compares the baseline's store with the fastest variant of each other store.
func storesHeadline(r *report.Report, result *answer.Result) string {
	storeOf := func(id string) string { return r.Run.Variant(id).Target() }
	baseline := r.Variant(result.Baseline)

	load := "concurrent clients"
	stated := param.Names("clients", "op", "workload")
	switch clients := baseline.Variant.Field(param.Clients.Name); clients.Value {
	case "":
	case results.AutoClients:
		load = baseline.Variant.Field(param.Rate.Name).Flag()
		stated = append(stated, param.Rate.Name)
	default:
		load = clients.Label()
	}
	rest := param.Select(result.Conditions, r.ConditionAxes()...).Without(stated...)
	load = phrase.Join(", ", load, rest.Flags())
	if !baseline.Variant.Has(param.CallsBatched) && !baseline.Variant.Hosted {
		load += " and no client-side batching"
	}
	metric := results.MetricByKey(result.Metric)
	value := phrase.WithUnit(metric, baseline.Metrics[metric.Key])
	text := fmt.Sprintf("With %s, the %s of %s is %s.", load, metric.Quantity, storeOf(result.Baseline), value)
	if result.Metric == results.MetricThroughput {
		rate := phrase.Estimate(metric, baseline.Metrics[metric.Key])
		value = phrase.Join(" ", rate, baseline.Variant.LoadName(), "ops/s")
		text = fmt.Sprintf("With %s, %s reaches %s.", load, storeOf(result.Baseline), value)
	}

	comparisons := result.WithoutFailures()
	slices.SortStableFunc(comparisons, func(a, b answer.Comparison) int {
		return cmp.Compare(b.Speedup(), a.Speedup())
	})
	seen := map[string]bool{storeOf(result.Baseline): true}
	var others []string
	for _, c := range comparisons {
		if store := storeOf(c.Variant); !seen[store] {
			seen[store] = true
			others = append(others, store+" "+formatStoreRatio(&c))
		}
	}
	if len(others) > 0 {
		intro := "The others compare as follows"
		if slices.ContainsFunc(comparisons, func(c answer.Comparison) bool { return c.Ratio.HasInterval() }) {
			intro += ", with the " + phrase.CILabel + " in brackets"
		}
		text += fmt.Sprintf(" %s: %s.", intro, strings.Join(others, ", "))
	}
	return text
}

// formatStoreRatio formats a ratio as a factor, since stores often differ severalfold.
func formatStoreRatio(c *answer.Comparison) string {
	factor := func(ratio float64) string { return fmt.Sprintf("%.2fx", ratio) }
	switch {
	case c.Problem != nil:
		return "has no valid trials"
	case c.Warning != nil:
		return "is inconclusive"
	case c.Ratio.DirectionOnly && c.Ratio.HasInterval() && !c.Significant():
		return "is " + string(c.Verdict)
	case c.Ratio.DirectionOnly:
		return "is " + c.Ratio.Direction()
	case !c.Ratio.HasInterval():
		return factor(c.Ratio.Center)
	}
	return phrase.Join(" ", factor(c.Ratio.Center), humanize.Bounds(factor(c.Ratio.Lo), factor(c.Ratio.Hi)))
}
