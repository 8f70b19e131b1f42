package explain_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
)

func TestErrorInAnyRoundEndsTheScreening(t *testing.T) {
	s := system{
		flags:   "preset=etcd disk-delay=10ms link-delay=1ms lanes=shared packing=packed",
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
	s := system{flags: "chunking=none", cures: "chunking=fragment"}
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
