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
	e, err := experiment.Parse([]byte(source), "test.yaml")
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

// A run on a cluster in use, interrupted or not, leaves the keys that it found there, and no others.
func TestKeysAreDeleted(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	owner, err := c.Client()
	require.NoError(t, err)
	t.Cleanup(func() { _ = owner.Close() })
	for i := range 100 { // as a load without a prefix would name them
		_, err := owner.Put(t.Context(), load.Config{}.AppendKey(nil, i), []byte("precious"))
		require.NoError(t, err)
	}
	store := c.Node(1).Local().Store()
	before := store.State().Revision
	for _, interrupted := range []bool{false, true} {
		e, err := experiment.Parse([]byte("name: x\nceiling: none\nfixed: {topology: external, op: mixed, keys: 100}\n"+
			"measure: {warmup: 0s, duration: 100ms, interval: 20ms, repetitions: 1, profile-duration: 0s}\n"), "test.yaml")
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		dir, err := results.CreateRunDir(filepath.Join(t.TempDir(), "run"))
		require.NoError(t, err)
		ctx, interrupt := context.WithCancel(t.Context())
		run, err := Execute(ctx, Options{Experiment: e, Matrix: m, Dir: dir, Endpoints: c.Endpoints(), Progress: func(p *Progress) {
			if interrupted && p.Interval.Operations > 0 {
				interrupt()
			}
		}})
		interrupt()
		assert.Equal(t, interrupted, err != nil, "%v", err)
		assert.NotContains(t, strings.Join(run.Warnings, "\n"), "left in the store")
		assert.EqualValues(t, 100, store.State().Keys)
	}
	assert.Greater(t, store.State().Revision, before+200, "nothing was written")
	store.View().Scan(nil, nil, func(i kv.Item) bool { return assert.Equal(t, "precious", string(i.Value)) })
}

// rejectingStore deletes only after some refusals, as a slow store does.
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

// Keys that a trial can't delete are deleted at the end of the run. If that fails too, one warning says how to.
func TestKeysAreDeletedLater(t *testing.T) {
	for rejections, left := range map[int]bool{1: false, 2: true} {
		store := &rejectingStore{slowStore{values: map[string][]byte{"foreign": nil}}, rejections}
		addSystem(t, target.System{
			DeleteCommand: "del PREFIX*",
			Connect:       func(context.Context, target.Connection) (target.Client, error) { return store, nil },
		})
		run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: external, keys: 10}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 2, profile-duration: 0s}\n", func(o *Options) { o.Endpoints = []string{"here"} })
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

// A planned outage may last beyond the end of the window. The trial then still has figures, counts
// unanswered operations as failed, and cannot read keys back. The window is longer than any stall
// of a busy machine.
func TestDowntimeBeyondWindow(t *testing.T) {
	testutil.SkipIfShort(t)
	run := execute(t, "name: x\nceiling: none\nmetric: downtime-ns\n"+
		"fixed: {keys: 10, clients: 8, rate: 200, events: kill 1 at 2520ms; kill 2 at 2520ms}\nmeasure: {warmup: 0s, duration: 5s, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	require.Equal(t, results.OutcomeOK, trial.Outcome)
	require.Equal(t, "", trial.Problem)
	require.Len(t, trial.Events, 2)
	// Without a majority nobody is served until the window ends.
	least := time.Duration((trial.WindowS - trial.Events[1].OffsetS - 0.25) * float64(time.Second))
	if d := time.Duration(trial.DowntimeNs); d < least || d > 5*time.Second+backlogTimeout {
		t.Errorf("outage %v, at least %v are expected", d, least)
	}
	assert.True(t, trial.Censored(results.MetricDowntime))
	if trial.Unfinished == 0 || trial.Failed() < trial.Unfinished || !strings.Contains(trial.Warning, "still had no response 2s after the window") {
		t.Errorf("%d operations without an answer, %d failed: %q", trial.Unfinished, trial.Failed(), trial.Warning)
	}
	if trial.AckedKeys == 0 || trial.VerifiedKeys != 0 || trial.Unverified != "no quorum: 1 of 3 nodes are running" {
		t.Errorf("%d of %d keys read back: %q", trial.VerifiedKeys, trial.AckedKeys, trial.Unverified)
	}
	v := analysis.Summarize(run).Variants[0]
	if v.Failed || v.Metrics[results.MetricDowntime].N != 1 || v.Metrics[results.MetricFailedOps].Center != float64(trial.Failed()) {
		t.Errorf("%+v", v)
	}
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
		// One client gets about five answers a second; a thousand operations are due.
		"overloaded": {"rate: 1000, clients: 1, link-delay: 100ms", "0s", "none", "cannot sustain 1000 ops/s"},
		// The whole window goes by with operations of the warm-up.
		"late": {"rate: 1000, clients: 1, link-delay: 100ms", "500ms", "none", "cannot sustain 1000 ops/s"},
		// Expand would refuse this plan.
		"a failed event": {"clients: 2", "0s", "pause 3 at 0s for 1ms", "not supported in this topology"},
	} {
		t.Run(name, func(t *testing.T) {
			plan, err := experiment.ParsePlan(c.events)
			require.NoError(t, err)
			run := execute(t, "name: x\nceiling: none\nfixed: {keys: 10, "+c.fields+"}\nmeasure: {warmup: "+c.warmup+", duration: 1s, repetitions: 1, profile-duration: 0s}\n",
				func(o *Options) { o.Verify, o.Matrix.Variants[0].Settings.Events = true, plan })
			trial := &run.Trials[0]
			require.NotEqual(t, results.OutcomeOK, trial.Outcome)
			require.Contains(t, trial.Problem, c.problem)
			assert.NotZero(t, trial.AckedKeys, "%v", trial.VerifiedKeys)
			assert.EqualValues(t, trial.AckedKeys, trial.VerifiedKeys, "%v", trial.VerifiedKeys)
			assert.Zero(t, trial.Unverified, "%v", trial.VerifiedKeys)
			assert.Empty(t, trial.Violations, "%v", trial.VerifiedKeys)
			if trial.Histories == nil || trial.Histories.Operations < trial.Histories.Keys || trial.Histories.Keys == 0 {
				t.Errorf("histories %+v", trial.Histories)
			}
		})
	}
}

// hangingTarget answers the first operation only.
type hangingTarget struct{ calls atomic.Int64 }

func (s *hangingTarget) Open(context.Context, int) (load.Sender, error) { return s.Do, nil }

func (s *hangingTarget) Do(ctx context.Context, _ *load.Op) load.Result {
	if s.calls.Add(1) == 1 {
		return load.Result{}
	}
	<-ctx.Done()
	return load.Result{Err: ctx.Err()}
}

// In percentiles, operations without an answer take longer than all others.
func TestUnfinishedOperationsCountInPercentiles(t *testing.T) {
	rec, err := load.Run(t.Context(), load.Config{
		Clients: 2, Keys: 10, ValueSize: 8,
		Duration: 500 * time.Millisecond, DrainTimeout: time.Millisecond,
	}, &hangingTarget{}, nil)
	require.NoError(t, err)
	trial := &trial{testbed: testbed{runner: &runner{}, system: &driver.Driver{}}}
	trial.evaluate(rec)
	if all := trial.Response["all"]; trial.Operations != 1 || trial.Unfinished != 2 || all.P50Ns != results.FailedLatencyNs {
		t.Errorf("%d answered, %d not: %+v", trial.Operations, trial.Unfinished, all)
	}
	assert.Equal(t, trial.Response["all"], trial.Response["put"], "all operations were puts")
}
