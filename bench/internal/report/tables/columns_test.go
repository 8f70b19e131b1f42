package tables_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// A sum over all nodes would contradict the writes per fsync in the table of resources.
func TestFsyncsPerOperationHaveNoColumn(t *testing.T) {
	r := reporttest.ReportOfVariants("batching", "batching=a", "batching=b")
	r.Summary.Variants[0].Metrics[results.MetricFsyncs] = stats.Estimate{Center: 0.2, N: 4}
	assert.NotContains(t, tables.Variants(r)[0].Headings(), "fsyncs/op")
}

func TestLoadsThatAreNotComparedShareOneGroup(t *testing.T) {
	r := reporttest.ReportOfVariants("clients link-delay disk-delay",
		"clients=1 link-delay=0s disk-delay=0s", "clients=2 link-delay=1ms disk-delay=1ms")
	r.Run.Variants[0].Baseline = false
	reporttest.Replan(r)
	assert.Equal(t, "2 clients, link-delay=1ms, disk-delay=1ms", tables.Brief(r, 10)[0].Rows[1][0])
}

// A change follows the column of its metric.
func TestClosedAndOpenLoopsGetATableEach(t *testing.T) {
	r := reporttest.NewReport(runtest.BothLoops())
	brief := tables.Brief(r, 10)
	references := tables.References(r)
	require.Len(t, brief, 2)
	require.Len(t, references, 2)
	for i, want := range []struct{ metric, control string }{
		{metric: "ops/s", control: "v03"},
		{metric: "p99", control: "v06"},
	} {
		assert.Equal(t, want.metric, brief[i].Columns[1].Heading)
		assert.Len(t, cellsOf(t, brief[i], "batching"), 2)

		controls := references[i].(doc.Table)
		assert.Equal(t, want.metric, controls.Columns[1].Heading)
		assert.Equal(t, want.control, controls.Extras[0].ID)
	}

	assert.Equal(t, "Compared by p99 latency", brief[1].Title)

	r.Findings.Tables[0].Rows[1].Priority = doc.Useful
	abridged := tables.Brief(r, 3)
	assert.Len(t, cellsOf(t, abridged[0], "batching"), 1, "the limit is for all tables together")
	assert.Len(t, abridged[0].Notes, 1)
}

// The load of one operation type would have no value in a column of put-p99.
func TestMixedAndPlainOpenLoopsGetATableEach(t *testing.T) {
	r := reporttest.NewReport(runtest.BothLoops())
	r.Answer.Results[0].Metric = "put-" + results.MetricP99
	r.Findings = findings.OfComparison(r)
	brief := tables.Brief(r, 10)
	require.Len(t, brief, 2)
	assert.Equal(t, "Compared by put p99 latency", brief[0].Title)
	assert.Equal(t, "Compared by p99 latency", brief[1].Title)
}

func TestAbridgedTableKeepsTiedVariants(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"a=w": {100, 100, 100, 100},
		"a=x": {130, 130, 130, 130},
		"a=y": {200, 200, 200, 200},
		"a=z": {201, 201, 201, 201},
	})
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"topology": "simulated"}
	}
	var names []string
	for _, row := range tables.Brief(reporttest.NewReport(run), 3)[0].Rows {
		names = append(names, row[0])
	}
	assert.Equal(t, []string{"w", "y", "z"}, names)
}
