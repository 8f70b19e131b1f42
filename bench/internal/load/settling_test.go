package load

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const testRoundTrip = 100 * time.Millisecond

// wideningLink returns a handler for a link that carries 50 ops/s at first. That doubles after each
// period, until it reaches the capacity.
func wideningLink(period time.Duration, capacity float64) handler {
	var mu sync.Mutex
	var freeAt time.Duration
	return func(ctx context.Context, since time.Duration, _ *Op) Result {
		mu.Lock()
		freeAt = max(freeAt, since)
		rate := min(50*float64(int(1)<<min(20, freeAt/period)), capacity)
		freeAt += time.Duration(float64(time.Second) / rate)
		wait := freeAt - since
		mu.Unlock()
		return sleep(ctx, wait+testRoundTrip)
	}
}

// settlingPlans returns a load with a short planned warm-up, as it is in real and in virtual time.
func settlingPlans(rate float64) map[string]Plan {
	c := testPlan()
	c.Rate = rate
	c.Clients = 100
	c.Warmup = 300 * time.Millisecond
	c.WarmupRange = LengthRange{Min: c.Warmup, Max: 10 * time.Second}
	counted := c
	counted.Counting = &Counting{}
	return map[string]Plan{"real time": c, "counted": counted}
}

func TestWindowBeginsInTheSteadyState(t *testing.T) {
	for _, rate := range []float64{0, 500} {
		for name, c := range settlingPlans(rate) {
			r := runInFakeTime(t, c, wideningLink(3*testRoundTrip, 2000))
			assert.InEpsilon(t, testRoundTrip, r.ResponseAll().Max(), 0.05, "%s, rate %v", name, rate)
			assert.Less(t, r.Plan.Warmup, 6*time.Second, "%s, rate %v", name, rate)
			assert.Nil(t, r.Shortfall, "%s, rate %v", name, rate)
		}
	}
}

// The target settles between two snapshots, but the window must begin with one to cover whole cycles.
func TestWarmupEndsOnARareEventAfterSettling(t *testing.T) {
	c := settlingPlans(500)["counted"]
	c.Counting.RareEvents = rareEventsAt(0.5, 7)
	r := runInFakeTime(t, c, wideningLink(3*testRoundTrip, 2000))
	assert.InDelta(t, 7.7, r.Plan.Warmup.Seconds(), 0.5)
	assert.Nil(t, r.Shortfall)
}

func TestWarmupEndsIfNothingImproves(t *testing.T) {
	const ms = time.Millisecond
	for target, tt := range map[string]struct {
		handle  func() handler
		longest time.Duration
	}{
		"steady":     {handle: func() handler { return fixedLatency(testRoundTrip) }, longest: 300 * ms},
		"overloaded": {handle: func() handler { return wideningLink(time.Hour, 50) }, longest: 1700 * ms},
	} {
		for name, c := range settlingPlans(200) {
			r := runInFakeTime(t, c, tt.handle())
			assert.LessOrEqual(t, r.Plan.Warmup, tt.longest, "%s, %s", target, name)
			assert.Nil(t, r.Shortfall, "%s, %s", target, name)
		}
	}
}

func TestNoiseHardlyProlongsTheWarmup(t *testing.T) {
	const trials, planned = 200, 500 * time.Millisecond
	r := rand.New(rand.NewPCG(1, 0))
	var total time.Duration
	for range trials {
		var series responseSeries
		var now time.Duration
		for check := planned; ; check += check / checksPerWindow {
			for now < check {
				now += time.Duration(r.ExpFloat64() * float64(5*time.Millisecond))
				series.add(now, time.Duration((1+r.ExpFloat64())*float64(5*time.Millisecond)))
			}
			if series.settling(now) == settled {
				break
			}
		}
		total += now
	}
	assert.Less(t, total/trials, planned*3/2)
}

func TestUnsettledWarmupIsAShortfall(t *testing.T) {
	for name, c := range settlingPlans(500) {
		c.WarmupRange.Max = 2 * time.Second
		r := runInFakeTime(t, c, wideningLink(5*testRoundTrip, 2000))
		assert.Equal(t, c.WarmupRange.Max, r.Plan.Warmup, name)
		assert.Equal(t, &Shortfall{InWarmup: true, Name: "intervals in a steady state", Count: 1, Needed: 2}, r.Shortfall)

		c.WarmupRange = LengthRange{}
		r = runInFakeTime(t, c, wideningLink(5*testRoundTrip, 2000))
		assert.Equal(t, c.Warmup, r.Plan.Warmup, name)
		assert.Nil(t, r.Shortfall, name)
	}
}

