package load

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// mixedOpenLoop offers 50 gets and 50 puts per second, for 4 s after a warm-up of 2 s.
func mixedOpenLoop() Plan {
	c := testPlan()
	c.MaxClients = 1000
	c.Rate = 100
	c.ReadRatio = 0.5
	c.Warmup = 2 * time.Second
	c.Duration = 4 * time.Second
	return c
}

// stallsPuts returns a handler that holds the puts of some period until its end.
func stallsPuts(from, to time.Duration) handler {
	return func(ctx context.Context, since time.Duration, op *Op) Result {
		if op.Kind == Put && since >= from && since < to {
			return sleep(ctx, to-since)
		}
		return sleep(ctx, time.Millisecond)
	}
}

func TestBacklogOfTheWarmupDoesNotRaiseThroughputAboveTheRate(t *testing.T) {
	r := runInFakeTime(t, mixedOpenLoop(), stallsPuts(time.Second, 3*time.Second))
	assert.EqualValues(t, 400, r.Operations)
	assert.InEpsilon(t, 100, r.OpsPerSecond(), 1e-6)
}

func TestLatePutLowersThroughputByOneOperation(t *testing.T) {
	const due = 5990 * time.Millisecond
	r := runInFakeTime(t, mixedOpenLoop(), func(ctx context.Context, since time.Duration, _ *Op) Result {
		if since == due {
			return sleep(ctx, 4*time.Second)
		}
		return sleep(ctx, time.Millisecond)
	})
	assert.InEpsilon(t, 399.0/4, r.OpsPerSecond(), 0.001)
}

func TestStalledPutsDoNotLowerTheThroughputOfGets(t *testing.T) {
	r := runInFakeTime(t, mixedOpenLoop(), stallsPuts(4*time.Second, 10*time.Second))
	assert.Zero(t, r.EdgeOperations[SmallGet])
	assert.InEpsilon(t, 50+25, r.OpsPerSecond(), 0.01)
}

// Nearly all bytes of this load are in values that the window is too short to see.
func TestWindowWithoutTheRareSizeHasNoThroughput(t *testing.T) {
	c := testPlan()
	c.ValueSizes = parseMix(t, "100:90000+200:9999+1GB:1")
	r := runInFakeTime(t, c, fixedLatency(10*time.Millisecond))
	assert.True(t, r.ThroughputUnknown)
	assert.InEpsilon(t, minRare*100_000/400, r.SufficientWindow().Seconds(), 0.02)
}
