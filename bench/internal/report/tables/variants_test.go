package tables_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// cellsOf returns the cells below a heading, without the subheadings.
func cellsOf(t *testing.T, table doc.Table, heading string) []string {
	t.Helper()
	column := slices.Index(table.Headings(), heading)
	require.GreaterOrEqual(t, column, 0, "%q is not among %q", heading, table.Headings())
	var cells []string
	for _, row := range table.Rows {
		if !doc.IsSubheading(row) {
			cells = append(cells, row[column])
		}
	}
	return cells
}

func TestHeadingListsTheSettings(t *testing.T) {
	table := tables.Variants(reporttest.ReportOfVariants("a b", "a=1 b=x", "a=2 b=x", "a=2"))[0]
	assert.Equal(t, []string{"1, x", "2, x", "2"}, cellsOf(t, table, "a, b"))

	table = tables.Variants(reporttest.ReportOfVariants("a b", "a=1", "b=2"))[0]
	assert.Equal(t, []string{"a=1", "b=2"}, cellsOf(t, table, "variant"), "2 would look like a value of a")

	table = tables.Variants(reporttest.ReportOfVariants("a b c d", "a=1 b=1 c=1 d=1", "a=2 b=2 c=2 d=2"))[0]
	assert.Equal(t, []string{"a=1 b=1 c=1 d=1", "a=2 b=2 c=2 d=2"}, cellsOf(t, table, "variant"), "too many")
}

func TestValuesOfACurveAreInTheirOwnOrder(t *testing.T) {
	table := tables.Variants(reporttest.ReportOfVariants("chunk-size", "chunk-size=1MiB", "chunk-size=4KiB",
		"chunk-size=64KiB"))[0]
	assert.Equal(t, []string{"4KiB", "64KiB", "1MiB"}, cellsOf(t, table, "chunk-size"))
	assert.Equal(t, "baseline", cellsOf(t, table, "change")[2])
}

// Only a variant without the interval of a change needs that of its own value.
func TestRangesAppearWhereAChangeHasNoInterval(t *testing.T) {
	assert.Contains(t, tables.Variants(reporttest.ThroughputReport())[0].Headings(), "min–max")
	headings := tables.Variants(reporttest.SettingsReport())[0].Headings()
	assert.Equal(t, slices.Index(headings, "change")+1, slices.Index(headings, phrase.CILabel))
	assert.NotContains(t, headings, "min–max")
}

func TestLabelsAndColumnsOfTheExperiment(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=x": runtest.Quiet, "a=y": runtest.Quiet})
	run.Variants[1].Labels = map[string]string{"a": "<my> words"}
	run.Experiment.Columns = []string{results.MetricBytesPerSecond, "a metric of a later release"}
	runtest.EditTrials(run, "", func(t *results.Trial) { t.BytesPerS = 5e6 })
	r := reporttest.NewReport(run)
	table := tables.Variants(r)[0]
	assert.Equal(t, []string{"x", "y (<my> words)"}, cellsOf(t, table, "a"))
	assert.Equal(t, []string{"5", "5"}, cellsOf(t, table, "MB/s"))
	assert.NotContains(t, reporttest.RenderHTML(t, r), "<my>")
}

// The page has the table of the terminal, and each of its rows expands.
func TestPageHasTheSameTable(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	onPage, isTable := tables.Expandable(r)[0].(doc.Table)
	require.True(t, isTable)
	assert.Equal(t, tables.Brief(r, 30)[0].Rows, onPage.Rows)
	for i, row := range onPage.Rows {
		assert.Equal(t, doc.IsSubheading(row), onPage.Extras[i].Details == nil, row)
	}
	assert.Len(t, tables.References(r), 1)
}
