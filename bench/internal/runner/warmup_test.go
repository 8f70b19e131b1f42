package runner

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

// The start of the steady state is found despite noise, and is 0 for servers that are steady from
// the beginning.
func TestSteadyStateStart(t *testing.T) {
	repeat := func(ms time.Duration, n int) []time.Duration { return slices.Repeat([]time.Duration{ms}, n) }
	for name, c := range map[string]struct {
		times []time.Duration
		want  int
	}{
		"steady": {repeat(100, 16), 0},
		"noise":  {[]time.Duration{120, 90, 180, 100, 95, 110, 85, 130, 100, 90, 105, 115, 95, 240, 100, 90}, 0},
		"a step": {slices.Concat(repeat(300, 10), repeat(100, 10)), 10},
		"a slope": {
			[]time.Duration{900, 700, 500, 400, 300, 220, 160, 120, 115, 110, 105, 100, 100, 100, 100, 100}, 9,
		},
		"a small step": {slices.Concat(repeat(115, 10), repeat(100, 10)), 10},
		"a late step":  {slices.Concat(repeat(300, 12), repeat(100, 4)), 12},
		"slower":       {slices.Concat(repeat(100, 8), repeat(200, 8)), 0},
	} {
		assert.Equal(t, c.want, steadyStateStart(c.times), name)
	}
}

// coldStore fails all puts for 200 ms after its start, and is slow for the rest of its first
// second.
type coldStore struct {
	slowStore
	began time.Time
}

func (s *coldStore) Put(ctx context.Context, key, value []byte) error {
	switch age := time.Since(s.began); {
	case age < 200*time.Millisecond:
		return errors.New("not ready")
	case age < time.Second:
		time.Sleep(20 * time.Millisecond)
	}
	return s.slowStore.Put(ctx, key, value)
}

// Each repetition restarts the store, and measures it only once it is serving and has reached a
// steady state.
func TestColdSystem(t *testing.T) {
	testutil.SkipIfShort(t)
	original := warmupInterval
	t.Cleanup(func() { warmupInterval = original })
	warmupInterval = 150 * time.Millisecond
	var store *coldStore
	var ages []time.Duration
	addSystem(t, target.System{
		Start: func(context.Context, target.Cluster) (*target.Servers, error) {
			store = &coldStore{slowStore: slowStore{values: map[string][]byte{}}, began: time.Now()}
			return &target.Servers{Endpoints: []string{"here"}, Close: func() error {
				ages = append(ages, time.Since(store.began))
				return nil
			}}, nil
		},
		Connect: func(context.Context, target.Connection) (target.Client, error) {
			if time.Since(store.began) < 100*time.Millisecond {
				return nil, errors.New("connection refused")
			}
			return store, nil
		},
	})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: put, keys: 10, clients: 2}\n"+
		"measure: {warmup: 50ms, duration: 100ms, repetitions: 3, profile-duration: 0s}\n", asBuiltIn)
	for _, trial := range run.Trials {
		assert.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
	}
	assert.Greater(t, ages[2], time.Second, "the store was measured before its steady state")
}

// When builds of raftkv are compared, each gets its own steady-state detection. The default build
// needs none.
func TestBuildsLearnTheirWarmup(t *testing.T) {
	e, err := experiment.Load("quick", targets)
	require.NoError(t, err)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	assert.Zero(t, (&Options{Experiment: e, Matrix: m}).calibrationTime())

	require.NoError(t, e.SetVary(results.ServerBinKey, []string{"/old/raftkv", "/new/raftkv"}))
	m, err = experiment.Expand(e)
	require.NoError(t, err)
	assert.Equal(t, 2*minWarmupIntervals*warmupInterval, (&Options{Experiment: e, Matrix: m}).calibrationTime())
}