func TestStalledGetsDoNotHideThatPutsAreUnsettled(t *testing.T) {
	c := settlingPlans(500)["real time"]
	c.ReadRatio = 0.02
	c.WarmupRange.Max = 2 * time.Second
	link := wideningLink(5*testRoundTrip, 2000)
	r := runInFakeTime(t, c, func(ctx context.Context, since time.Duration, op *Op) Result {
		if op.Kind == Get {
			return sleep(ctx, time.Hour)
		}
		return link(ctx, since, op)
	})
	assert.NotNil(t, r.Shortfall)
}

// Otherwise, all repetitions would settle at the same time, and meet their events in the same
// phase.
func TestExtraWarmupFollowsTheSteadyState(t *testing.T) {
	c := settlingPlans(500)["real time"]
	without := runInFakeTime(t, c, wideningLink(testRoundTrip, 2000))
	c.ExtraWarmup = 33 * time.Millisecond
	with := runInFakeTime(t, c, wideningLink(testRoundTrip, 2000))
	assert.Equal(t, without.Plan.Warmup+c.ExtraWarmup, with.Plan.Warmup)
}

// A slowdown gives the operations that are sent in a period another latency.
type slowdown struct{ from, to, latency time.Duration }

// withSlowdowns returns a handler that has the usual latency at all other times.
func withSlowdowns(usual time.Duration, slowdowns ...slowdown) handler {
	return func(ctx context.Context, since time.Duration, _ *Op) Result {
		for _, s := range slowdowns {
			if since >= s.from && since < s.to {
				return sleep(ctx, s.latency)
			}
		}
		return sleep(ctx, usual)
	}
}

// steadyStatePlan returns an open loop of 100 ops/s, whose planned warm-up has eight intervals of 100 ms.
func steadyStatePlan() Plan {
	c := settlingPlans(100)["real time"]
	c.Warmup = 800 * time.Millisecond
	c.WarmupRange.Min = c.Warmup
	c.Interval = 100 * time.Millisecond
	c.Duration = c.Interval
	return c
}

func TestOnlyADrainingQueueProlongsTheWarmup(t *testing.T) {
	const ms = time.Millisecond
	queue := func(latency time.Duration) slowdown { return slowdown{from: 300 * ms, to: 520 * ms, latency: latency} }
	earlyQueue := slowdown{from: 50 * ms, to: 300 * ms, latency: 40 * ms}
	outlier := slowdown{from: 450 * ms, to: 460 * ms, latency: 40 * ms}
	stall := slowdown{from: 550 * ms, to: time.Hour, latency: time.Second}
	for name, tt := range map[string]struct {
		handle      handler
		isProlonged bool
	}{
		"a queue that drains":             {handle: withSlowdowns(10*ms, queue(40*ms)), isProlonged: true},
		"a tail that falls after a queue": {handle: withSlowdowns(10*ms, earlyQueue, outlier), isProlonged: true},
		"a change of less than 1 ms":      {handle: withSlowdowns(ms, queue(1900*time.Microsecond))},
		"a change of less than 5%":        {handle: withSlowdowns(50*ms, queue(52*ms))},
		"an outlier without any queue":    {handle: withSlowdowns(10*ms, outlier)},
		"a stall after a queue":           {handle: withSlowdowns(10*ms, earlyQueue, stall)},
	} {
		c := steadyStatePlan()
		assert.Equal(t, tt.isProlonged, runInFakeTime(t, c, tt.handle).Plan.Warmup > c.Warmup, name)
	}
}

// Three of their latencies would be longer than the planned warm-up.
func TestLargeValuesDoNotProlongTheWarmupOfAnOpenLoop(t *testing.T) {
	for _, readRatio := range []float64{0, 1} {
		c := steadyStatePlan()
		c.ReadRatio = readRatio
		c.Large = LargeValues{Size: testLargeSize, Ratio: 0.1}
		r := runInFakeTime(t, c, func(ctx context.Context, _ time.Duration, op *Op) Result {
			if op.Large {
				return sleep(ctx, 400*time.Millisecond)
			}
			return sleep(ctx, time.Millisecond)
		})
		assert.Equal(t, c.Warmup, r.Plan.Warmup, "read ratio %v", readRatio)
	}
}

func TestWarmupAwaitsAFirstResponseUntilTheDrainTimeout(t *testing.T) {
	c := steadyStatePlan()
	c.DrainTimeout = 2 * time.Second
	assert.Equal(t, c.DrainTimeout, runInFakeTime(t, c, fixedLatency(time.Hour)).Plan.Warmup)
}

// The warm-up waits for a snapshot, and a queue happens to be draining when that comes.
func TestTargetStaysSettled(t *testing.T) {
	c := settlingPlans(100)["counted"]
	c.Counting.RareEvents = rareEventsAt(4)
	queue := slowdown{from: 2 * time.Second, to: 3 * time.Second, latency: 40 * time.Millisecond}
	r := runInFakeTime(t, c, withSlowdowns(10*time.Millisecond, queue))
	assert.InDelta(t, 4.3, r.Plan.Warmup.Seconds(), 0.3)
	assert.Nil(t, r.Shortfall)
}
