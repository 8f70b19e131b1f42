package explain_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/child"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/internal/testutil"
)

func TestErrorInAnyRoundEndsTheScreening(t *testing.T) {
	testutil.SkipIfShort(t)
	s := system{
		flags:   "preset=etcd disk-delay=10ms link-delay=1ms lanes=shared PreVote=false",
		reached: "tcp_buffer_reached log_retention_reached",
	}
	for i, name := range []string{"the baseline", "single changes", "all flags undone", "all limits relaxed", "designs"} {
		rounds := 0
		_, err := explain.Screen(t.Context(), s.load(t), func(_ context.Context, round *study.Runner) error {
			(&labtest.Lab{Complete: s.complete}).Run(t, round)
			if rounds++; rounds == i+1 {
				return assert.AnError
			}
			return nil
		}, func(string) {})
		require.ErrorIs(t, err, assert.AnError, name)
		assert.Equal(t, i+1, rounds, name)
	}
}

func TestOnlyItsOwnFailureKeepsAStalledLoadGoing(t *testing.T) {
	s := system{flags: "chunking=none", remedies: "chunking=fragment"}
	// The last one stands for a consistency violation, or for a record that is lost.
	for first, want := range map[error]error{
		lab.ErrAllFailed: nil, context.Canceled: context.Canceled, assert.AnError: assert.AnError,
	} {
		rounds := 0
		_, err := explain.Screen(t.Context(), s.load(t), func(_ context.Context, round *study.Runner) error {
			(&labtest.Lab{Complete: s.complete}).Run(t, round)
			if rounds++; rounds == 1 {
				return first
			}
			return nil
		}, func(string) {})
		require.ErrorIs(t, err, want)
		assert.Equal(t, want == nil, rounds > 1)
	}
}

// smallLab lacks the memory for the variant with one name.
type smallLab struct {
	labtest.Lab

	tooLarge string
}

func (l *smallLab) Measure(ctx context.Context, b lab.Batch) ([]results.Trial, error) {
	if b.Jobs[0].Variant.Name == l.tooLarge {
		return nil, fmt.Errorf("%s: %w", l.tooLarge, child.ErrOutOfMemory)
	}
	b.Window = 0 // this lab runs in real time
	return l.Lab.Measure(ctx, b)
}

func TestOnlyTheBaselineAndARemedyMustFitIntoMemory(t *testing.T) {
	s := system{gains: map[string]float64{"calls=batched": 2}}
	screenWithout := func(name string) (*study.Runner, error) {
		l := &smallLab{Lab: labtest.Lab{Complete: s.complete}, tooLarge: name}
		return explain.Screen(t.Context(), s.load(t), func(ctx context.Context, round *study.Runner) error {
			return round.Simulate(ctx, l, labtest.Discard{}, l)
		}, func(string) {})
	}
	for _, name := range []string{"baseline", "calls=batched"} {
		_, err := screenWithout(name)
		require.ErrorIs(t, err, child.ErrOutOfMemory, name)
	}

	comparison, err := screenWithout("clients=128")
	require.NoError(t, err)
	assert.Equal(t, "calls=batched", comparison.Matrix.Variants[1].Name)
	assert.False(t, comparison.Run.Experiment.Explanation.HasTried("clients"))
	require.Len(t, comparison.Run.Skipped, 1)
	assert.Equal(t, "clients=128: the trial ran out of memory", comparison.Run.Skipped[0].String())
}
