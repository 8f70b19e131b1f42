package plain_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/texttest"
)

// newLoad returns a plain load of one trial of 5 s, which has no stages.
func newLoad() (*results.Run, *results.Trial) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name: "load", Metric: results.MetricAuto, Repetitions: 1, DurationS: 5,
	})
	v := b.AddMeasured(1000, 4e5)
	b.Run.Trials = []results.Trial{b.NewTrial(*v, 1)}
	trial := &b.Run.Trials[0]
	trial.WindowS = 5
	trial.Stages = nil
	return runtest.Plan(b.Run, design.Question{Kind: results.RunLoad}), trial
}

// digest returns what the terminal shows of a run, with single spaces between all words.
func digest(t *testing.T, run *results.Run) string {
	t.Helper()
	r := &report.Report{Run: run}
	all.Analyze(r)
	var out strings.Builder
	require.NoError(t, page.Digest(r).WriteText(&out))
	texttest.CheckNarrow(t, page.Digest(r))
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestLeadsWithTheUsageThatWasAskedFor(t *testing.T) {
	run, trial := newLoad()
	trial.Processes = map[string]results.Process{"node1": {RSSBytes: 90 << 20}}
	assert.NotContains(t, digest(t, run), "90 MiB")

	run.Experiment.Metric = results.MetricPeakMemory
	assert.Contains(t, digest(t, run), "Memory 90 MiB Throughput")
	r := &report.Report{Run: run}
	all.Analyze(r)
	assert.Equal(t, "Memory: 90 MiB.", r.Findings.Results[0].Text)
	assert.Equal(t, "90 MiB", r.Findings.Stats[0].Value)
}

func TestStageTable(t *testing.T) {
	run, trial := newLoad()
	writes := &results.Breakdown{
		Count:    2000,
		Stages:   []string{"disk", "replication", "commit"},
		Mean:     []float64{2e6, 3e6, 0},
		Slowest:  []float64{200e6, 4e6, 0},
		Service:  results.ClientTime{Count: 2000, MeanNs: 6e6, SlowestNs: 206e6},
		Response: results.ClientTime{Count: 2000, MeanNs: 6.5e6, SlowestNs: 250e6},
	}
	trial.Stages = &results.Stages{Leader: 1, Writes: writes}
	const (
		heading = "Where a write's time goes all writes slowest 1% "
		inRaft  = "replication 3.00 ms 4.00 ms disk 2.00 ms 200.00 ms "
	)
	assert.Contains(t, digest(t, run), heading+"waiting to be sent 0.50 ms 44.00 ms "+inRaft+
		"client and RPC 1.00 ms 2.00 ms total 6.50 ms 250.00 ms")

	// The clients do not time the parts of a read-modify-write.
	writes.Service = results.ClientTime{}
	writes.Response = results.ClientTime{}
	assert.Contains(t, digest(t, run), heading+inRaft+"total in Raft 5.00 ms 204.00 ms")
}

func TestMissingStagesAreBlamedOnlyOnALeaderChange(t *testing.T) {
	const line = "Stages unknown, because the leader changed"
	run, trial := newLoad()
	trial.Stages = &results.Stages{InvalidReason: "node 1 restarted during the window"}
	assert.NotContains(t, digest(t, run), line)

	trial.LeaderChanges = []results.LeaderChange{{From: 1, To: 2, Phase: results.PhaseWindow, OffsetS: 0.5}}
	assert.Contains(t, digest(t, run), line)

	trial.Stages = &results.Stages{Leader: 2}
	assert.NotContains(t, digest(t, run), line, "the change did not invalidate the stages")

	trial.Stages = nil
	assert.NotContains(t, digest(t, run), line, "the store reports no stages")
}

func TestRunThatEndedEarly(t *testing.T) {
	for _, tt := range []struct {
		name        string
		repetitions int
		windowS     float64
		fails       bool
		want        string
	}{
		{name: "interrupted in the window", repetitions: 1, windowS: 3, want: "cover 3 s of the planned 5 s."},
		{name: "interrupted after it", repetitions: 1, windowS: 5, want: "in full, but the run did not finish."},
		{name: "failed after it", repetitions: 1, windowS: 5, fails: true},
		{name: "failed after a rounded one", repetitions: 1, windowS: 4.9999, fails: true},
		{name: "failed halfway", repetitions: 2, windowS: 5, fails: true, want: "cover 5 s of the planned 10 s."},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run, trial := newLoad()
			run.Complete = false
			run.Experiment.Repetitions = tt.repetitions
			trial.WindowS = tt.windowS
			if tt.fails {
				trial.Downgrade(results.OutcomeFailed, "node 3 does not catch up")
			}
			out := digest(t, run)
			assert.Equal(t, tt.fails, strings.Contains(out, "does not catch up"), out)
			assert.Equal(t, tt.want != "", strings.Contains(out, "INCOMPLETE"), out)
			assert.Contains(t, out, tt.want)
		})
	}
}

