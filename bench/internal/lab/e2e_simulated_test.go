package lab_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/internal/process"
	"raftlab/internal/testutil"
)

// trialsInProgress returns the number of trials that have begun and have not been recorded yet.
func trialsInProgress(t *testing.T, dir string) int {
	dirs, err := filepath.Glob(filepath.Join(dir, "raftlab-data-*"))
	require.NoError(t, err)
	return len(dirs)
}

func TestSimulatedTrialsMatchArithmetic(t *testing.T) {
	defer process.SetGOMAXPROCS(2)()
	var dir string
	var maxInProgress int
	run := execute(t, `
name: x
fixed: {topology: simulated, cores: 0, clients: 4, keys: 8, compression@1: zstd}
vary: {link-delay: [10ms, 20ms]}
measure: {warmup: 100ms, duration: 1s, repetitions: 1}`, func(o *options) {
		dir = o.Dir.Path
		o.Verify = true
		o.run.Environment.MemoryBytes = 0
		o.show = func(*study.Progress) {
			maxInProgress = max(maxInProgress, trialsInProgress(t, dir))
		}
	})
	assert.Equal(t, 2, maxInProgress)
	assert.Zero(t, trialsInProgress(t, dir))
	assert.Zero(t, run.BackgroundCPU)

	require.Len(t, run.Trials, 2)
	for _, trial := range run.Trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		assert.InEpsilon(t, map[string]float64{"v01": 200, "v02": 100}[trial.Variant], trial.OpsPerS, 0.05)
		assert.WithinRange(t, trial.Started, run.Started, run.Ended)
		assert.Empty(t, trial.Processes)
		assert.Empty(t, trial.Warnings)
		assert.Len(t, trial.Activity, 3, "the process has no garbage collections")
		assert.NotNil(t, trial.Stages)
		assert.Equal(t, 8, trial.VerifiedKeys)
		assert.Equal(t, 8, trial.Histories.Keys)

		hlog, err := os.ReadFile(filepath.Join(dir, trial.Hlog))
		require.NoError(t, err)
		assert.NotContains(t, string(hlog), "2000-01-01")
	}
}

// The downtime is what is left of the followers' promises. Each lasts 1 s, and is renewed after 432 ms.
func TestRepetitionsKillTheLeaderInDifferentPhasesOfItsLease(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, `
name: x
fixed: {topology: simulated, cores: 0, op: mixed, rate: 100, arrivals: even, keys: 4, link-delay: 1ms,
  tick: 20ms, election-ticks: 50, read: lease, events: kill leader at 1s}
measure: {warmup: 300ms, duration: 2500ms, repetitions: 4}`, nil)
	var downtimes []float64
	for _, trial := range run.Trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		assert.InDelta(t, 1, trial.Events[0].OffsetS, 0.01)
		downtimes = append(downtimes, time.Duration(trial.DowntimeNs).Seconds())
	}
	slices.Sort(downtimes)
	require.Len(t, downtimes, 4)
	assert.Less(t, downtimes[3], 1.1)
	assert.Greater(t, downtimes[3]-downtimes[0], 0.2)
	assert.InDelta(t, 0.8, (downtimes[1]+downtimes[2])/2, 0.15, "the median of %v", downtimes)
}

// The figures depend on the machine, so this only checks that they exist and that the clock never stops.
func TestSimulatedNodesAreChargedWithTLSAndAWAL(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores@3: 0, tls: on, storage: wal, link-delay: 5ms, clients: 2, keys: 4}
measure: {warmup: 100ms, duration: 500ms, repetitions: 1}`, nil)
	require.NoError(t, err)
	require.NotEmpty(t, run.Trials)
	trial := &run.Trials[0]
	assert.Positive(t, trial.Processes["node1"].CPUS)
	assert.Positive(t, trial.HostSpeed)
	assert.NotContains(t, trial.Processes, "node3")
	assert.Len(t, trial.Utilization.Of(results.ResourceNodeCPU), 1)
}

func TestThinkTimeAndAppendSizeMatchArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, clients: 8, keys: 8}
include:
  - {link-delay: 5ms, think-time: 10ms, calls: [unary, batched]}
  - {storage: wal, disk-delay: 10ms, disk-delay-p99: 0, packing: entry, inflight-messages: 1, append-size: 1220}
measure: {warmup: 100ms, duration: 2s, repetitions: 1}`, func(*options) {})
	require.NoError(t, err)
	require.Len(t, run.Trials, 3)
	for _, trial := range run.Trials {
		// That is 8 clients / (10 ms + 10 ms), or 4 entries / 10 ms.
		assert.InEpsilon(t, 400, trial.OpsPerS, 0.05, trial.Variant)
		if !run.Variant(trial.Variant).Thinks() {
			entries, _ := results.MetricByKey(results.MetricEntriesPerAppend).Value(&trial)
			assert.InDelta(t, 4, entries, 0.1)
		}
	}
}

func TestClientDelaysMatchArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	// The clients are next to node 3, and the leader has a quorum in its own region.
	const reads = "link-delay@3: 15ms, client-delay@1+2: 15ms, op: get, read: "
	// The clients are next to the first leader, which has only one possible successor.
	const puts = "nodes: 2, link-delay: 25ms, client-delay@2: 45ms"
	for settings, wantMillis := range map[string]float64{
		puts: 2 * 25,
		puts + ", events: transfer-leadership at 100ms": 2*45 + 2*25,

		reads + "linearizable": 30,
		reads + "follower":     30,
		reads + "stale":        0,
	} {
		run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, keys: 8, rate: 20, arrivals: even, `+settings+`}
measure: {warmup: 1s, duration: 3s, repetitions: 1}`, func(*options) {})
		require.NoError(t, err, settings)
		require.Len(t, run.Trials, 1, settings)
		p50, ok := results.MetricByKey(results.MetricP50).Value(&run.Trials[0])
		require.True(t, ok, settings)
		t.Logf("%s: p50 is %v", settings, time.Duration(p50))
		assert.InDelta(t, wantMillis, p50/1e6, 1, settings)
	}
}

func TestWritesPerFsyncMatchArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, storage: wal, keys: 8, clients: 4, link-delay: 2ms,
  batching: linger, linger: 100ms, batch-count: 4}
include: [{nodes: 3}, {nodes: 5, op: mixed}]
measure: {warmup: 100ms, duration: 1s, repetitions: 1}`, func(*options) {})
	require.NoError(t, err)
	require.Len(t, run.Trials, 2)
	for _, trial := range run.Trials {
		// Each batch waits for a write of every client, and each node syncs it once.
		writes, _ := results.MetricByKey(results.MetricWritesPerFsync).Value(&trial)
		assert.InEpsilon(t, 4, writes, 0.05, trial.Variant)
	}
}

// The leader syncs each write, whereas its followers sync several at once.
func TestWritesPerFsyncPredictTheThroughput(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, storage: wal, keys: 8, clients: 16, link-delay: 25ms, disk-delay: 10ms,
  raft-loop: serial, batching: none, inflight-messages: 1}
measure: {warmup: 500ms, duration: 1s, repetitions: 1}`, func(*options) {})
	require.NoError(t, err)
	writes, _ := results.MetricByKey(results.MetricWritesPerFsync).Value(&run.Trials[0])
	assert.InEpsilon(t, run.Trials[0].OpsPerS, writes/0.010, 0.15)
}

func TestRealTrialHasNoSimulationBesideIt(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {rate: 100, clients: 2, cores: 0}
vary: {topology: [in-process, simulated]}
measure: {warmup: 0s, duration: 100ms, repetitions: 2}`, func(o *options) {
		o.show = func(p *study.Progress) {
			if !p.Job.Variant.IsSimulated() {
				assert.LessOrEqual(t, trialsInProgress(t, o.Dir.Path), 1)
			}
		}
	})
	require.NoError(t, err)
	assert.True(t, run.Complete)
}

func TestSimulatedGateHasEqualLengths(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, clients: 1}
vary: {link-delay: [10ms, 20ms]}
baseline: {link-delay: 10ms}
measure: {warmup: 100ms, duration: 50ms, repetitions: 1}`, func(o *options) {
		o.experiment.Measure.DurationRange = experiment.AnyLength()
		o.experiment.Kind = results.RunGate
		gate, err := experiment.Expand(o.experiment)
		require.NoError(t, err)
		*o.matrix = *gate
		o.run.Design = gate.Design
		o.run.Experiment.MaxRegression = 0.1
	})
	require.NoError(t, err)
	require.Len(t, run.Trials, 2)
	assert.Positive(t, run.Trials[0].AdaptedWindowS)
	assert.Equal(t, run.Trials[0].WindowS, run.Trials[1].WindowS)
}

func TestInterruptEndsAllSimulations(t *testing.T) {
	testutil.SkipIfShort(t)
	for isPlain, wantTrials := range map[bool]int{false: 0, true: 1} {
		t.Run(fmt.Sprint("plain=", isPlain), func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var dir string
			run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, clients: 1, link-delay: 5ms}
measure: {warmup: 0s, duration: 1h, interval: 100ms, repetitions: 2}`, func(o *options) {
				dir = o.Dir.Path
				o.ctx = ctx
				if isPlain {
					o.run.Design.Kind = results.RunLoad
				}
				o.show = func(p *study.Progress) {
					if p.Interval.Offset >= 100*time.Millisecond {
						cancel()
					}
				}
			})
			require.ErrorIs(t, err, context.Canceled)
			assert.Len(t, run.Trials, wantTrials)
			assert.Zero(t, trialsInProgress(t, dir))
		})
	}
}

func TestSimulatedVariantsShareTheRequestsOfARepetition(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, rate: 200, clients: 16, op: mixed, keys: 16}
vary: {link-delay: [1ms, 10ms]}
measure: {warmup: 0s, duration: 300ms, repetitions: 2}`, nil)
	require.NoError(t, err)
	var putsAndGets [][2]uint64
	for _, trial := range run.Trials {
		putsAndGets = append(putsAndGets, [2]uint64{trial.Histograms["put"].Count(), trial.Histograms["get"].Count()})
	}
	require.Len(t, putsAndGets, 4)
	assert.Equal(t, putsAndGets[0], putsAndGets[1])
	assert.Equal(t, putsAndGets[2], putsAndGets[3])
	assert.NotEqual(t, putsAndGets[0], putsAndGets[2])
}

func TestRunEndsWithTheStacksOfABrokenSimulation(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipWithoutProc(t)
	var path string
	_, _, err := tryExecute(t, `
