package lab_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
	"raftlab/transport"
)

// Planned downtime may outlast the window. The trial then still has metrics, counts the unfinished
// operations as failed, and cannot read keys back. The window is long enough to outlast any stall
// of a busy machine.
func TestDowntimeBeyondWindow(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nmetric: downtime-ns\n"+
		"fixed: {topology: in-process, keys: 10, clients: 8, rate: 200, events: kill 1 at 2520ms; kill 2 at 2520ms}\n"+
		"measure: {warmup: 0s, duration: 5s, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	require.Equal(t, results.OutcomeOK, trial.Outcome)
	require.Empty(t, trial.Problem)
	require.Len(t, trial.Events, 2)
	// Without a quorum, no operation completes for the rest of the window.
	minDowntime := time.Duration((trial.WindowS - trial.Events[1].OffsetS - 0.25) * float64(time.Second))
	if d := time.Duration(trial.DowntimeNs); d < minDowntime || d > 7*time.Second {
		t.Errorf("downtime is %v, want at least %v", d, minDowntime)
	}
	assert.True(t, trial.Censored(results.MetricDowntime))
	assert.NotZero(t, trial.Unfinished)
	assert.GreaterOrEqual(t, trial.Failed(), trial.Unfinished)
	assert.Contains(t, trial.Warnings.String(), "still had no response 2s after the window")
	if trial.AckedKeys == 0 || trial.VerifiedKeys != 0 || trial.Unverified != "no quorum: 1 of 3 nodes are running" {
		t.Errorf("%d of %d keys read back: %q", trial.VerifiedKeys, trial.AckedKeys, trial.Unverified)
	}
	v := runtest.Summarize(run).Variants[0]
	assert.False(t, v.Failed)
	assert.EqualValues(t, 1, v.Metrics[results.MetricDowntime].N)
	assert.InDelta(t, float64(trial.Failed()), v.Metrics[results.MetricFailedOps].Center, 0)
}

// Downtime that outlasts both the window and the drain is measured to its end.
func TestDowntimeIsAwaited(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nmetric: downtime-ns\n"+
		"fixed: {topology: in-process, keys: 10, clients: 8, rate: 200, tick: 100ms, election-ticks: 45,\n"+
		"  failure-detector: timeout, events: kill leader at 1s}\n"+
		"measure: {warmup: 0s, duration: 2s, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	assert.Empty(t, trial.CensoredMetrics, trial.Problem)
	assert.Greater(t, time.Duration(trial.DowntimeNs), 4*time.Second, "no election ends before its timeout")
}

// A stall and a rejection end their variant long before its window would, and it is not tried again.
func TestLimitsEndVariant(t *testing.T) {
	testutil.SkipIfShort(t)
	run, _, err := tryExecute(t, `
fixed: {topology: in-process, op: put, clients: 64, max-message-size: 8KiB, batching: linger, linger: 50ms}
vary: {chunking: [none], value-size: [4KiB, 16KiB]}
measure: {warmup: 0s, duration: 1h, repetitions: 3, profile-duration: 0s}`, nil)

	require.ErrorContains(t, err, "replication stalls")
	assert.Len(t, run.Trials, 2)
	assert.Equal(t, &results.Limit{Kind: results.LimitStalls, Bytes: 8 << 10, AppendSize: 4 << 10}, run.LimitOf("v01"))
	rejection := run.LimitOf("v02")
	require.NotNil(t, rejection)
	assert.Equal(t, results.LimitRejectsValues, rejection.Kind)
	assert.InDelta(t, 8<<10-256, rejection.Bytes, 255)
}

