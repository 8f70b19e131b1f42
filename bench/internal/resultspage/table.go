package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// variantGroup holds variants that a table or a bar chart shows together.
type variantGroup struct {
	title  string // empty for the only group of a run
	metric string // by which its variants are compared
	rows   []variantRow
}

// variantRow is a variant with the cells that identify it. All rows of a run have the same labels.
type variantRow struct {
	analysis.VariantSummary
	labels     []doc.Property // the heading of each cell, and its text
	isBaseline bool           // of the other rows in its group
}

// groupsOf returns a group for each result, with its variants in the order of the experiment.
// Downtimes form a single group, since the main interest is in how they differ between faults.
func groupsOf(r *report.Report) []variantGroup {
	var groups []variantGroup
	for i := range r.Summary.Results {
		result := &r.Summary.Results[i]
		group := variantGroup{title: resultTitle(r, result), metric: result.Metric}
		for _, variant := range r.Run.MeasuredVariants() {
			if slices.Contains(result.Variants, variant.ID) {
				group.rows = append(group.rows, newRow(r, variant.ID, result))
			}
		}
		groups = append(groups, group)
	}
	if r.Run.Experiment.Metric != results.MetricDowntime {
		return groups
	}

	var healthy, faulty []variantRow
	for _, group := range groups {
		for _, row := range group.rows {
			row.Comparison = analysis.Comparison{}
			row.isBaseline = false
			if row.Variant.Config["events"] == "none" {
				healthy = append(healthy, row)
			} else {
				faulty = append(faulty, row)
			}
		}
	}
	return []variantGroup{{metric: results.MetricDowntime, rows: append(healthy, faulty...)}}
}

func newRow(r *report.Report, id string, result *analysis.Result) variantRow {
	row := variantRow{VariantSummary: *r.Variant(id)}
	row.labels = variantLabels(r, &row.Variant)
	row.isBaseline = row.Variant.Baseline && len(result.Variants) > 1
	if curve := r.CurveOf(result); curve != nil { // the conclusion quotes the estimates of the curve
		row.Metrics = maps.Clone(row.Metrics)
		maps.Copy(row.Metrics, curve.Point(id).Metrics)
	}
	return row
}

// allRows returns the rows of all groups.
func allRows(groups []variantGroup) []variantRow {
	var rows []variantRow
	for _, group := range groups {
		rows = append(rows, group.rows...)
	}
	return rows
}

// intervalHeadingOf labels the intervals that the rows have for a metric.
func intervalHeadingOf(rows []variantRow, metric string) string {
	var estimates []stats.Estimate
	for _, row := range rows {
		estimates = append(estimates, row.Metrics[metric])
	}
	return phrase.IntervalHeading(estimates)
}

// comparisonBy returns the comparison of the row with its baseline by a metric, or nil.
func (row *variantRow) comparisonBy(metric string) *analysis.Comparison {
	all := append([]analysis.Comparison{row.Comparison}, row.ByOperation...)
	i := slices.IndexFunc(all, func(c analysis.Comparison) bool {
		// A curve shows the throughput of large values in MB/s, which changes as ops/s does.
		return c.Metric == metric || c.Metric == results.MetricThroughput && metric == results.MetricBytesPerSecond
	})
	if i < 0 {
		return nil
	}
	return &all[i]
}

// formatChange gives a significant change by its size, and any other by its verdict. Both are
// followed by the confidence interval. Stores are compared by factors, as in their headline.
func formatChange(r *report.Report, c *analysis.Comparison) string {
	size := phrase.Delta(c.Ratio)
	bounds := phrase.DeltaBounds(c.Ratio)
	if analysis.ComparesStores(r.Run) && c.Ratio.HasInterval() {
		size = fmt.Sprintf("%.2fx", c.Ratio.Center)
		bounds = fmt.Sprintf("[%.2fx, %.2fx]", c.Ratio.Lo, c.Ratio.Hi)
	}
	switch {
	case c.Fails():
		return doc.Missing
	case c.Ratio.Significant():
		return size + " " + bounds
	}
	return phrase.Join(" ", string(c.Verdict), bounds)
}

// Throughput returns the overview's table for the run of its throughput, without its title, which the
// text of the page replaces.
func (e excerpt) Throughput() (string, error) {
	const id = overview.ThroughputID
	o := overview.Overview{Runs: map[string]*report.Report{id: e.r}}
	t, ok := doc.First[doc.Table](doc.Select(o.Sections(), id)...)
	if !ok || len(t.Rows) == 0 {
		return "", fmt.Errorf("section %s: %w", id, errNoResults)
	}
	return doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}), nil
}

