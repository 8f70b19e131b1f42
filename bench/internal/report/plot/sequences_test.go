package plot_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestSequenceDiagramShowsTheDecidingPair(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Axes: []string{"batching"}, Repetitions: 4, DurationS: 1})
	baseline := b.AddMeasured(1000, 1e6, "batching=greedy")
	baseline.Baseline = true
	b.AddMeasured(2000, 1e6, "batching=adaptive")
	b.AddMeasured(300, 1e6, "batching=none")
	for _, v := range b.Run.Variants {
		v.Config["clients"] = "64" // a single client would not exercise batching
	}
	b.AddTrials()
	for i := range b.Run.Trials {
		b.Run.Trials[i].Recording = "messages.json.gz"
		b.Run.Trials[i].Appends = results.Appends{Count: 10, Writes: 10}
	}
	r := reporttest.NewReport(b.Run)
	r.Dir = t.TempDir()
	file := filepath.Join(r.Dir, "messages.json.gz")
	rec := &recording.Recording{
		End: time.Second, Nodes: []uint64{1}, Requests: []recording.Request{{Class: "put", End: time.Millisecond}},
	}
	require.NoError(t, rundir.WriteFile(file, rec.Write))

	diagrams := plot.SequenceDiagrams(r)
	require.Len(t, diagrams, 1)
	require.Len(t, diagrams[0].Panels, 2, "%+v", r.Answer.Results)
	assert.Equal(t, "batching=greedy", diagrams[0].Panels[0].Title)
	assert.Equal(t, "batching=adaptive", diagrams[0].Panels[1].Title, "the winner, although another differs more")
	assert.NotContains(t, diagrams[0].Panels[0].Subtitle, "per append")
	assert.Contains(t, reporttest.RenderHTML(t, r), "A typical put")
	assert.NotContains(t, reporttest.RenderText(t, r), "A typical put")

	assert.Regexp(t, `(?s)id="messages".*id="latency"`, reporttest.RenderHTML(t, r))
	r.Findings.Chart = plot.PercentileChart(uniformReport(time.Millisecond))
	assert.Regexp(t, `(?s)id="latency".*id="messages"`, reporttest.RenderHTML(t, r), "the curve of a run comes first")

	r.RecordedTrial(baseline.ID).Appends.Writes = 125
	panels := plot.SequenceDiagrams(r)[0].Panels
	assert.Contains(t, panels[0].Subtitle, ", 12.5 writes per append")
	assert.Contains(t, panels[1].Subtitle, ", 1 write per append")

	delete(r.Summary.Variants[0].Variant.Params, "batching") // as in a run whose variants are generated
	r.Summary.Variants[0].Variant.Config["batching"] = "greedy"
	panels = plot.SequenceDiagrams(r)[0].Panels
	assert.Equal(t, "batching=greedy", panels[0].Title)
	assert.Equal(t, "batching=adaptive", panels[1].Title)

	assert.NotContains(t, reporttest.RenderHTML(t, r), "is damaged")
	require.NoError(t, os.Truncate(file, 100))
	assert.Contains(t, reporttest.RenderHTML(t, r), "A diagram is missing, because messages.json.gz is damaged: ")

	require.NoError(t, os.Remove(file))
	assert.NotContains(t, reporttest.RenderHTML(t, r), `id="messages"`)
}
