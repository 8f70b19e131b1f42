package runner

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// addSystem registers s as target=mystore for the duration of the test. By default, the system
// starts no servers and connects to a slowStore.
func addSystem(t *testing.T, s target.System) {
	t.Helper()
	s.Name = "mystore"
	if s.Start == nil {
		s.Start = func(context.Context, target.Cluster) (*target.Servers, error) {
			return &target.Servers{Endpoints: []string{"here"}}, nil
		}
	}
	if s.Connect == nil {
		s.Connect = func(context.Context, target.Connection) (target.Client, error) {
			return &slowStore{values: map[string][]byte{}}, nil
		}
	}
	setSystem(t, s)
}

// targets holds the targets that the experiments of the tests can use, and mystore the system that
// has been added to them.
var (
	targets = experiment.NewRegistry()
	mystore target.System
)

// setSystem makes s the only system in targets for the duration of the test.
func setSystem(t *testing.T, s target.System) {
	t.Helper()
	mystore = s
	targets = experiment.NewRegistry()
	t.Cleanup(func() { targets = experiment.NewRegistry() })
	require.NoError(t, targets.AddSystem(s))
}

// If the functions of a user-defined system return nil or invalid values, the trial reports it.
func TestSystemReturnsNothing(t *testing.T) {
	const invalidProcess = "target mystore: server process 1 has no PID, or includes this program"
	for _, c := range []struct {
		servers *target.Servers
		problem string
	}{
		{nil, "target mystore: System.Start returned neither servers nor an error"},
		{&target.Servers{Processes: []*cluster.Process{nil}}, invalidProcess},
		{&target.Servers{Processes: []*cluster.Process{{PID: os.Getpid()}}}, invalidProcess},
		{
			&target.Servers{Endpoints: []string{"127.0.0.1:1"}},
			"target mystore: System.Connect returned neither a client nor an error",
		},
	} {
		addSystem(t, target.System{
			StartTimeout: 100 * time.Millisecond,
			Start:        func(context.Context, target.Cluster) (*target.Servers, error) { return c.servers, nil },
			Connect:      func(context.Context, target.Connection) (target.Client, error) { return nil, nil },
		})
		run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: processes, keys: 10}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n", nil)
		assert.Contains(t, run.Trials[0].Problem, c.problem)
	}
}

// slowStore is an in-memory store that serves one operation every 5 ms.
type slowStore struct {
	sync.Mutex
	values map[string][]byte
}

func (s *slowStore) Put(_ context.Context, key, value []byte) error {
	s.Lock()
	defer s.Unlock()
	time.Sleep(5 * time.Millisecond)
	s.values[string(key)] = bytes.Clone(value)
	return nil
}

func (s *slowStore) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	s.Lock()
	defer s.Unlock()
	time.Sleep(5 * time.Millisecond)
	value, found := s.values[string(key)]
	return value, found, nil
}

func (s *slowStore) Close() error { return nil }

// A built-in experiment adapts to a store with a throughput of 200 ops/s: it lowers the number of
// keys and the rate, and warns about both.
func TestSlowSystem(t *testing.T) {
	addSystem(t, target.System{})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: mixed, rate: 2000, keys: 100000}\n"+
		"measure: {warmup: 0s, duration: 500ms, repetitions: 1, profile-duration: 0s}\n", asBuiltIn)
	assert.NotEqual(t, results.OutcomeFailed, run.Trials[0].Outcome, run.Trials[0].Problem)
	for setting, limit := range map[string]float64{"keys": 1000, "rate": 50} {
		value, err := strconv.ParseFloat(run.Variants[0].Config[setting], 64)
		require.NoError(t, err)
		assert.LessOrEqual(t, value, limit, setting)
	}
	warnings := strings.Join(run.Warnings, "\n")
	assert.Contains(t, warnings, "rate=2000 was lowered to "+run.Variants[0].Config["rate"])
	assert.Contains(t, warnings, "keys=100000 was lowered to ")
}

// asBuiltIn makes the values of an experiment count as defaults that the user did not set.
func asBuiltIn(o *Options) {
	o.Experiment.InFile = nil
	o.Experiment.Measure.FixedWarmup = false
}

// A rate from the user's experiment file is kept, even if the store cannot sustain it.
func TestExplicitRateIsKept(t *testing.T) {
	addSystem(t, target.System{})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: mixed, rate: 600, keys: 10}\n"+
		"measure: {warmup: 0s, duration: 100ms, repetitions: 1, profile-duration: 0s}\n", nil)
	assert.Equal(t, "600", run.Variants[0].Config["rate"])
}

// flakyStore has the shortcomings of many real services: every hundredth call fails, it limits the
// number of calls in flight, and gets return the value from before the last put.
type flakyStore struct {
	slowStore
	calls, inFlight atomic.Int64
}

func (s *flakyStore) call() (func(), error) {
	release := func() { s.inFlight.Add(-1) }
	if s.inFlight.Add(1) > 4 || s.calls.Add(1)%100 == 0 {
		return release, errors.New("try again later")
	}
	time.Sleep(100 * time.Microsecond)
	return release, nil
}

func (s *flakyStore) Put(_ context.Context, key, value []byte) error {
	release, err := s.call()
	defer release()
	if err == nil {
		s.Lock()
		defer s.Unlock()
		latest := "new " + string(key)
		s.values[string(key)] = s.values[latest]
		s.values[latest] = bytes.Clone(value)
	}
	return err
}

