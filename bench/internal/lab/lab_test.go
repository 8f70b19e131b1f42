package lab

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/internal/testutil"
)

// electingStore rejects puts until it has a leader.
type electingStore struct{ hasLeader bool }

func (s *electingStore) Put(context.Context, []byte, []byte) error {
	if !s.hasLeader {
		return errors.New("no leader")
	}
	return nil
}

func (*electingStore) Get(context.Context, []byte) ([]byte, bool, error) { return nil, false, nil }

func (*electingStore) Close() error { return nil }

// newTestLab returns a lab for an experiment with fixed lengths, in which s is target=mystore.
func newTestLab(t *testing.T, source string, s fakestore.Store) *Lab {
	t.Helper()
	s.Name = "mystore"
	targets := experiment.NewRegistry()
	targets.Add(s.AsProgram())
	e, err := experiment.Parse([]byte("name: x\n"+source), "x.yaml", targets)
	require.NoError(t, err)
	e.Measure.FixWarmup(e.Measure.Warmup)
	e.Measure.FixDuration(e.Measure.Duration)
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	t.Cleanup(dir.Close)
	return New(Config{Site: testbed.Site{Dir: dir}}, NewPlanner(e, m, 0), &results.Run{}, func(string) {})
}

// After a failed start, the next trial still waits for its servers to elect a leader.
func TestWaitingAfterAFailedStart(t *testing.T) {
	connections := 0 // since the last start
	l := newTestLab(t, "fixed: {target: mystore, op: put}", fakestore.Store{
		Start: func(context.Context, driver.StartConfig) (*fakestore.Servers, error) {
			connections = 0
			return &fakestore.Servers{Endpoints: []string{"here"}}, nil
		},
		Connect: func(context.Context, driver.ClientConfig) (fakestore.Client, error) {
			connections++ // the second one tests whether the value of the first put was too large
			return &electingStore{hasLeader: connections > 2}, nil
		},
	})
	l.failures.starts = 1
	b := Batch{Jobs: []Job{{Variant: &l.planner.matrix.Variants[0]}}}
	testutil.InVirtualTime(t, func(t *testing.T) { // each put is retried for a second
		trial := l.newTrial(&b, b.Jobs[0])
		require.NoError(t, l.open(t.Context(), trial))
		assert.True(t, trial.isRunnable(), trial.result.Problem)
		assert.NoError(t, trial.close())
	})
}

// delayingStore acknowledges each put after a delay.
type delayingStore struct {
	fakestore.Map

	delay time.Duration
}

func (s *delayingStore) Put(ctx context.Context, key, value []byte) error {
	time.Sleep(s.delay)
	return s.Map.Put(ctx, key, value)
}

// Slow operations get fewer slices rather than shorter ones, so an interleaved trial outlasts its window
// only by the few slices that it cannot do without.
func TestSlowOperationsKeepToTheWindow(t *testing.T) {
	testutil.SkipIfShort(t)
	const window = 2 * time.Second
	for _, slicing := range []Slicing{Long, Short} {
		for _, latency := range []time.Duration{20 * time.Millisecond, 300 * time.Millisecond, 900 * time.Millisecond} {
			const source = "fixed: {target: mystore, op: put, clients: 8}\nvary: {value-size: [32, 64]}\nmeasure: {warmup: 10ms}"
			l := newTestLab(t, source, fakestore.Store{
				Connect: func(context.Context, driver.ClientConfig) (fakestore.Client, error) {
					return &delayingStore{delay: latency}, nil
				},
			})
			b := Batch{Window: window, Slicing: slicing}
			for _, v := range l.planner.matrix.Measured() {
				b.Jobs = append(b.Jobs, Job{Variant: v, Kind: results.TrialMeasured, Repetition: 1})
			}
			testutil.InVirtualTime(t, func(t *testing.T) {
				trials, err := l.Measure(t.Context(), b)
				require.NoError(t, err)
				require.Len(t, trials, 2)
				for _, trial := range trials {
					name := fmt.Sprintf("slicing %d, latency %v", slicing, latency)
					assert.GreaterOrEqual(t, trial.WindowS, 0.99*minSliceLatencies*latency.Seconds(), name)
					indispensable := map[Slicing]time.Duration{Long: 10 * latency, Short: 26 * latency}[slicing]
					assert.Less(t, trial.LoadS, (window*5/4 + indispensable).Seconds(), name)
					assert.InEpsilon(t, 8/latency.Seconds(), trial.OpsPerS, 0.01, name)
					assert.Equal(t, slicing == Short, trial.ShortSlices != nil, name)
				}
			})
		}
	}
}
