package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// excerptGroup holds variants that a table or a bar chart shows together.
type excerptGroup struct {
	title string // empty for the only group of a run
	rows  []excerptRow
}

// excerptRow is a variant with the cells that identify it. All rows of a run have the same labels.
type excerptRow struct {
	analysis.VariantSummary
	labels     []doc.Property // the heading of each cell, and its text
	isBaseline bool           // of the other rows in its group
}

// excerptGroups returns a group for each result, with its variants in the order of the experiment.
// Downtimes form a single group, since the main interest is in how they differ between faults.
func (r *Report) excerptGroups() []excerptGroup {
	var groups []excerptGroup
	for i := range r.Summary.Results {
		result := &r.Summary.Results[i]
		group := excerptGroup{title: r.resultTitle(result)}
		for _, variant := range r.Run.MeasuredVariants() {
			if slices.Contains(result.Variants, variant.ID) {
				group.rows = append(group.rows, r.newExcerptRow(variant.ID, result))
			}
		}
		groups = append(groups, group)
	}
	if r.Run.Experiment.Metric != results.MetricDowntime {
		return groups
	}

	var healthy, faulty []excerptRow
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
	return []excerptGroup{{rows: append(healthy, faulty...)}}
}

func (r *Report) newExcerptRow(id string, result *analysis.Result) excerptRow {
	row := excerptRow{VariantSummary: *r.Variant(id)}
	row.labels = r.variantLabels(&row.Variant)
	row.isBaseline = row.Variant.Baseline && len(result.Variants) > 1
	if curve := r.CurveOf(result); curve != nil { // the conclusion quotes the estimates of the curve
		row.Metrics = maps.Clone(row.Metrics)
		maps.Copy(row.Metrics, curve.Point(id).Metrics)
	}
	return row
}

// allRows returns the rows of all groups.
func allRows(groups []excerptGroup) []excerptRow {
	var rows []excerptRow
	for _, group := range groups {
		rows = append(rows, group.rows...)
	}
	return rows
}

// intervalHeadingOf labels the intervals that the rows have for a metric.
func intervalHeadingOf(rows []excerptRow, metric string) string {
	var estimates []stats.Estimate
	for _, row := range rows {
		estimates = append(estimates, row.Metrics[metric])
	}
	return intervalHeading(estimates)
}

// comparisonBy returns the comparison of the row with its baseline by a metric, or nil.
func (row *excerptRow) comparisonBy(metric string) *analysis.Comparison {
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

// formatChange gives a significant change by its size, and any other by its verdict. Both are followed
// by the confidence interval. Stores are compared by factors, as in their headline.
func (r *Report) formatChange(c *analysis.Comparison) string {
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

// maxSubheading is the length of the longest title that fits into the first column of a table.
const maxSubheading = 36

// Table returns a table of all measured variants with the given metrics. The first metric is followed
// by its interval, and each metric by which variants were compared is followed by its change. Large
// groups with long titles get a table each.
func (e Excerpt) Table(metrics ...string) (string, error) {
	groups := e.r.excerptGroups()
	columns, err := e.r.excerptColumns(allRows(groups), metrics)
	if err != nil {
		return "", err
	}
	var headings []doc.Column
	for _, c := range columns {
		headings = append(headings, c.Column)
	}

	hasLongTitle := func(group excerptGroup) bool { return len(group.title) > maxSubheading }
	isSmall := func(group excerptGroup) bool { return len(group.rows) <= 2 }
	if slices.ContainsFunc(groups, hasLongTitle) && !slices.ContainsFunc(groups, isSmall) {
		var paragraphs []string
		for _, group := range groups {
			t := doc.Table{Columns: headings, Rows: group.cells(columns)}
			paragraphs = append(paragraphs, "**"+doc.EscapeMarkdown(group.title)+"**", doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}))
		}
		return strings.Join(paragraphs, "\n\n"), nil
	}

	t := doc.Table{Columns: headings}
	for _, group := range groups {
		if group.title != "" {
			t.AddRow(group.title)
		}
		t.Rows = append(t.Rows, group.cells(columns)...)
	}
	return doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}), nil
}

// excerptColumn is a column of [Excerpt.Table].
type excerptColumn struct {
	doc.Column
	text func(*excerptRow) string
}

// excerptColumns returns the columns for the labels of the rows and for the given metrics.
func (r *Report) excerptColumns(rows []excerptRow, metrics []string) ([]excerptColumn, error) {
	if len(rows) == 0 {
		return nil, errNoResults
	}
	var columns []excerptColumn
	add := func(heading string, alignRight bool, text func(*excerptRow) string) {
		columns = append(columns, excerptColumn{
			Column: doc.Column{Heading: heading, Numeric: alignRight},
			text:   text,
		})
	}
	for i, l := range rows[0].labels {
		add(l.Name, false, func(row *excerptRow) string { return row.labels[i].Value })
	}
	for i, metric := range metrics {
		c, err := columnNamed(metric)
		if err != nil {
			return nil, err
		}
		if c.Key == limitKey {
			add(c.Name, false, func(row *excerptRow) string { return limitCell(&row.VariantSummary).Text })
			continue
		}
		add(c.Name, true, func(row *excerptRow) string { return row.cell(c).plainText() })
		if i == 0 {
			add(intervalHeadingOf(rows, c.Key), true, func(row *excerptRow) string {
				return cmp.Or(row.cell(c).Range, doc.Missing)
			})
		}
		if slices.ContainsFunc(rows, func(row excerptRow) bool { return row.comparisonBy(c.Key) != nil }) {
			add("vs baseline", true, func(row *excerptRow) string { return r.changeCell(row, c.Key) })
		}
	}
	if r.Excerpt().IsDisturbed() {
		add("valid trials", true, func(row *excerptRow) string { return strconv.Itoa(row.Trials) })
	}
	return columns, nil
}

// cells returns the text of each row in each column.
func (g *excerptGroup) cells(columns []excerptColumn) [][]string {
	cells := make([][]string, len(g.rows))
	for i := range g.rows {
		for _, c := range columns {
			cells[i] = append(cells[i], c.text(&g.rows[i]))
		}
	}
	return cells
}

// cell returns the row's value in a column. It is empty if the variant failed.
func (row *excerptRow) cell(c *column) cell {
	if row.Failed {
		return cell{}
	}
	return c.cell(&row.VariantSummary)
}

func (r *Report) changeCell(row *excerptRow, metric string) string {
	if row.isBaseline {
		return "baseline"
	}
	if c := row.comparisonBy(metric); c != nil {
		return r.formatChange(c)
	}
	return doc.Missing
}

// ThroughputTable returns the table of the throughput run of an [Overview].
func (e Excerpt) ThroughputTable() (string, error) {
	t := e.r.throughputTable()
	if len(t.Rows) == 0 {
		return "", errNoResults
	}
	return doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}), nil
}

// RankingTable returns the table of a run that changes one setting at a time, and describes its
// baseline.
func (e Excerpt) RankingTable() (string, error) {
	t := e.r.settingsTable()
	if len(t.Rows) == 0 {
		return "", errNoResults
	}
	return doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}) + "\n\n" + doc.EscapeMarkdown(DescribeBaseline(e.r, &e.r.Summary.Results[0])) + ".", nil
}
