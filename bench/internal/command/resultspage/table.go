package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// variantGroup holds variants that a table or a bar chart shows together.
type variantGroup struct {
	conditions []string // phrases for the load and the hardware
	rows       []variantRow
	curve      *answer.Curve // nil unless the variants form one
}

func (g *variantGroup) isSimulated() bool { return g.rows[0].Variant.IsSimulated() }

// title describes the conditions that the group does not share with all the given groups.
func (g *variantGroup) title(groups []variantGroup) string {
	shared := sharedConditions(groups)
	own := xslices.Without(g.conditions, shared...)
	return capitalize(strings.Join(own, ", "))
}

// sharedConditions returns the conditions that all groups have. There must be at least one group.
func sharedConditions(groups []variantGroup) []string {
	return xslices.Filter(groups[0].conditions, func(c string) bool {
		return xslices.All(groups, func(g variantGroup) bool { return slices.Contains(g.conditions, c) })
	})
}

// variantRow is a variant with the cells that identify it. All rows of a run have the same labels.
type variantRow struct {
	answer.VariantSummary
	change     answer.Comparison // with its baseline; zero if there is none
	labels     []doc.Property    // the heading of each cell, and its text
	isBaseline bool              // of the other rows in its group
	ceiling    *variantRow       // its simulation; see [excerpt.WithCeiling]
}

// groupsOf returns a group for each result, with its variants in the order of the experiment.
// Downtimes form a single group, since the main interest is in how they differ between faults.
func groupsOf(r *report.Report) []variantGroup {
	var groups []variantGroup
	for i := range r.Answer.Results {
		result := &r.Answer.Results[i]
		group := variantGroup{conditions: describeConditions(r, result.Conditions)}
		covers := func(c answer.Curve) bool { return c.Covers(result.Variants()) }
		if j := slices.IndexFunc(r.Summary.Curves, covers); j >= 0 {
			group.curve = &r.Summary.Curves[j]
		}
		for _, variant := range r.Run.MeasuredVariants() {
			if slices.Contains(result.Variants(), variant.ID) {
				group.rows = append(group.rows, newRow(r, variant.ID, result))
			}
		}
		groups = append(groups, group)
	}
	if !r.Run.Design.IsAbout(results.MetricDowntime) {
		return groups
	}

	var healthy, faulty []variantRow
	for _, group := range groups {
		for _, row := range group.rows {
			row.change = answer.Comparison{}
			row.isBaseline = false
			if !row.Variant.HasEvents() {
				healthy = append(healthy, row)
			} else {
				faulty = append(faulty, row)
			}
		}
	}
	return []variantGroup{{conditions: describeConditions(r, nil), rows: append(healthy, faulty...)}}
}

