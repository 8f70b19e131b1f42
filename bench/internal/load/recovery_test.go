package load

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/timer"
)

// downUntil returns a target that is down from 1 s until back. During that time, its operations
// either block or fail immediately.
func downUntil(back time.Duration, blocks bool) *fakeTarget {
	return newFakeTarget(func(ctx context.Context, since time.Duration, _ *Op) Result {
		switch {
		case since < time.Second || since >= back:
			return sleep(ctx, time.Millisecond)
		case blocks:
			return sleep(ctx, back-since)
		}
		return Result{Err: errors.New("down")}
	})
}

func TestRecovery(t *testing.T) {
	const back = 14 * time.Second
	for _, rate := range []float64{0, 100} {
		for _, blocks := range []bool{true, false} {
			t.Run(fmt.Sprintf("rate=%v/blocks=%v", rate, blocks), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := Config{
						Clients: 4, Keys: 10, ValueSize: 16, Rate: rate,
						Duration: 4 * time.Second, DrainTimeout: 2 * time.Second, RecoveryTimeout: 30 * time.Second,
					}
					r, err := Run(timer.WithFakeTime(t.Context()), c, downUntil(back, blocks), nil)
					require.NoError(t, err)
					assert.InDelta(t, back, r.ResumedAt, float64(2*probeInterval))
					if blocks {
						assert.Zero(t, r.Unfinished, "the drain must start when the target has recovered")
					}
					if rate > 0 {
						assert.EqualValues(t, 400, r.Operations+r.Errors, "probes don't count")
					} else if blocks {
						assert.Equal(t, back-time.Second, r.MaxOverrun[SmallPut])
					}

					begin := time.Now()
					r, err = Run(timer.WithFakeTime(t.Context()), c, downUntil(time.Hour, blocks), nil)
					require.NoError(t, err)
					assert.Zero(t, r.ResumedAt)
					assert.Equal(t, c.Duration+c.RecoveryTimeout, time.Since(begin))
				})
			})
		}
	}
}
