package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/stats"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// storesTable has a row for each store and a column for each load. A cell holds the primary metric
// and its ratio to the baseline.
func storesTable(r *report.Report) doc.Table {
	all := r.Summary.Results
	metric := results.MetricByKey(all[0].Metric)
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
			value := report.MetricCell(v, metric.Key).Text
			t.Rows[rowOf[v.Name]][1+i] = formatStoreCell(value, v, id == result.Baseline)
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

// storesHeadline compares the baseline's store with the fastest variant of each other store.
// raftkv's gRPC servers differ more than most stores do, so each of them counts as a store.
func storesHeadline(r *report.Report, result *analysis.Result) string {
	storeOf := func(id string) string {
		params := r.Variant(id).Variant.Params
		if server := params["grpc-server"]; server != "" {
			return params["target"] + " (" + phrase.Setting("grpc-server", server) + ")"
		}
		return params["target"]
	}
	baseline := r.Variant(result.Baseline)

	load := "concurrent clients"
	if clients := cmp.Or(result.Conditions["clients"], baseline.Variant.Config["clients"]); clients != "" {
		load = clients + " clients"
	}
	isNamed := func(axis string) bool { return axis == "clients" || axis == "op" || axis == "workload" }
	load = phrase.Join(", ", load, phrase.Settings(result.Conditions, slices.DeleteFunc(r.ConditionAxes(), isNamed)))
	if baseline.Variant.Config["calls"] != results.CallsBatched {
		load += " and no client-side batching"
	}
	metric := results.MetricByKey(result.Metric)
	value := phrase.WithUnit(metric, baseline.Metrics[metric.Key])
	text := fmt.Sprintf("With %s, the %s of %s is %s.", load, metric.Quantity, storeOf(result.Baseline), value)
	if result.Metric == results.MetricThroughput {
		rate := humanize.Count(baseline.Metrics[results.MetricThroughput].Center)
		value = phrase.Join(" ", rate, baseline.Variant.LoadName(), "ops/s")
		text = fmt.Sprintf("With %s, %s reaches %s.", load, storeOf(result.Baseline), value)
	}

	comparisons := result.WithoutFailures()
	slices.SortStableFunc(comparisons, func(a, b analysis.Comparison) int {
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
		if slices.ContainsFunc(comparisons, func(c analysis.Comparison) bool { return c.Ratio.HasInterval() }) {
			intro += ", with the " + phrase.CILabel + " in brackets"
		}
		text += fmt.Sprintf(" %s: %s.", intro, strings.Join(others, ", "))
	}
	return text
}

// formatStoreRatio formats a ratio as a factor, since stores often differ severalfold.
func formatStoreRatio(c *analysis.Comparison) string {
	switch {
	case c.Problem != nil:
		return "has no valid trials"
	case c.Warning != nil:
		return "is inconclusive"
	case !c.Ratio.HasInterval():
		return fmt.Sprintf("%.2fx", c.Ratio.Center)
	}
	return fmt.Sprintf("%.2fx [%.2fx, %.2fx]", c.Ratio.Center, c.Ratio.Lo, c.Ratio.Hi)
}
