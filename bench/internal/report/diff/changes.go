package diff

import (
	"cmp"
	"maps"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// costMetrics are compared even where the reports have them only among the details.
var costMetrics = []string{results.MetricCPUPerOp, results.MetricAllocs}

// metrics returns the keys of the metrics that the report of either variant shows.
func (p pair) metrics(withDetails bool) []string {
	var keys []string
	for _, key := range slices.Concat(
		tables.ShownMetrics(p.variants[0].report, withDetails),
		tables.ShownMetrics(p.variants[1].report, withDetails),
		costMetrics,
	) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// headings replace the names of the metrics that do not say that they are per operation.
var headings = map[string]string{results.MetricCPUPerOp: "CPU/op", results.MetricLeaderCPU: "leader CPU/op"}

func heading(metric string) string { return cmp.Or(headings[metric], results.MetricByKey(metric).Name) }

// changesSection compares the metrics of the pairs from two runs. shown has the differences that it
// need not repeat.
func changesSection(pairs []pair, shown []difference) doc.Section {
	a := &pairs[0].variants[0].report.Run.Experiment
	b := &pairs[0].variants[1].report.Run.Experiment
	var table doc.Table
	if len(pairs) == 1 {
		table = pairTable(pairs[0], pairs[0].metrics(true))
	} else {
		table = pairsTable(pairs, pairs[0].metrics(false))
	}
	if others := describeOthers(commonDifferences(pairs), shown); others != "" {
		table.Notes = append(table.Notes, "These runs also differ in "+others+".")
	}
	title := "Changes"
	if pairs[0].name != "" {
		title += " in " + humanize.List(slices.Compact([]string{a.Name, b.Name}))
	}
	return doc.Section{Title: title, Blocks: []doc.Block{table}}
}

// pairTable has a row for each metric that either variant has.
func pairTable(p pair, metrics []string) doc.Table {
	table := doc.Table{
		Title:   p.name,
		Columns: append(doc.TextColumns(""), doc.NumberColumns(labels[0], labels[1], "change")...),
	}
	for _, metric := range metrics {
		a := p.variants[0].cell(metric)
		b := p.variants[1].cell(metric)
		if a.Text != "" || b.Text != "" {
			table.AddRow(heading(metric), a.PlainText(), b.PlainText(), p.change(metric))
		}
	}
	return table
}

// pairsTable has a row for each pair, with the values of the first metric and the changes in all. The
// names come last, where they can wrap.
func pairsTable(pairs []pair, metrics []string) doc.Table {
	table := doc.Table{Columns: doc.NumberColumns(labels[0], labels[1], "change")}
	table.Groups = []doc.ColumnGroup{{First: 0, Heading: heading(metrics[0])}, {First: 3, Heading: "change in"}}
	for _, metric := range metrics[1:] {
		table.Columns = append(table.Columns, doc.NumberColumns(heading(metric))...)
	}
	table.Columns = append(table.Columns, doc.TextColumns("variant")...)

	usual := usualParams(pairs)
	if settings := param.Select(usual, pairs[0].axes()...).Flags(); settings != "" {
		table.Title = settings + ", unless noted"
	}
	common := commonDifferences(pairs)
	for _, p := range pairs {
		row := []string{p.variants[0].cell(metrics[0]).PlainText(), p.variants[1].cell(metrics[0]).PlainText()}
		for _, metric := range metrics {
			row = append(row, p.change(metric))
		}
		params := p.params()
		maps.DeleteFunc(params, func(name, value string) bool { return usual[name] == value })
		name := cmp.Or(param.Select(params, p.axes()...).Flags(), p.name)
		table.AddRow(append(row, phrase.Join("; differs in ", name, describeOthers(p.differences(), common)))...)
	}
	return table
}

// usualParams returns the params that every pair has, and more than two thirds with the same value.
func usualParams(pairs []pair) map[string]string {
	usual := map[string]string{}
	for _, axis := range pairs[0].axes() {
		counts := map[string]int{}
		for _, p := range pairs {
			counts[p.params()[axis]]++
		}
		for value, count := range counts {
			if counts[""] == 0 && 3*count > 2*len(pairs) {
				usual[axis] = value
			}
		}
	}
	return usual
}

// cell formats the value of a metric as the variant's own report does.
func (v variant) cell(metric string) tables.Cell {
	if !v.Worked() {
		return tables.Cell{}
	}
	return tables.MetricCell(v.VariantSummary, metric)
}

// change formats the change in a metric. There is none unless both variants have an exact value.
func (p pair) change(metric string) string {
	var values [2]stats.Estimate
	for i, v := range p.variants {
		values[i], _ = v.Stated(metric)
		if !v.Worked() || !answer.IsExact(metric, values[i]) {
			return doc.Missing
		}
	}
	a, b := values[0], values[1]
	return phrase.Delta(stats.Estimate{Center: b.Center / a.Center, DirectionOnly: a.Optimistic && b.Optimistic})
}
