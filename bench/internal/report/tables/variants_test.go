package tables_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// A comparison of settings gets a dot plot, with the best variant first and one axis per group.
func TestDotPlot(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	groups := tables.MeasuredVariants(r, r.Answer.Results, true).Groups
	require.Len(t, groups, 2)
	assert.Equal(t, "link-delay=0s link-bandwidth=0 (unlimited)", groups[0].Title)
	assert.Len(t, tables.References(r), 1)

	for _, group := range groups {
		require.NotNil(t, group.Plot)
		previous := math.Inf(1)
		for i, row := range group.Rows {
			if row.Failed {
				assert.Zero(t, row.Plotted, "a failed variant has no dot")
				assert.Len(t, group.Rows, i+1, "a failed variant comes last")
				continue
			}
			value := row.Metrics[results.MetricThroughput].Center
			assert.LessOrEqual(t, value, previous, "%s is better than the previous row", row.Name)
			assert.InDelta(t, value, row.Plotted.Center, 0, row.Name)
			previous = value
		}
	}
}

func TestRangeHeading(t *testing.T) {
	require.Equal(t, "min–max", tables.RangeHeading(reporttest.ThroughputReport(), results.MetricThroughput),
		"four repetitions")
	require.Equal(t, phrase.CILabel, tables.RangeHeading(reporttest.SettingsReport(), results.MetricThroughput),
		"eight repetitions")
}

func TestTablesNameAVariantByItsFlags(t *testing.T) {
	run := runtest.Settings()
	run.Variants[1].Params["codec"] = "proto"
	r := reporttest.NewReport(run)
	for i := range r.Summary.Variants {
		r.Summary.Variants[i].Utilization = results.Utilizations{
			{Resource: results.Resource{Kind: results.ResourceCPU}, Busy: 0.5},
		}
	}
	html := reporttest.RenderHTML(t, r)
	assert.Contains(t, html, `<summary>batching=none codec=proto`, "the table of variants")
	assert.Contains(t, html, `<th scope="row">batching=none codec=proto</th>`, "the table of resources")
}
