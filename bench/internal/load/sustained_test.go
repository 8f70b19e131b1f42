package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// verdicts counts the verdicts on a link at some utilization, one for each seed.
type verdicts struct{ sustained, inconclusive, overloaded int }

// judgeLink runs a load through a model of a link. The window follows a warm-up of 1 s.
func judgeLink(c Config, utilization float64, window time.Duration, seeds int) (v verdicts) {
	const warmup, roundTrip = time.Second, 50 * time.Millisecond
	load := newNominalLoad(&c)
	bytesPerSecond := (load.rates[SmallPut]*load.sizes[SmallPut] + load.rates[LargePut]*load.sizes[LargePut]) / utilization
	layout := c.sizeLayout()
	for seed := range uint64(seeds) {
		c.Seed = seed
		var link queue
		series := &delaySeries{}
		p := newPacer(&c)
		for due, a := p.claim(); due < warmup+window; due, a = p.claim() {
			size := int(layout[a.part].Max)
			response := link.serve(due, time.Duration(float64(size)/bytesPerSecond*float64(time.Second))) + roundTrip
			if due >= warmup {
				series.add(classOf(Put, layout[a.part].isLarge), size, due-warmup, response)
			}
		}
		switch {
		case series.showsOverload(load, window):
			v.overloaded++
		case series.showsSustained(load, window):
			v.sustained++
		default:
			v.inconclusive++
		}
	}
	return v
}

func TestOnlyAnAchievedRateIsSustained(t *testing.T) {
	const window = 5 * time.Second
	large := LargeValues{Size: 4 << 20, Ratio: 0.01}
	frequent := LargeValues{Size: 1 << 20, Ratio: 0.1}
	var three SizeMix
	require.NoError(t, three.UnmarshalText([]byte("100:90+4KiB:9+1MiB:1")))
	seeds := 300
	if testing.Short() {
		seeds = 60
	}
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		Config
		hasManyArrivals bool
	}{
		"20 values":        {Config: Config{Rate: 4, ValueSize: 256}},
		"1000 values":      {Config: Config{Rate: 200, ValueSize: 256}, hasManyArrivals: true},
		"18 large values":  {Config: Config{Rate: 360, ValueSize: 256, Large: large}},
		"500 large values": {Config: Config{Rate: 1000, ValueSize: 256, Large: frequent}, hasManyArrivals: true},
		"three sizes":      {Config: Config{Rate: 360, ValueSizes: three, Keys: 300, KeyDistribution: Uniform}},
	}, "1000 values", "18 large values") {
		t.Run(name, func(t *testing.T) {
			tt.Arrivals = Random
			judge := func(utilization float64) verdicts { return judgeLink(tt.Config, utilization, window, seeds) }
			assert.Equal(t, verdicts{sustained: seeds}, judge(0.05))
			assert.Zero(t, judge(1.06).sustained)

			below, above := judge(0.8), judge(1.2)
			assert.Zero(t, below.overloaded)
			assert.Zero(t, above.sustained)
			if tt.hasManyArrivals {
				assert.Equal(t, seeds, below.sustained)
				assert.Equal(t, seeds, above.overloaded)
			}
		})
	}
}

// The link is fast enough, but the window ends before it has served a burst.
func TestBacklogAtTheEndIsInconclusive(t *testing.T) {
	const window = 4 * time.Second
	c := &Config{Rate: 100}
	for stall, want := range map[time.Duration]bool{150 * time.Millisecond: true, 400 * time.Millisecond: false} {
		var q queue
		s := seriesOf(c, window, func(due time.Duration, _ bool) time.Duration {
			if due >= window-50*time.Millisecond {
				q.freeAt = max(q.freeAt, window+stall)
			}
			return q.serve(due, time.Millisecond) + time.Second // a long round trip is no backlog
		})
		assert.Equal(t, want, s.showsSustained(newNominalLoad(c), window), stall)
	}
}

// One client sends for a second, and then has 100 ms for its backlog.
func TestVerdictOfAnOpenLoop(t *testing.T) {
	const ms = time.Millisecond
	slowAt := func(at, latency time.Duration) handler {
		return withSlowdowns(ms, slowdown{from: at, to: at + ms, latency: latency})
	}
	for name, tt := range map[string]struct {
		rate                     float64
		handle                   handler
		overloaded, inconclusive bool
	}{
		"far below the capacity":          {rate: 100, handle: fixedLatency(ms)},
		"a single operation":              {rate: 1, handle: fixedLatency(ms)},
		"twice the capacity":              {rate: 100, handle: fixedLatency(20 * ms), overloaded: true},
		"too few responses for a trend":   {rate: 100, handle: fixedLatency(400 * ms), overloaded: true},
		"a late response":                 {rate: 100, handle: slowAt(990*ms, 300*ms), inconclusive: true},
		"a lost response":                 {rate: 100, handle: slowAt(990*ms, time.Hour), inconclusive: true},
		"a stall leaves most work unsent": {rate: 100, handle: slowAt(300*ms, 2*time.Second), inconclusive: true},
	} {
		c := testPlan()
		c.Clients = 1
		c.Rate = tt.rate
		c.BacklogTimeout = 100 * ms
		r := runInFakeTime(t, c, tt.handle)
		assert.Equal(t, tt.overloaded, r.Overloaded, name)
		assert.Equal(t, tt.inconclusive, r.Inconclusive, name)
	}
}

// The rate calls for a put and a get of 1,000 bytes every 200 ms. The target keeps up with whatever it is offered.
func TestRateThatWasNeverOfferedIsNotSustained(t *testing.T) {
	const ms, window = time.Millisecond, 5 * time.Second
	load := newNominalLoad(&Config{Rate: 10, ReadRatio: 0.5, ValueSize: 1000})
	for name, tt := range map[string]struct {
		size         int
		gap, latency time.Duration
		want         bool
	}{
		"the full rate":                       {size: 1000, gap: 200 * ms, latency: ms, want: true},
		"too few operations":                  {size: 1000, gap: 500 * ms, latency: ms},
		"too few, with a long latency":        {size: 1000, gap: 500 * ms, latency: 400 * ms},
		"enough operations, but small ones":   {size: 400, gap: 200 * ms, latency: ms},
		"enough bytes, but in too few values": {size: 2500, gap: 500 * ms, latency: ms},
	} {
		gets := flow{class: SmallGet, size: tt.size, gap: tt.gap, serviceTime: tt.latency}
		puts := flow{class: SmallPut, size: tt.size, from: tt.gap / 2, gap: tt.gap, serviceTime: tt.latency}
		assert.Equal(t, tt.want, seriesOfFlows(window, gets, puts).showsSustained(load, window), name)
	}
}

func TestEarlyOperationThatEndsLastIsABacklog(t *testing.T) {
	const window = 4 * time.Second
	c := &Config{Rate: 100}
	s := seriesOf(c, window, func(due time.Duration, _ bool) time.Duration {
		if due == window/2 {
			return window
		}
		return time.Millisecond
	})
	assert.False(t, s.showsSustained(newNominalLoad(c), window))
}