// A learner joins with a backlog of four times the limit. The preload has too few clients to exceed
// that limit.
func TestCatchUpAboveLimit(t *testing.T) {
	testutil.SkipIfShort(t)
	const backlog = 256 << 10
	const source = `
metric: catch-up
fixed: {op: get, read: stale, rate: 200, clients: 4, keys: 64, value-size: 4KiB, max-message-size: 64KiB,
  topology: in-process, election-ticks: 100, events: join at 1ms}
vary: {chunking: [%s]}
measure: {warmup: 0s, duration: %v, repetitions: 1, profile-duration: 0s}`

	// The stall ends the trial, however long it takes to appear.
	run, _, err := tryExecute(t, fmt.Sprintf(source, transport.ChunkingNone, time.Hour), nil)
	require.ErrorContains(t, err, "replication stalls")
	assert.Equal(t, &results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10, AppendSize: 32 << 10}, run.LimitOf("v01"))

	// The node has to join within the window, so a slow machine gets a longer one.
	catchUp := func(chunking string) *results.Trial {
		for window := 500 * time.Millisecond; ; window *= 4 {
			run, _, err := tryExecute(t, fmt.Sprintf(source, chunking, window), nil)
			require.NotNil(t, run, err)
			require.NotEmpty(t, run.Trials, err)
			trial := &run.Trials[len(run.Trials)-1]
			if trial.CatchUpTraffic != nil && trial.Oversized != nil {
				return trial
			}
			require.Less(t, window, 30*time.Second, "chunking=%s: %s", chunking, trial.Problem)
		}
	}
	reactive := catchUp(transport.ChunkingReactive)
	assert.Positive(t, reactive.CatchUpS)
	// The first probe may fit within the limit, depending on how the preload's puts were packed into
	// entries. Everything after it is rejected and sent again.
	const maxProbe = 64 << 10
	assert.GreaterOrEqual(t, reactive.CatchUpTraffic.ResentBytes, uint64(backlog-maxProbe))

	raft := catchUp(transport.ChunkingRaft)
	assert.Greater(t, raft.CatchUpTraffic.Messages, uint64(4))
	assert.Equal(t, &results.OversizedAppends{}, raft.Oversized)
	assert.Equal(t, &results.Join{Keys: 64, ValueBytes: backlog, Seconds: raft.CatchUpS}, raft.Join)
}

// succeeded reports whether a trial succeeded, tolerating lag that a busy machine causes.
func succeeded(t *results.Trial) bool {
	return t.Outcome == results.OutcomeOK || t.Outcome == results.OutcomeLate
}

// A trial with a remote load generator has the same metrics and checks as one with a local load
// generator, even if the cluster uses TLS.
func TestRemoteGenerator(t *testing.T) {
	testutil.SkipIfShort(t)
	addr := startGenerator(t, "127.0.0.1:0").Addr
	run := execute(t, `
name: x
question: q
fixed: {topology: in-process, tls: on, op: mixed, clients: 5, keys: 200}
measure: {warmup: 100ms, duration: 300ms, repetitions: 1}
`, func(o *options) {
		o.Generator = addr
		o.GeneratorToken = generatorToken
		o.Verify = true
	})
	for i := range run.Trials {
		trial := &run.Trials[i]
		if !succeeded(trial) || trial.Operations == 0 || trial.VerifiedKeys != trial.AckedKeys {
			t.Errorf("%s: %s; %d operations, %d of %d keys verified",
				trial.Outcome, trial.Problem, trial.Operations, trial.VerifiedKeys, trial.AckedKeys)
		}
		require.NotZero(t, trial.Processes["generator"].CPUS)
		if trial.Kind == results.TrialMeasured && (trial.Histories == nil || trial.Histories.Keys == 0) {
			t.Error("no history was checked")
		}
	}
}

// If the load generator dies during a window, the trial is invalid and its problem names the load
// generator. The trial is retried once another load generator listens on the same address, as
// happens when a pod restarts.
func TestGeneratorKilled(t *testing.T) {
	testutil.SkipIfShort(t)
	process := startGenerator(t, "127.0.0.1:0")
	victim := process.Addr
	killed := false
	run := execute(t, `
name: x
question: q
fixed: {topology: in-process, clients: 4}
measure: {warmup: 0s, duration: 1s, repetitions: 1}
`, func(o *options) {
		o.Generator = victim
		o.GeneratorToken = generatorToken
		o.experiment.Measure.ProfileDuration = 0
		o.show = func(p *study.Progress) {
			if !p.Interval.BeginsWindow() || killed {
				return
			}
			killed = true
			assert.NoError(t, process.Kill())
			startGenerator(t, victim)
		}
	})
	require.Len(t, run.Trials, 2)
	first := run.Trials[0]
	second := run.Trials[1]
	require.Equal(t, results.OutcomeInvalid, first.Outcome, "the trial whose load generator was killed")
	require.Contains(t, first.Problem, "generator at "+victim)
	require.Equal(t, 1, second.Repetition)
	require.True(t, succeeded(&second), "the retry is %s: %s", second.Outcome, second.Problem)
}
