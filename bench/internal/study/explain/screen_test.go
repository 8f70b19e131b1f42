package explain_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

func TestInterruptEndsTheScreeningOfAStalledLoad(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := system{flags: "chunking=none", cures: "chunking=fragment"}
	rounds := 0
	_, err := explain.Screen(ctx, s.load(t), func(ctx context.Context, round *study.Runner) error {
		rounds++
		(&labtest.Lab{Complete: s.complete}).Run(t, round)
		cancel()
		return ctx.Err()
	}, func(string) {})
	require.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, 1, rounds)
}
