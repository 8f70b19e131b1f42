package runner

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
	"raftlab/kv"
)

// execute runs an experiment from its YAML source.
func execute(t *testing.T, source string, change func(*Options)) *results.Run {
	t.Helper()
	e, err := experiment.Parse([]byte(source), "test.yaml", targets)
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	dir, err := results.CreateRunDir(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	o := Options{Experiment: e, Matrix: m, Dir: dir, ID: "test", Seed: 1}
	if change != nil {
		change(&o)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	run, err := Execute(ctx, o)
	require.NoError(t, err)
	return run
}

// A run against an external cluster deletes its own keys and leaves existing keys untouched, even
// if it is interrupted.
func TestKeysAreDeleted(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	owner, err := c.Client()
	require.NoError(t, err)
	t.Cleanup(func() { _ = owner.Close() })
	for i := range 100 { // the keys that a load without a prefix would overwrite
		_, err := owner.Put(t.Context(), load.Config{}.AppendKey(nil, i), []byte("precious"))
		require.NoError(t, err)
	}
	store := c.Node(1).Local().Store()
	before := store.State().Revision
	for _, interrupted := range []bool{false, true} {
		e, err := experiment.Parse([]byte("name: x\nceiling: none\nfixed: {topology: external, op: mixed, keys: 100}\n"+
			"measure: {warmup: 0s, duration: 100ms, interval: 20ms, repetitions: 1, profile-duration: 0s}\n"), "test.yaml", targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		dir, err := results.CreateRunDir(filepath.Join(t.TempDir(), "run"))
		require.NoError(t, err)
		ctx, interrupt := context.WithCancel(t.Context())
		run, err := Execute(ctx, Options{
			Experiment: e,
			Matrix:     m,
			Dir:        dir,
			Endpoints:  c.Endpoints(),
			Progress: func(p *Progress) {
				if interrupted && p.Interval.Operations > 0 {
					interrupt()
				}
			},
		})
		interrupt()
		assert.Equal(t, interrupted, err != nil, "%v", err)
		assert.NotContains(t, strings.Join(run.Warnings, "\n"), "left in the store")
		assert.EqualValues(t, 100, store.State().Keys)
	}
	assert.Greater(t, store.State().Revision, before+200, "nothing was written")
	store.View().Scan(nil, nil, func(i kv.Item) bool { return assert.Equal(t, "precious", string(i.Value)) })
}

// rejectingStore fails a number of deletions before it accepts one, as an overloaded store does.
type rejectingStore struct {
	slowStore
	rejections int
}

func (s *rejectingStore) DeletePrefix(_ context.Context, prefix []byte) error {
	s.Lock()
	defer s.Unlock()
	if s.rejections > 0 {
		s.rejections--
		return errors.New("too slow")
	}
	maps.DeleteFunc(s.values, func(key string, _ []byte) bool { return strings.HasPrefix(key, string(prefix)) })
	return nil
}

// Keys that a trial cannot delete are deleted at the end of the run. If that fails too, a single
// warning explains how to delete them.
func TestKeysAreDeletedLater(t *testing.T) {
	for rejections, left := range map[int]bool{1: false, 2: true} {
		store := &rejectingStore{slowStore{values: map[string][]byte{"foreign": nil}}, rejections}
		addSystem(t, target.System{
			DeleteCommand: "del PREFIX*",
			Connect:       func(context.Context, target.Connection) (target.Client, error) { return store, nil },
		})
		run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: external, keys: 10}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 2, profile-duration: 0s}\n",
			func(o *Options) { o.Endpoints = []string{"here"} })
		require.Len(t, run.Trials, 2)
		assert.Contains(t, store.values, "foreign")
		assert.Equal(t, left, len(store.values) > 1, "%v", store.values)
		warnings := slices.DeleteFunc(run.Warnings, func(w string) bool { return !strings.Contains(w, "left in the store") })
		if !left {
			assert.Empty(t, warnings)
			continue
		}
		require.Len(t, warnings, 1)
		command := regexp.MustCompile("`del (.*)\\*`").FindStringSubmatch(warnings[0])
		require.NotNil(t, command, warnings[0])
		for key := range store.values {
			assert.True(t, key == "foreign" || strings.HasPrefix(key, command[1]), "%s: %s", key, warnings[0])
		}
	}
}