// maxSubheading is the length of the longest title that fits into the first column of a table.
const maxSubheading = 36

// Table returns a table of all measured variants with the given metrics. The first metric is
// followed by its interval, and each metric by which variants were compared is followed by its
// change. Large groups with long titles get a table each.
func (e excerpt) Table(metrics ...string) (string, error) {
	groups := groupsOf(e.r)
	hasLongTitle := func(group variantGroup) bool { return len(group.title) > maxSubheading }
	isSmall := func(group variantGroup) bool { return len(group.rows) <= 2 }
	if !slices.ContainsFunc(groups, hasLongTitle) || slices.ContainsFunc(groups, isSmall) {
		return tableOf(e.r, groups, metrics)
	}

	var paragraphs []string
	for _, group := range groups {
		table, err := tableOf(e.r, []variantGroup{{rows: group.rows}}, metrics)
		if err != nil {
			return "", err
		}
		paragraphs = append(paragraphs, "**"+doc.EscapeMarkdown(group.title)+"**", table)
	}
	return strings.Join(paragraphs, "\n\n"), nil
}

// tableOf returns one table of some groups, with their titles as subheadings.
func tableOf(r *report.Report, groups []variantGroup, metrics []string) (string, error) {
	columns, err := columnsOf(r, allRows(groups), metrics)
	if err != nil {
		return "", err
	}
	var t doc.Table
	for _, c := range columns {
		t.Columns = append(t.Columns, c.Column)
	}
	for _, group := range groups {
		if group.title != "" {
			t.AddRow(group.title)
		}
		t.Rows = append(t.Rows, group.cells(columns)...)
	}
	return doc.Markdown(t), nil
}

// column is a column of [excerpt.Table].
type column struct {
	doc.Column
	text func(*variantRow) string
}

// columnsOf returns the columns for the labels of the rows and for the given metrics.
func columnsOf(r *report.Report, rows []variantRow, metrics []string) ([]column, error) {
	if len(rows) == 0 {
		return nil, errNoResults
	}
	var columns []column
	add := func(heading string, alignRight bool, text func(*variantRow) string) {
		columns = append(columns, column{
			Column: doc.Column{Heading: heading, Numeric: alignRight},
			text:   text,
		})
	}
	for i, l := range rows[0].labels {
		add(l.Name, false, func(row *variantRow) string { return row.labels[i].Value })
	}
	for i, metric := range metrics {
		if metric == report.LimitHeading {
			add(metric, false, func(row *variantRow) string { return report.LimitCell(&row.VariantSummary).Text })
			continue
		}
		c, err := metricNamed(metric)
		if err != nil {
			return nil, err
		}
		add(c.Name, true, func(row *variantRow) string { return row.cell(c).PlainText() })
		if i == 0 {
			add(intervalHeadingOf(rows, c.Key), true, func(row *variantRow) string {
				return cmp.Or(row.cell(c).Range, doc.Missing)
			})
		}
		// A percentile with too few samples has no column, so its change would seem to be that of another.
		hasChange := func(row variantRow) bool { return row.comparisonBy(c.Key) != nil && row.cell(c).Text != "" }
		if slices.ContainsFunc(rows, hasChange) {
			add("vs baseline", true, func(row *variantRow) string { return changeCell(r, row, c.Key) })
		}
	}
	if lacksTrials(r) {
		add("valid trials", true, func(row *variantRow) string { return strconv.Itoa(row.Trials) })
	}
	return columns, nil
}

// cells returns the text of each row in each column.
func (g *variantGroup) cells(columns []column) [][]string {
	cells := make([][]string, len(g.rows))
	for i := range g.rows {
		for _, c := range columns {
			cells[i] = append(cells[i], c.text(&g.rows[i]))
		}
	}
	return cells
}

// cell returns the row's value in a column. It is empty if the variant failed.
func (row *variantRow) cell(c *results.Metric) report.Cell {
	if row.Failed {
		return report.Cell{}
	}
	return report.MetricCell(&row.VariantSummary, c.Key)
}

func changeCell(r *report.Report, row *variantRow, metric string) string {
	if row.isBaseline {
		return "baseline"
	}
	if c := row.comparisonBy(metric); c != nil {
		return formatChange(r, c)
	}
	return doc.Missing
}
