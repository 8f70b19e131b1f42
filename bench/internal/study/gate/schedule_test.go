package gate_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/labtest"
)

func newGate(t *testing.T, repetitions int) *study.Runner {
	t.Helper()
	e, _ := labtest.Expand(t, "fixed: {topology: multi-process}\nvary: {batching: [greedy, none]}\n"+
		fmt.Sprintf("baseline: {batching: greedy}\nmeasure: {repetitions: %d, profile-duration: 0s}", repetitions), nil)
	e.Kind = results.RunGate
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	run := study.NewRun(e, m)
	run.Experiment.MaxRegression = 0.02
	return study.NewRunner(all.For(run), run, e, m)
}

// A gate stops as soon as its result is conclusive. It uses no short slices, although a comparison of
// the same variants would.
func TestGateStopsEarly(t *testing.T) {
	for baselineSpeedup, want := range map[float64]int{1.5: 8, 1: 20} {
		s := newGate(t, 20)
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			trial.OpsPerS = 1000 + 100*float64(j.Repetition%3)
			if j.Variant.Baseline {
				trial.OpsPerS = 1100 * baselineSpeedup
			}
		}}
		l.Run(t, s)
		assert.Equal(t, want, s.Run.Experiment.Repetitions, "the baseline is %vx as fast", baselineSpeedup)
		require.Len(t, l.Batches, want)
		assert.Len(t, s.Run.Trials, s.Run.TrialsPlanned)
		assert.Zero(t, l.Batches[0].Jobs[0].RecordingBudget)
		assert.Equal(t, lab.Long, l.Batches[0].Slicing)
		policy := lab.Policy{Pacing: lab.StrictlyOnSchedule, Lengths: lab.EqualLengths, Samples: lab.SamplesForP999}
		assert.Equal(t, policy, l.Batches[0].Policy)
	}
}

// A gate keeps trying a variant after consecutive failures, because they may be transient.
func TestGateContinuesAfterFailures(t *testing.T) {
	s := newGate(t, 4)
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		if !j.Variant.Baseline && j.Repetition <= results.MaxConsecutiveFailures {
			trial.Downgrade(results.OutcomeFailed, "no leader")
		}
	}}
	l.Run(t, s)
	assert.Empty(t, s.Run.FailedVariants())
}
