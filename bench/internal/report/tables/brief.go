package tables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// BriefSection has the main tables of the brief report, below the conditions.
func BriefSection(r *report.Report, maxVariants int) doc.Section {
	return doc.Section{ID: "tables", Detail: doc.Brief, Blocks: slices.Concat(
		doc.Paragraphs(r.Conditions().Lines()...),
		doc.Blocks(Brief(r, maxVariants)),
		[]doc.Block{joinTable(r, maxVariants)},
	)}
}

// Brief returns the tables of the study, or else tables of up to maxVariants variants.
func Brief(r *report.Report, maxVariants int) []doc.Table {
	if len(r.Findings.Tables) > 0 || len(r.Answer.Results) == 0 {
		return r.Findings.Tables
	}
	measured := r.Run.MeasuredVariants()
	total := len(measured)
	for _, v := range measured {
		if isLeftToCurves(r, v.ID) {
			total--
		}
	}

	var tables []doc.Table
	omitted := false
	byTable := resultsByTable(r)
	for _, all := range byTable {
		t, isComplete := variantsTable(r, all, total > maxVariants)
		if len(byTable) > 1 {
			t.Title = "Compared by " + columnOf(primaryMetricOf(r, all)).Quantity
		}
		tables = append(tables, t)
		omitted = omitted || !isComplete
	}
	if omitted {
		last := &tables[len(tables)-1]
		last.Notes = append(last.Notes, fmt.Sprintf(
			"Only baselines, the best variants and their rivals are shown; the HTML report has all %d.", len(measured)))
	}
	return tables
}

// maxConditionColumns is the number of conditions beyond which their columns would crowd out the
// metrics, so that they become subheadings.
const maxConditionColumns = 2

// variantsTable returns the variants of some results for the brief report. It omits those that
// curves show. If abridge is set, it shows only baselines, the variants to use and the deciding
// pairs, and isComplete says whether those were all.
func variantsTable(r *report.Report, all []answer.Result, abridge bool) (t doc.Table, isComplete bool) {
	list := newVariantList(r, all)
	// The number of keys merely follows from the value size.
	axes := xslices.Without(r.ConditionAxes(), param.Keys.Name)
	saysMoreThanColumns := func(result answer.Result) bool {
		inColumns := param.Select(result.Conditions, r.Run.Experiment.Axes...).Flags()
		heading := r.FormatConditions(result.Conditions)
		return heading != inColumns && heading != report.DefaultSettings
	}
	useSubheadings := len(axes) > maxConditionColumns || hasLongValues(r.Answer.Results, axes) ||
		list.hasLimits() && len(axes) > 0 || slices.ContainsFunc(all, saysMoreThanColumns)
	if !useSubheadings {
		t, isComplete = fillVariantsTable(r, all, axes, false, abridge)
		if t.FitsTerminal() || len(axes) == 0 {
			return t, isComplete
		}
	}
	return fillVariantsTable(r, all, nil, true, abridge)
}

// fillVariantsTable returns a [variantsTable] with all its columns. It has the conditions either in a column
// for each of axes, or in subheadings.
func fillVariantsTable(
	r *report.Report, all []answer.Result, axes []string, useSubheadings, abridge bool,
) (t doc.Table, isComplete bool) {
	list := measuredVariants(r, all, false)
	hasLimits := list.hasLimits()
	// See joinTable for these.
	columns := slices.DeleteFunc(list.Columns, func(c column) bool { return slices.Contains(joinMetrics, c.Key) })

	t = newVariantsTable(r, all, axes, columns)
	isComplete = true
	var keys []param.Key // of the rows that are not subheadings
	for _, group := range list.Groups {
		group.Rows = slices.DeleteFunc(group.Rows, func(row variantRow) bool { return isLeftToCurves(r, row.Variant.ID) })
		for i, row := range group.Rows {
			if useSubheadings && (i == 0 || group.Title == "") {
				t.AddRow(r.FormatConditions(row.Conditions))
			}
			if abridge && i > 0 && !row.IsGood && !row.IsPaired {
				isComplete = false
				continue
			}
			t.AddRow(row.plainCells(axes, columns)...)
			keys = append(keys, row.Key)
		}
	}
	if hasLimits { // make room for its text
		moveSettingToHeading(&t, len(axes), keys)
	}
	t.DropEmptyColumns()
	return t, isComplete
}

