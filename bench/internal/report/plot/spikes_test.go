package plot_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
)

func TestLatencyChartShowsTheNodesOfTheWorstTrial(t *testing.T) {
	run := reporttest.RunAt(500)
	assert.Empty(t, plot.TimeSeriesCharts(run, "v01")[1].Lanes)

	trials := run.TrialsOf("v01", results.TrialMeasured)
	trials[0].Activity = []results.NodeActivity{{Node: 1, Fsyncs: []results.Span{{DurationNs: 1e9}}}}
	worst := trials[1]
	worst.Series[3].MaxNs = 302e6
	worst.LeaderChanges = []results.LeaderChange{{From: 1, To: 2, Phase: results.PhaseWindow, OffsetS: 0.5}}
	worst.Activity = []results.NodeActivity{
		{GarbageCollections: []results.Span{{OffsetS: 0.1, DurationNs: 1e5}}},
		{Node: 1, Unobserved: []results.Span{{DurationNs: 1e9}}},
		{Node: 2, Fsyncs: []results.Span{{DurationNs: 30e6}, {OffsetS: 0.1, DurationNs: 300e6, Unfinished: true}}},
		{Node: 3, SnapshotsSent: []results.Span{{OffsetS: 0.2, DurationNs: 1e8}}},
	}
	c := plot.TimeSeriesCharts(run, "v01")[1]
	assert.Regexp(t, `^The slowest fsync took at least 300 ms, from 0.1 s on node 2\.$`, c.Takeaway)
	assert.Equal(t, []string{
		"p50", "max", "sending a snapshot", "slowest fsync (full height: 300 ms)", "garbage collection",
		"0.50 s: node 2 had replaced node 1 as the leader",
	}, reporttest.LegendTexts(c.Legend))
	assert.True(t, slices.ContainsFunc(chart.Points(c.Series), func(p chart.Point) bool { return p.Y.Center == 302e6 }),
		"the maximum is drawn")
	assert.Contains(t, c.Caption, "repetition 2")
	require.Len(t, c.Lanes, 3)
	assert.InDelta(t, 0.1, c.Lanes[1].Marks[0].Height, 1e-9)
	assert.Regexp(t, `(?s)>all nodes<.*>node 2<.*>node 3<.*<title>0.10 s: fsync, at least 300 ms<`, string(c.HTML()))
}

// In the second interval, 2% of the operations fail.
func TestTimeSeriesOmitsPercentilesThatFallOnFailures(t *testing.T) {
	trial := &results.Trial{LoadResult: results.LoadResult{Operations: 3000, WindowS: 3}}
	for i, failed := range []uint64{0, 20, 0} {
		trial.Series = append(trial.Series, results.Point{
			OffsetS: float64(i), Operations: 1000, Errors: failed, P50Ns: 1, P99Ns: 2, MaxNs: 3,
		})
	}
	series := plot.LatencyOverTime([]*results.Trial{trial}, chart.Linear(3)).Series
	require.Len(t, series, 3)
	p99, p50 := series[1], series[2]
	assert.Equal(t, "0:1 0.5:1 1.5:1 2.5:1 3:1", vertices(p50, 3))
	assert.Equal(t, "0:2 0.5:2 1:2 | 2:2 2.5:2 3:2", vertices(p99, 3))
}