// Planned downtime may outlast the window. The trial then still has metrics, counts the unfinished
// operations as failed, and cannot read keys back. The window is long enough to outlast any stall
// of a busy machine.
func TestDowntimeBeyondWindow(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nceiling: none\nmetric: downtime-ns\n"+
		"fixed: {keys: 10, clients: 8, rate: 200, events: kill 1 at 2520ms; kill 2 at 2520ms}\n"+
		"measure: {warmup: 0s, duration: 5s, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	require.Equal(t, results.OutcomeOK, trial.Outcome)
	require.Empty(t, trial.Problem)
	require.Len(t, trial.Events, 2)
	// Without a quorum, no operation completes for the rest of the window.
	minDowntime := time.Duration((trial.WindowS - trial.Events[1].OffsetS - 0.25) * float64(time.Second))
	if d := time.Duration(trial.DowntimeNs); d < minDowntime || d > 5*time.Second+backlogTimeout {
		t.Errorf("downtime is %v, want at least %v", d, minDowntime)
	}
	assert.True(t, trial.Censored(results.MetricDowntime))
	assert.NotZero(t, trial.Unfinished)
	assert.GreaterOrEqual(t, trial.Failed(), trial.Unfinished)
	assert.Contains(t, trial.Warning, "still had no response 2s after the window")
	if trial.AckedKeys == 0 || trial.VerifiedKeys != 0 || trial.Unverified != "no quorum: 1 of 3 nodes are running" {
		t.Errorf("%d of %d keys read back: %q", trial.VerifiedKeys, trial.AckedKeys, trial.Unverified)
	}
	v := analysis.Summarize(run).Variants[0]
	assert.False(t, v.Failed)
	assert.EqualValues(t, 1, v.Metrics[results.MetricDowntime].N)
	assert.InDelta(t, float64(trial.Failed()), v.Metrics[results.MetricFailedOps].Center, 0)
}

// Downtime that outlasts both the window and the drain is measured to its end.
func TestDowntimeIsAwaited(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nceiling: none\nmetric: downtime-ns\n"+
		"fixed: {keys: 10, clients: 8, rate: 200, tick: 100ms, election-ticks: 45, events: kill leader at 1s}\n"+
		"measure: {warmup: 0s, duration: 2s, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	assert.Empty(t, trial.CensoredMetrics, trial.Problem)
	assert.Greater(t, time.Duration(trial.DowntimeNs), 4*time.Second, "no election ends before its timeout")
	assert.Greater(t, time.Duration(trial.LeaderlessNs), 3*time.Second)
}

// Failed trials have acknowledged writes too. These are read back, and their histories are checked.
func TestTrialsThatFailAreVerified(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, c := range map[string]struct {
		fields, warmup, events, problem string
	}{
		// One client completes about 5 ops/s, but 1,000 ops/s are due.
		"overloaded": {"rate: 1000, clients: 1, link-delay: 100ms", "0s", "none", "cannot sustain 1000 ops/s"},
		// The backlog of the warm-up takes up the whole window.
		"late": {"rate: 1000, clients: 1, link-delay: 100ms", "500ms", "none", "cannot sustain 1000 ops/s"},
		// Expand would reject this plan.
		"a failed event": {"clients: 2", "0s", "pause 3 at 0s for 1ms", "not supported in this topology"},
	} {
		t.Run(name, func(t *testing.T) {
			plan, err := experiment.ParsePlan(c.events)
			require.NoError(t, err)
			source := "name: x\nceiling: none\nfixed: {keys: 10, " + c.fields + "}\n" +
				"measure: {warmup: " + c.warmup + ", duration: 1s, repetitions: 1, profile-duration: 0s}\n"
			run := execute(t, source, func(o *Options) {
				o.Verify = true
				o.Matrix.Variants[0].Settings.Events = plan
			})
			trial := &run.Trials[0]
			require.NotEqual(t, results.OutcomeOK, trial.Outcome)
			require.Contains(t, trial.Problem, c.problem)
			assert.NotZero(t, trial.AckedKeys)
			assert.EqualValues(t, trial.AckedKeys, trial.VerifiedKeys)
			assert.Empty(t, trial.Unverified)
			assert.Empty(t, trial.Violations)
			if trial.Histories == nil || trial.Histories.Operations < trial.Histories.Keys || trial.Histories.Keys == 0 {
				t.Errorf("histories %+v", trial.Histories)
			}
		})
	}
}

// hangingTarget responds to the first operation and blocks all others.
type hangingTarget struct{ calls atomic.Int64 }

func (s *hangingTarget) Open(context.Context, int) (load.Sender, error) { return s.Do, nil }

func (s *hangingTarget) Do(ctx context.Context, _ *load.Op) load.Result {
	if s.calls.Add(1) == 1 {
		return load.Result{}
	}
	<-ctx.Done()
	return load.Result{Err: ctx.Err()}
}

// In the percentiles, unfinished operations count as slower than all others.
func TestUnfinishedOperationsCountInPercentiles(t *testing.T) {
	rec, err := load.Run(t.Context(), load.Config{
		Clients: 2, Keys: 10, ValueSize: 8,
		Duration: 500 * time.Millisecond, DrainTimeout: time.Millisecond,
	}, &hangingTarget{}, nil)
	require.NoError(t, err)
	trial := &trial{testbed: testbed{runner: &runner{}, system: &driver.Driver{}}}
	trial.evaluate(rec)
	assert.EqualValues(t, 1, trial.Operations)
	assert.EqualValues(t, 2, trial.Unfinished)
	assert.Equal(t, results.FailedLatencyNs, trial.Response["all"].P50Ns)
	assert.Equal(t, trial.Response["all"], trial.Response["put"], "all operations were puts")
}