// newVariantsTable returns a [variantsTable] without rows. The first of columns is that of the primary metric.
func newVariantsTable(r *report.Report, all []answer.Result, axes []string, columns []column) doc.Table {
	headings := []string{columns[0].Name, rangeHeading(r, columns[0].Key)}
	for _, c := range columns[1:] {
		if c.Key == deltaKey && slices.ContainsFunc(all, hasIntervals) {
			c.Name = deltaHeading
		}
		headings = append(headings, c.Name)
	}
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns(axes...), doc.TextColumns("variant"), doc.NumberColumns(headings...),
	)}
	ranges := &t.Columns[len(axes)+2]
	ranges.Priority = doc.Useful
	if slices.ContainsFunc(all, hasIntervals) {
		ranges.Priority = doc.Redundant
	}
	for i, c := range columns[1:] {
		own := &t.Columns[len(axes)+3+i]
		own.Priority = priorityOf(r, c.Key)
		own.Numeric = c.Key != adviceKey && c.Key != limitKey
	}
	return t
}

// priorityOf returns the priority of a column other than that of the primary metric. The evidence for
// the advice is essential.
func priorityOf(r *report.Report, key string) doc.Priority {
	switch {
	case key == deltaKey, key == adviceKey, key == limitKey, key == results.MetricFailedOps,
		strings.HasSuffix(key, results.MetricP99), isWeighed(r, key):
		return doc.Essential
	case key == results.MetricP50, key == results.MetricLeaderCPU:
		return doc.Minor
	}
	return doc.Useful
}

func (l *variantList) hasLimits() bool { return l.Columns[len(l.Columns)-1].Key == limitKey }

func hasIntervals(result answer.Result) bool {
	showsInterval := func(c answer.Comparison) bool { return phrase.DeltaBounds(c.Ratio) != "" }
	return slices.ContainsFunc(result.Comparisons(), showsInterval)
}

// deltaHeading heads a column of changes that are followed by their intervals.
const deltaHeading = "vs baseline [" + phrase.CILabel + "]"

// plainCells returns the row's conditions, name and values. The first value and the change are
// followed by their ranges.
func (row *variantRow) plainCells(axes []string, columns []column) []string {
	var cells []string
	for _, axis := range axes {
		cells = append(cells, param.NewField(axis, row.Conditions[axis]).Cell())
	}
	cells = append(cells, row.Name)
	for i := range columns {
		var value Cell
		if key := columns[i].Key; key == limitKey || key == adviceKey {
			cells = append(cells, columns[i].cell(row.VariantSummary).Text)
			continue
		}
		if !row.Failed {
			value = columns[i].cell(row.VariantSummary)
		}
		if columns[i].Key == deltaKey {
			value.Text = phrase.Join(" ", value.Text, value.Range)
		}
		cells = append(cells, value.PlainText())
		if i == 0 {
			cells = append(cells, cmp.Or(value.Range, doc.Missing))
		}
	}
	return cells
}

// hasLongValues reports whether one of some conditions, such as events, is too wide for a column of
// its own.
func hasLongValues(all []answer.Result, axes []string) bool {
	return slices.ContainsFunc(all, func(result answer.Result) bool {
		return slices.ContainsFunc(axes, func(axis string) bool { return len(result.Conditions[axis]) > doc.TextWidth/4 })
	})
}

// rangeHeading labels the intervals that the measured variants have for a metric.
func rangeHeading(r *report.Report, metric string) string {
	var estimates []stats.Estimate
	for _, variant := range r.Run.MeasuredVariants() {
		estimates = append(estimates, r.Variant(variant.ID).Metrics[metric])
	}
	return phrase.IntervalHeading(estimates)
}

// moveSettingToHeading shortens the column that has the keys of a table's rows, if all are values of the same
// setting, such as chunking=none: the setting becomes the heading, and the cells keep the values.
func moveSettingToHeading(t *doc.Table, column int, keys []param.Key) {
	name := param.OnlySetting(keys)
	if name == "" {
		return
	}
	t.Columns[column].Heading = name
	for i, row := range slices.DeleteFunc(slices.Clone(t.Rows), doc.IsSubheading) {
		row[column] = keys[i].Values()
	}
}
