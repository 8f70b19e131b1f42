package load

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/timer"
)

// TestCompletions: completions add up to the operations of the window. The backlog of a stall
// is due in the window and answered after it.
func TestCompletions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := [2]time.Duration{3 * time.Second, 4 * time.Second}
		serve := func(since time.Duration) time.Duration {
			if since >= stall[0] && since < stall[1] {
				return stall[1] - since
			}
			return time.Millisecond
		}
		f := newFakeTarget(func(ctx context.Context, since time.Duration, _ *Op) Result { return sleep(ctx, serve(since)) })
		c := testConfig()
		c.Clients, c.Rate, c.Warmup, c.Duration, c.MaxCompletions = 4, 100, 2*time.Second, 3*time.Second, 1<<20
		r, err := Run(timer.WithFakeTime(t.Context()), c, f, nil)
		require.NoError(t, err)
		var gap, last time.Duration
		for _, done := range r.Completions {
			gap, last = max(gap, done-last), done
		}
		sorted := slices.IsSorted(r.Completions)
		if len(r.Completions) != 300 || r.Operations != 300 || !sorted {
			t.Errorf("%d completions of %d operations; sorted %v", len(r.Completions), r.Operations, sorted)
		}
		// The window begins 2 s after the fake does, so the stall is 1 s into it.
		want := time.Second
		require.GreaterOrEqual(t, gap, want, "the longest gap is %v", gap)
		require.LessOrEqual(t, gap, want+10*time.Millisecond, "the longest gap is %v", gap)
		// Too few to keep is none: half of them would show gaps that were not.
		c.MaxCompletions = 100
		if r, err = Run(timer.WithFakeTime(t.Context()), c, newFakeTarget(fixedLatency(time.Millisecond)), nil); err != nil || len(r.Completions) > 0 {
			t.Errorf("%d of %d completions kept, %v", len(r.Completions), r.Operations, err)
		}
	})
}

// Completions are incomplete if any shard dropped some.
func TestDroppedCompletions(t *testing.T) {
	for full := range 2 {
		r := newRecorder(&Config{Keys: 1, MaxCompletions: 2}, 2)
		for _, shard := range []int{0, 1} {
			r.shards[shard].record(&Op{}, &Result{}, &timing{})
		}
		assert.Len(t, r.completions(), 2)
		r.shards[full].record(&Op{}, &Result{}, &timing{})
		assert.Empty(t, r.completions(), "shard %d dropped one", full)
	}
}