func newRow(r *report.Report, id string, result *answer.Result) variantRow {
	row := variantRow{VariantSummary: *r.Variant(id), change: *r.ComparisonOf(id)}
	row.labels = variantLabels(r, &row.Variant)
	row.isBaseline = id == result.Baseline && len(result.Rows) > 1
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
func (row *variantRow) comparisonBy(metric string) *answer.Comparison {
	all := append([]answer.Comparison{row.change}, row.change.ByOperation...)
	i := slices.IndexFunc(all, func(c answer.Comparison) bool {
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
func formatChange(r *report.Report, c *answer.Comparison) string {
	size := phrase.Delta(c.Ratio)
	bounds := phrase.DeltaBounds(c.Ratio)
	if r.Run.ComparesStores() && c.Ratio.HasInterval() && !c.Ratio.DirectionOnly {
		size = fmt.Sprintf("%.2fx", c.Ratio.Center)
		bounds = humanize.Bounds(fmt.Sprintf("%.2fx", c.Ratio.Lo), fmt.Sprintf("%.2fx", c.Ratio.Hi))
	}
	switch {
	case c.Fails():
		return doc.Missing
	case c.BestCase != nil:
		return phrase.Join(" ", phrase.Delta(c.BestCase.Ratio), phrase.Bound(c.BestCase))
	case c.Ratio.Significant():
		return phrase.Join(" ", size, bounds)
	}
	return phrase.Join(" ", string(c.Verdict), bounds)
}

// Throughput returns the overview's table for the run of its throughput, with the caption of the page's
// other tables.
func (e excerpt) Throughput() (string, error) {
	const id = overview.ThroughputID
	o := overview.Overview{Runs: map[string]*report.Report{id: e.r}}
	t, ok := doc.First[doc.Table](doc.Select(o.Sections(), id)...)
	if !ok || len(t.Rows) == 0 {
		return "", fmt.Errorf("section %s: %w", id, errNoResults)
	}
	return caption(e.groups) + "\n\n" + doc.Markdown(doc.Table{Columns: t.Columns, Rows: t.Rows}), nil
}

// Table returns a table of the variants that were measured in real time, and one of those that were
// simulated, each after a caption that says so. Metrics are named by their column headings, such as
// "ops/s" or "p99". Each one by which variants were compared is followed by its change. If nothing was
// compared, the first is followed by its interval.
func (e excerpt) Table(metrics ...string) (string, error) {
	var paragraphs []string
	for _, isSimulated := range []bool{false, true} {
		groups := xslices.Filter(e.groups, func(g variantGroup) bool {
			return g.isSimulated() == isSimulated
		})
		if len(groups) == 0 {
			continue
		}
		table, err := tableOf(e.r, groups, metrics)
		if err != nil {
			return "", err
		}
		paragraphs = append(paragraphs, caption(groups), table)
	}
	if len(paragraphs) == 0 {
		return "", errNoResults
	}
	return strings.Join(paragraphs, "\n\n"), nil
}

// caption says whether some groups were measured or simulated, and what else they have in common.
func caption(groups []variantGroup) string {
	method := "**Measured**"
	if groups[0].isSimulated() {
		method = "**Simulated**"
	}
	if xslices.All(allRows(groups), func(row variantRow) bool { return row.Variant.HasFreeCPU() }) {
		method += ", without CPU time"
	}
	return phrase.Join(": ", method, doc.EscapeMarkdown(strings.Join(sharedConditions(groups), ", "))) + "."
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
		if title := group.title(groups); title != "" {
			t.AddRow(title)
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
	isCompared := slices.ContainsFunc(rows, func(row variantRow) bool { return row.isBaseline })
	columns := labelColumns(rows)
	add := func(heading string, alignRight bool, text func(*variantRow) string) {
		columns = append(columns, column{
			Column: doc.Column{Heading: heading, Numeric: alignRight},
			text:   text,
		})
	}
	for i, metric := range metrics {
		if metric == tables.LimitHeading {
			add(metric, false, func(row *variantRow) string { return tables.LimitCell(&row.VariantSummary).Text })
			continue
		}
		c, err := metricNamed(metric)
		if err != nil {
			return nil, err
		}
		add(c.Name, true, func(row *variantRow) string { return row.cell(c).PlainText() })
		if i == 0 && !isCompared {
			add(intervalHeadingOf(rows, c.Key), true, func(row *variantRow) string {
				return cmp.Or(row.cell(c).Range, doc.Missing)
			})
		}
		// A percentile with too few samples has no column, so its change would seem to be that of another.
		hasChange := func(row variantRow) bool { return row.comparisonBy(c.Key) != nil && row.cell(c).Text != "" }
		if slices.ContainsFunc(rows, hasChange) {
			add("vs baseline", true, func(row *variantRow) string { return changeCell(r, row, c.Key) })
		}
		if i == 0 && rows[0].ceiling != nil {
			add("simulated "+c.Name, true, func(row *variantRow) string { return row.ceiling.cell(c).PlainText() })
		}
	}
	if lacksTrials(r) {
		add("valid trials", true, func(row *variantRow) string { return strconv.Itoa(row.Trials) })
	}
	return columns, nil
}

// labelColumns returns a column for each label that the rows have. If that would leave gaps, it returns a
// single column that lists the settings of each row.
func labelColumns(rows []variantRow) []column {
	var columns []column
	for i, l := range rows[0].labels {
		hasValue := slices.ContainsFunc(rows, func(row variantRow) bool { return row.labels[i].Value != "" })
		hasGap := slices.ContainsFunc(rows, func(row variantRow) bool { return row.labels[i].Value == "" })
		switch {
		case hasValue && hasGap:
			return []column{{Column: doc.Column{Heading: "variant"}, text: (*variantRow).name}}
		case hasValue:
			columns = append(columns, column{
				Column: doc.Column{Heading: l.Name},
				text:   func(row *variantRow) string { return row.labels[i].Value },
			})
		}
	}
	return columns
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
func (row *variantRow) cell(c *results.Metric) tables.Cell {
	if row.Failed {
		return tables.Cell{}
	}
	return tables.MetricCell(&row.VariantSummary, c.Key)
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