fixed: {topology: simulated, rate: 100}
measure: {duration: 1h, repetitions: 1}`, func(o *options) {
		path = filepath.Join(o.Dir.Path, "logs", "v01-r1.log")
		quit := sync.OnceFunc(func() {
			processes, err := procfs.AllProcs()
			assert.NoError(t, err)
			for _, p := range processes {
				if stat, err := p.Stat(); err == nil && stat.PPID == os.Getpid() {
					assert.NoError(t, syscall.Kill(p.PID, syscall.SIGQUIT))
				}
			}
		})
		o.show = func(p *study.Progress) {
			if p.Interval.Operations > 0 { // the first reports can precede the load
				quit()
			}
		}
	})
	require.ErrorContains(t, err, "(SIGQUIT: quit); see "+path)
	stacks, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Contains(t, string(stacks), "measureWhole")
}

// The leader abandons each transfer, so the node installs no snapshot under load. At the lower rate,
// the trial does not wait for the last one either.
func TestNodeThatIsSlowerThanTheWritesDoesNotCatchUp(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, rate := range []string{"50kB/s", "1KiB/s"} {
		run, _, err := tryExecute(t, fmt.Sprintf(`
fixed: {topology: simulated, cores: 0, nodes: 1, rate: 50, clients: 4, keys: 40, value-size: 4KiB, log-retention: 8KiB,
  chunk-size: 8KiB, snapshot-rate: %s, events: join at 1ms}
measure: {warmup: 0s, duration: 3s, repetitions: 1}`, rate), nil)
		require.ErrorContains(t, err, "snapshots in a row", rate)
		assert.Equal(t, &results.Limit{Kind: results.LimitNoCatchUp}, run.LimitOf("v01"), rate)
	}
}

func TestOpenLoopKeepsItsRateOverALongLink(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, `
name: x
fixed: {topology: simulated, cores: 0, rate: 1000, link-delay: 100ms}
measure: {warmup: 300ms, duration: 500ms, repetitions: 1}`, func(o *options) {
		o.experiment.Measure.WarmupRange = experiment.AnyLength() // it has to outlast slow start
	})
	trial := &run.Trials[0]
	require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
	assert.InEpsilon(t, int64(200*time.Millisecond), trial.Response["all"].P99Ns, 0.02)
	assert.Empty(t, trial.Warnings)
}

func TestPreloadSucceedsWhereTheLoadCanRun(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, `
name: x
fixed: {topology: simulated, cores: 0, rate: 1, arrivals: even}
include:
  - {keys: 8, value-size: 70kB, link-bandwidth: 100kB/s, lanes: shared}
  - {keys: 40, storage: wal, disk-delay: 20ms, packing: entry, append-size: 300, inflight-messages: 1,
     attempt-timeout: 100ms}
measure: {warmup: 0s, duration: 1s, repetitions: 1}`, nil)
	require.Len(t, run.Trials, 2)
	for _, trial := range run.Trials {
		assert.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		assert.Empty(t, trial.LeaderChanges)
	}
}

// A connection carries 7/8 of its buffer per round trip. The planned warm-up is shorter than slow start.
func TestTCPBufferMatchesArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, link-delay: 100ms, value-size: 64KiB, keys: 1}
include: [{tcp-buffer: 256KiB, clients: 8}, {rate: 50, arrivals: even}]
measure: {warmup: 10ms, duration: 2s, repetitions: 1}`,
		func(o *options) { o.experiment.Measure.WarmupRange = experiment.AnyLength() })
	require.NoError(t, err)
	require.Len(t, run.Trials, 2)
	for _, trial := range run.Trials {
		assert.Zero(t, trial.Counters["congestion_window_reached"], trial.Variant)
		if run.Variant(trial.Variant).Rate() == 0 {
			assert.InEpsilon(t, (224<<10)/0.2, trial.BytesPerS, 0.05)
			assert.Positive(t, trial.Counters["tcp_buffer_reached"])
		} else {
			assert.InEpsilon(t, 200*time.Millisecond, trial.Response[results.AllOperations].P99Ns, 0.01)
		}
	}
}

func TestLossSlowsTCPDownAndFailsNoTrial(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: simulated, cores: 0, link-delay: 50ms, link-loss: 0.02, value-size: 16KiB, keys: 1, clients: 4}
measure: {warmup: 5s, duration: 20s, repetitions: 2}`, func(*options) {})
	require.NoError(t, err)
	require.Len(t, run.Trials, 2)
	for _, trial := range run.Trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		assert.Less(t, trial.BytesPerS, 300e3, "about 120 kB/s, where the clients allow 655")
		assert.Positive(t, trial.Counters["congestion_window_reached"])
		assert.False(t, trial.LeftFollowerBehind())
	}
}
