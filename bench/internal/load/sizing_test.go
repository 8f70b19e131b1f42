package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// sizedConfig has the planned lengths of a single load.
func sizedConfig() Config {
	c := testConfig()
	c.Warmup = 500 * time.Millisecond
	c.Duration = 10 * time.Second
	c.ExtendsWarmup = true
	c.ExtendsWindow = true
	c.Sizing = &Sizing{EndsEarly: true, SetsInterval: true, BytesPerOperation: 256}
	return c
}

func TestSizedLengths(t *testing.T) {
	const (
		ms = time.Millisecond
		s  = time.Second
	)
	fast := Pace{Latency: ms, Throughput: 50_000}
	slow := Pace{Latency: 100 * ms, Throughput: 100}
	snapshots := func(operations float64, each time.Duration) func(*Config) {
		return func(c *Config) {
			c.Sizing.SnapshotOperations = operations
			c.Sizing.SnapshotTime = each
		}
	}
	large := func(ratio float64) func(*Config) {
		return func(c *Config) { c.Large = LargeValues{Size: 1 << 20, Ratio: ratio} }
	}
	for name, tt := range map[string]struct {
		pace           Pace
		change         func(*Config)
		warmup, window time.Duration
	}{
		"20,000 operations": {pace: fast, warmup: 100 * ms, window: 400 * ms},
		"40 latencies":      {pace: Pace{Latency: 40 * ms, Throughput: 50_000}, warmup: 400 * ms, window: 1600 * ms},
		"as planned":        {pace: slow, warmup: 500 * ms, window: 10 * s},
		"10 slow latencies": {pace: Pace{Latency: 30 * s, Throughput: 1}, warmup: 90 * s, window: 300 * s},
		"no response":       {pace: Pace{Latency: 100 * s}, warmup: maxSizedWarmup, window: maxSizedWindow},
		"1 GiB": {
			pace: Pace{Latency: ms, Throughput: 256}, change: func(c *Config) { c.Sizing.BytesPerOperation = 4 << 20 },
			warmup: 250 * ms, window: s,
		},
		"fixed window": {pace: fast, change: func(c *Config) { c.ExtendsWindow = false }, warmup: 100 * ms, window: 10 * s},
		"fixed warm-up": {
			pace: fast, change: func(c *Config) { c.ExtendsWarmup = false }, warmup: 500 * ms, window: 400 * ms,
		},
		"uneven": {pace: fast, change: func(c *Config) { c.Sizing.EndsEarly = false }, warmup: 500 * ms, window: 10 * s},

		"200 large values": {pace: fast, change: large(0.004), warmup: 250 * ms, window: s},
		"100 large values": {pace: slow, change: large(0.004), warmup: 63 * s, window: 250 * s},
		"12 of a mix in an open loop": {
			pace: slow, change: func(c *Config) { c.Rate = 100; c.ValueSizes = SizeMix{{Weight: 999}, {Weight: 1}} },
			warmup: 30 * s, window: 120 * s,
		},
		"40 losses": {
			pace: slow, change: func(c *Config) { c.Sizing.LossesPerOperation = 0.01 }, warmup: 40 * s, window: 40 * s,
		},
		"slow start":           {pace: fast, change: func(c *Config) { c.Sizing.MinWarmup = s }, warmup: s, window: 400 * ms},
		"negligible snapshots": {pace: fast, change: snapshots(200_000, 10*ms), warmup: 100 * ms, window: 400 * ms},
		"3 snapshots":          {pace: slow, change: snapshots(1000, s), warmup: 11 * s, window: 30 * s},
		"long snapshots":       {pace: slow, change: snapshots(1000, 5*s), warmup: 15 * s, window: 100 * s},
	} {
		c := sizedConfig()
		if tt.change != nil {
			tt.change(&c)
		}
		warmup, window := c.LengthsFor(tt.pace)
		assert.Equal(t, tt.warmup, warmup, name)
		assert.Equal(t, tt.window, window, name)
	}
}

func TestSizedLoadEndsEarly(t *testing.T) {
	c := sizedConfig()
	c.Clients = 50
	r := runInFakeTime(t, c, fixedLatency(time.Millisecond))
	assert.InEpsilon(t, 20_000, r.Operations, 0.05)
	assert.InEpsilon(t, 5000, r.WarmupOperations, 0.15)
	assert.Len(t, r.Intervals, 10)
}

func TestSizedLoadAwaitsSlowOperations(t *testing.T) {
	c := sizedConfig()
	c.Clients = 2
	r := runInFakeTime(t, c, fixedLatency(41*time.Second))
	assert.GreaterOrEqual(t, r.Window(), 410*time.Second)
	assert.Zero(t, r.Unfinished)
	assert.InEpsilon(t, 2.0/41, r.OpsPerSecond(), 0.01)
	assert.InEpsilon(t, 41*time.Second, r.ResponseAll().ValueAtPercentile(50), 0.01)
}
