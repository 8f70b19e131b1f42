package report

import (
	"bytes"
	"html"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/design"
	"raftlab/bench/internal/eventscript"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/texttest"
)

// referenceRun is a real run that is part of the repository.
const referenceRun = "../../../profiles/reference"

// Analyze and Load are those of package all, which imports this package. Only an external test file can
// import it in turn, so studies_test.go sets them.
var (
	Analyze func(*Report)
	Load    func(dir string) (*Report, error)
)

func newReport(run *results.Run) *Report {
	r := &Report{Run: runtest.Planned(run)}
	Analyze(r)
	return r
}

// replan gives the run of a report a new design, after a test has changed its variants or its question, and
// analyzes it again.
func replan(r *Report) {
	runtest.Plan(r.Run, design.Question{})
	Analyze(r)
}

func render(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, write(&b))
	return b.String()
}

func renderText(t *testing.T, reports ...*Report) string {
	t.Helper()
	texttest.CheckNarrow(t, Digest(reports...))
	return render(t, Digest(reports...).WriteText)
}

func renderHTML(t *testing.T, r *Report) string {
	t.Helper()
	return render(t, Page(r).WriteHTML)
}

func renderJSON(t *testing.T, r *Report) string {
	t.Helper()
	return render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{r}) })
}

// unwrap replaces all whitespace with single spaces, which undoes line wrapping and alignment.
func unwrap(text string) string { return strings.Join(strings.Fields(text), " ") }

// renderBoth returns the unwrapped text and the unescaped page, by the name of the format.
func renderBoth(t *testing.T, r *Report) map[string]string {
	t.Helper()
	return map[string]string{"text": unwrap(renderText(t, r)), "HTML": html.UnescapeString(renderHTML(t, r))}
}

// addStages divides a variant's latency among the stages of a write.
func addStages(metrics map[string]stats.Estimate) {
	typical := metrics[results.MetricP50].Center
	slow := metrics[results.MetricP99].Center
	for stage, fraction := range map[analysis.Stage]float64{
		analysis.StageQueue:       0.1,
		analysis.StageReplication: 0.6,
		analysis.StageApply:       0.05,
		analysis.StageRespond:     0.01,
		analysis.StageWriteClient: 0.24,
	} {
		metrics[stage.Key(analysis.AllRequests)] = stats.Estimate{Center: fraction * typical, N: 4}
		metrics[stage.Key(analysis.SlowestRequests)] = stats.Estimate{Center: fraction * slow, N: 4}
	}
}

// leaderKillReport compares a run without events with one that kills the leader in each trial.
func leaderKillReport() *Report {
	b := runtest.NewBuilder(3, results.ExperimentInfo{
		Name:        "leader-kill",
		Question:    "How long is the downtime when the leader fails?",
		Axes:        []string{"events"},
		Metric:      results.MetricDowntime,
		Repetitions: 4,
		DurationS:   2,
	})
	b.AddMeasured(500, 4e5, "events=none")
	b.AddMeasured(490, 5e5, "events=kill leader at 500ms")
	b.AddTrials()
	for _, t := range b.Run.TrialsOf("v01", results.TrialMeasured) {
		t.DowntimeNs = 5e6
	}
	for _, t := range b.Run.TrialsOf("v02", results.TrialMeasured) {
		t.DowntimeNs = int64(t.Repetition) * 100e6
		t.DowntimeStartS = 0.5
		t.Errors = uint64(t.Repetition)
		for i := range t.Series { // there were no responses
			t.Series[i].P50Ns = 0
			t.Series[i].MaxNs = 0
		}
		t.Events = []results.Event{
			{OffsetS: 0.51, Description: "node 2, the leader, was killed", Action: eventscript.ActionKill, Node: 2},
		}
	}
	return newReport(b.Run)
}

func topologyReport() *Report { return newReport(runtest.Topologies()) }

func chunkSizeReport() *Report {
	r := newReport(runtest.Chunking())
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; !v.Failed {
			addStages(v.Metrics)
		}
	}
	return r
}

func storesReport() *Report { return newReport(runtest.Stores()) }

func failoverReport() *Report { return newReport(runtest.Failover()) }

func throughputReport() *Report { return newReport(runtest.Quick()) }

func settingsReport() *Report { return newReport(runtest.Settings()) }

func curveReport(others ...string) *Report { return newReport(runtest.ChunkSizes(others...)) }
