package load

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestClientsDoNotStayInStep(t *testing.T) {
	const latency = 100 * time.Millisecond
	for _, longest := range []time.Duration{0, time.Minute} {
		c := testPlan()
		c.Clients = 200
		c.Warmup = 4 * latency
		c.WarmupRange.Max = longest
		var mu sync.Mutex
		var phases [4]int
		r := runInFakeTime(t, c, func(ctx context.Context, since time.Duration, _ *Op) Result {
			mu.Lock()
			if since/latency == 10 {
				phases[4*(since%latency)/latency]++
			}
			mu.Unlock()
			return sleep(ctx, latency)
		})
		assert.InDeltaSlice(t, []int{50, 50, 50, 50}, phases[:], 20)
		assert.InEpsilon(t, 2000, r.OpsPerSecond(), 1e-6)
	}
}

func TestStaggerStaysOutOfTheWindow(t *testing.T) {
	c := testPlan()
	c.Clients = 50
	for _, c.DurationRange.Max = range []time.Duration{0, time.Minute} {
		for c.Warmup = 10 * time.Millisecond; c.Warmup < 300*time.Millisecond; c.Warmup += 35 * time.Millisecond {
			r := runInFakeTime(t, c, fixedLatency(50*time.Millisecond))
			assert.Equal(t, c.Warmup, r.Plan.Warmup)
			assert.InEpsilon(t, 1000, r.OpsPerSecond(), 1e-6, c.Warmup)
		}
	}
}