func (s *flakyStore) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	release, err := s.call()
	defer release()
	s.Lock()
	defer s.Unlock()
	return s.values[string(key)], s.values[string(key)] != nil, err
}

// Occasional errors, a concurrency limit and declared stale reads do not invalidate a trial.
// Undeclared stale reads are violations.
func TestFlakySystem(t *testing.T) {
	store := &flakyStore{slowStore: slowStore{values: map[string][]byte{}}}
	measure := func(stale bool) *results.Trial {
		addSystem(t, target.System{
			StaleReads: stale, Connect: func(context.Context, target.Connection) (target.Client, error) { return store, nil },
		})
		return &execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: mixed, clients: 4, keys: 200}\n"+
			"measure: {warmup: 0s, duration: 200ms, repetitions: 1, profile-duration: 0s}\n", nil).Trials[0]
	}
	trial := measure(true)
	assert.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
	assert.Zero(t, trial.VerifiedKeys)
	trial = measure(false)
	assert.Empty(t, trial.Unverified)
	assert.NotEmpty(t, trial.Violations)
	assert.Contains(t, trial.Warning, "set System.StaleReads")
}

// If a system implements Observe, the results include its counters and stages, and "kill leader"
// finds its leader.
func TestObservedSystem(t *testing.T) {
	var seen atomic.Uint64
	servers := &target.Servers{Endpoints: []string{"one", "two"}}
	addSystem(t, target.System{
		Start: func(context.Context, target.Cluster) (*target.Servers, error) { return servers, nil },
		Observe: func(_ context.Context, c target.Connection) (*target.Observation, error) {
			n := seen.Add(1)
			return &target.Observation{
				IsLeader: c.Endpoints[0] == "two", Counters: map[string]uint64{"wal_fsyncs": n},
				Stages: []target.Stage{{Name: "validate", Total: time.Duration(n) * 500, Count: n}},
			}, nil
		},
	})
	started, err := targets.Lookup("mystore").Start(t.Context(), driver.StartConfig{})
	require.NoError(t, err)
	leader, err := started.Cluster.Leader(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, leader.ID)
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, keys: 10}\n"+
		"measure: {warmup: 0s, duration: 100ms, repetitions: 1, profile-duration: 0s}\n", nil)
	trial := &run.Trials[0]
	assert.Positive(t, trial.Counters["wal_fsyncs"], "%+v", trial)
	stages := analysis.CustomStages(run)
	assert.Equal(t, "validate", stages[0].Name())
	metrics := analysis.Summarize(run).Variants[0].Metrics
	assert.InDelta(t, 500, metrics[stages[0].MeanKey()].Center, 0)
	assert.Contains(t, metrics, "write/unaccounted/mean")
}

// A regression gate keeps trying a variant after two consecutive failures, because they may be
// transient. Each variant's settings are passed to the user-defined Start and Connect.
func TestGateContinuesAfterFailures(t *testing.T) {
	type settings struct {
		Shards int `setting:"shards" max:"100" usage:"parts"`
	}
	started := map[int]int{}
	connected := map[int]int{}
	addSystem(t, target.System{
		Settings: &settings{Shards: 4},
		Start: func(_ context.Context, c target.Cluster) (*target.Servers, error) {
			shards := c.Settings.(*settings).Shards
			if started[shards]++; shards == 7 && started[shards] <= results.MaxConsecutiveFailures {
				return nil, context.DeadlineExceeded
			}
			return &target.Servers{Endpoints: []string{"here"}}, nil
		},
		Connect: func(_ context.Context, c target.Connection) (target.Client, error) {
			connected[c.Settings.(*settings).Shards]++
			return &slowStore{values: map[string][]byte{}}, nil
		},
	})
	execute(t, "name: x\nceiling: none\nfixed: {target: mystore, keys: 10}\nvary: {shards: [5, 7]}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 4, profile-duration: 0s}\n",
		func(o *Options) { o.MaxRegression = 0.05 })
	assert.Equal(t, map[int]int{5: 4, 7: 4}, started)
	assert.ElementsMatch(t, []int{5, 7}, slices.Collect(maps.Keys(connected)))
}

// A run records the environment of its servers without secrets, and warns that they do not inherit
// GOGC from the shell.
func TestServerEnvironmentIsRecorded(t *testing.T) {
	t.Setenv("GOGC", "77")
	addSystem(t, target.System{Start: func(ctx context.Context, _ target.Cluster) (*target.Servers, error) {
		addr := cluster.FreeAddress()
		p, err := cluster.StartServerWithEnv(ctx, addr, []string{generatorEnv + "=" + addr}, os.Args[0])
		return &target.Servers{Endpoints: []string{addr}, Processes: []*cluster.Process{p}}, err
	}})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: processes, op: put}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n", nil)
	recorded := run.Variants[0].ServerEnv
	assert.Contains(t, recorded, "PATH="+os.Getenv("PATH"))
	assert.Contains(t, recorded, generatorEnv, "the name without its value")
	assert.NotContains(t, recorded, "GOGC=77")
	assert.Regexp(t, "servers don't inherit GOGC=77", run.Warnings)
}