func TestResources(t *testing.T) {
	run, trial := newLoad()
	trial.Counters = map[string]uint64{"batch_count_reached": 0, "log_retention_reached": 3}
	assert.NotRegexp(t, "Utilization|Limits hit", digest(t, run))

	trial.Utilization = results.Utilizations{
		{Resource: results.Resource{Kind: results.ResourceCPU}, Busy: 0.97},
		{Resource: results.Resource{Kind: results.ResourceLink, Node: 1, Peer: 2}, Busy: 0.09},
		{Resource: results.Resource{Kind: results.ResourceDiskBandwidth, Node: 3}, Busy: 0.41},
	}
	trial.Counters["inflight_messages_reached"] = 286
	trial.Counters["client_window_reached"] = 1
	trial.BusiestWAL = results.WALUsage{Writes: 960, Fsyncs: 30}
	assert.Contains(t, digest(t, run), "Utilization CPU 97%, link 1→2 9%, disk bandwidth of node 3 41% "+
		"WAL 32 writes per fsync Limits hit client window (once), inflight-messages (286 times)")
}

func TestDowntimeNamesTheFailureDetectorThatShortensIt(t *testing.T) {
	for events, isNamed := range map[string]bool{
		"kill leader at 1s": true, "kill 1 at 1s": true, "kill follower at 1s": false, "pause leader at 1s for 2s": false,
	} {
		run, trial := newLoad()
		run.Variants[0].Config["events"] = events
		run.Variants[0].Config["failure-detector"] = "connection"
		trial.DowntimeNs = 6e6
		out := digest(t, run)
		assert.Contains(t, out, "Downtime 6 ms")
		assert.Equal(t, isNamed, strings.Contains(out, "Downtime 6 ms with failure-detector=connection;"), events)
	}
}

func TestOrdinaryWaitIsNotCalledDowntime(t *testing.T) {
	run, trial := newLoad()
	run.Variants[0].Config["events"] = "kill follower at 1s"
	trial.DowntimeResult = results.DowntimeResult{DowntimeNs: 9e6, NoDowntime: true}
	assert.Contains(t, digest(t, run), "Downtime none (the longest wait was 9 ms)")
}

func TestDowntimeAndCatchUpAreTheFirstCards(t *testing.T) {
	run, trial := newLoad()
	trial.DowntimeNs = 2e9
	trial.CatchUpS = 1.5
	cards := func() []string {
		r := &report.Report{Run: run}
		all.Analyze(r)
		s := r.Findings.Stats
		return []string{s[0].Name + ": " + s[0].Value, s[1].Name + ": " + s[1].Value}
	}
	assert.Equal(t, []string{"Downtime: 2 s", "Catch-up time: 1.5 s"}, cards())
	trial.NoDowntime = true
	assert.Equal(t, []string{"Downtime: none", "Catch-up time: 1.5 s"}, cards())
}

func TestLatencyAtTheLimitOfASimulatedCPUIsABound(t *testing.T) {
	run, trial := newLoad()
	trial.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU}, Busy: 0.98}}
	assert.NotContains(t, digest(t, run), "at least", "the throughput of a closed loop is the bound")
	run.Variants[0].Config["rate"] = "1000"
	assert.Contains(t, digest(t, run), "Latency p50 at least ")
}

func TestCatchUpSaysIfTheNodeWasNotBehind(t *testing.T) {
	run, trial := newLoad()
	assert.NotContains(t, digest(t, run), "Catch-up")

	trial.CatchUpSource = results.NotBehind
	assert.Contains(t, digest(t, run), "Catch-up none: the node was not behind")

	trial.CatchUpS = 1.5
	trial.CatchUpSource = ""
	assert.Contains(t, digest(t, run), "Catch-up 1.5 s")
}
