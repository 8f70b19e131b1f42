package replica

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// modelLink is the path to a quorum: a queue in front of a link, and a disk with group commit.
type modelLink struct {
	bytesPerSecond float64
	rtt, jitter    time.Duration
	fsync          time.Duration

	fsyncJitter time.Duration // the maximum of a uniformly distributed addition to each fsync
	stall       time.Duration // is added to the share stallRatio of the fsyncs
	stallRatio  float64
	// crossTraffic is the largest share of the bandwidth that others take. It changes every 50 ms.
	crossTraffic float64
}

func (l modelLink) drawFsync(rng *rand.Rand) time.Duration {
	d := l.fsync + time.Duration(rng.Float64()*float64(l.fsyncJitter))
	if rng.Float64() < l.stallRatio {
		d += l.stall
	}
	return d
}

// windowModel sends chunks over a modelLink as fast as a window admits them, in virtual time.
type windowModel struct {
	window     chunkWindow
	rng        *rand.Rand
	now        time.Duration
	step       time.Duration // between two runs of the core
	linkFreeAt time.Duration
	syncFrom   time.Duration // when the latest fsync starts
	syncedAt   time.Duration // when it ends
	inFlight   []modelChunk
}

func newWindowModel(chunkSize int, step time.Duration) *windowModel {
	return &windowModel{window: newChunkWindow(chunkSize), rng: rand.New(rand.NewPCG(1, 1)), step: step}
}

type modelChunk struct {
	sentChunk
	commitAt time.Duration
}

// run returns the fraction of the link's bandwidth that was used, and the 99th percentile of the time
// that a small write would have waited for the link.
func (m *windowModel) run(link modelLink, duration time.Duration) (utilization float64, wait time.Duration) {
	var committed int
	var waits []time.Duration
	for end := m.now + duration; m.now < end; m.now += m.step {
		for ; len(m.inFlight) > 0 && m.inFlight[0].commitAt <= m.now; m.inFlight = m.inFlight[1:] {
			m.window.committed(m.inFlight[0].sentChunk, m.now)
			committed += m.window.chunkSize
		}
		for ok, _ := m.window.admits(m.now); ok; ok, _ = m.window.admits(m.now) {
			m.send(link)
		}
		waits = append(waits, max(0, m.linkFreeAt-m.now))
	}
	slices.Sort(waits)
	return float64(committed) / duration.Seconds() / link.bytesPerSecond, waits[len(waits)*99/100]
}

func (m *windowModel) send(link modelLink) {
	size := m.window.chunkSize
	start := max(m.linkFreeAt, m.now)
	taken := link.crossTraffic * rand.New(rand.NewPCG(uint64(start/(50*time.Millisecond)), 1)).Float64()
	m.linkFreeAt = start + time.Duration(float64(size)/(link.bytesPerSecond*(1-taken))*1e9)
	arrival := m.linkFreeAt + link.rtt/2 + time.Duration(m.rng.Float64()*float64(link.jitter))
	if arrival > m.syncFrom {
		m.syncFrom = max(m.syncedAt, arrival)
		m.syncedAt = m.syncFrom + link.drawFsync(m.rng)
	}
	m.inFlight = append(m.inFlight, modelChunk{
		sentChunk: m.window.proposed(size, m.now),
		commitAt:  m.syncedAt + link.rtt/2,
	})
}

// The window fills a link without a long queue, whatever the link was like before.
func TestWindowFollowsTheLink(t *testing.T) {
	const ms = time.Millisecond
	links := []struct {
		modelLink
		maxWait time.Duration
	}{
		{modelLink: modelLink{bytesPerSecond: 50e6, rtt: 4 * ms}, maxWait: 8 * ms},
		{modelLink: modelLink{bytesPerSecond: 50e6, rtt: 30 * ms}, maxWait: 15 * ms},
		{modelLink: modelLink{bytesPerSecond: 50e6, rtt: 50 * ms}, maxWait: 20 * ms},
		{modelLink: modelLink{bytesPerSecond: 5e6, rtt: 4 * ms}, maxWait: 53 * ms}, // four chunks
		{modelLink: modelLink{bytesPerSecond: 1e9, rtt: ms}, maxWait: 3 * ms},
		{modelLink: modelLink{bytesPerSecond: 50e6, rtt: 15 * ms, jitter: 10 * ms}, maxWait: 25 * ms},
		{modelLink: modelLink{bytesPerSecond: 50e6, rtt: ms, fsync: 10 * ms}, maxWait: 20 * ms},
	}
	for _, before := range testutil.FewIfShort(t, links) {
		for _, link := range links {
			m := newWindowModel(64<<10, ms/5)
			m.run(before.modelLink, time.Second)
			if before != link {
				m.run(link.modelLink, 6*time.Second)
			}
			utilization, wait := m.run(link.modelLink, 3*time.Second)
			assert.Greater(t, utilization, 0.85, "%v after %v", link, before)
			assert.Less(t, wait, link.maxWait, "%v after %v", link, before)
		}
	}
}

// A busy leader gets to its timers late, and then has to propose several chunks at once.
func TestWindowToleratesLateTimers(t *testing.T) {
	const ms = time.Millisecond
	link := modelLink{bytesPerSecond: 50e6, rtt: 50 * ms}
	for _, step := range []time.Duration{2 * ms, 4 * ms, 10 * ms} {
		m := newWindowModel(64<<10, step)
		m.run(link, 2*time.Second)
		utilization, wait := m.run(link, 3*time.Second)
		assert.Greater(t, utilization, 0.85, "every %v", step)
		assert.Less(t, wait, 20*ms+2*step, "every %v", step)
	}
}

// Jitter is not taken for a queue, and a queue is not taken for jitter.
func TestWindowToleratesJitter(t *testing.T) {
	const ms = time.Millisecond
	var (
		steady     = modelLink{bytesPerSecond: 50e6, rtt: 4 * ms}
		unevenDisk = modelLink{bytesPerSecond: 50e6, rtt: ms, fsync: 2 * ms, fsyncJitter: 16 * ms}
		unevenLink = modelLink{bytesPerSecond: 50e6, rtt: 2 * ms, jitter: 36 * ms}
		narrow     = modelLink{bytesPerSecond: 5e6, rtt: 2 * ms, jitter: 36 * ms}
		shared     = modelLink{bytesPerSecond: 50e6, rtt: 10 * ms, crossTraffic: 0.9}
	)
	stalling := func(stall time.Duration, ratio float64) modelLink {
		return modelLink{bytesPerSecond: 50e6, rtt: ms, fsync: 2 * ms, stall: stall, stallRatio: ratio}
	}
	for _, tt := range []struct {
		name           string
		before         modelLink // if set, the link until 3 s before the measurement
		link           modelLink
		chunkSize      int // 0 means 64 KiB
		minUtilization float64
		maxWait        time.Duration
	}{
		{name: "uneven disk", link: unevenDisk, minUtilization: 0.9, maxWait: 45 * ms},
		{name: "small chunks", link: unevenDisk, chunkSize: 16 << 10, minUtilization: 0.9, maxWait: 45 * ms},
		{name: "large chunks", link: unevenDisk, chunkSize: 256 << 10, minUtilization: 0.9, maxWait: 55 * ms},
		{name: "uneven link", link: unevenLink, minUtilization: 0.8, maxWait: 45 * ms},
		{name: "half of the fsyncs are slow", link: stalling(18*ms, 0.5), minUtilization: 0.9, maxWait: 65 * ms},
		// This is the weak spot: the few fast fsyncs set the base latency, but add little deviation.
		{name: "most fsyncs are slow", link: stalling(18*ms, 0.9), minUtilization: 0.25, maxWait: 65 * ms},
		// The disk is stalled for a quarter of the time. No window should try to make up for that.
		{name: "rare long stalls", link: stalling(300*ms, 0.002), minUtilization: 0.65, maxWait: 15 * ms},
		{name: "jitter starts", before: steady, link: unevenDisk, minUtilization: 0.9, maxWait: 45 * ms},
		{name: "jitter ends", before: unevenLink, link: steady, minUtilization: 0.9, maxWait: 8 * ms},
		// A chunk then takes 13 ms, so a queue forms beside the jitter.
		{name: "uneven link loses bandwidth", before: unevenLink, link: narrow, minUtilization: 0.9, maxWait: 75 * ms},
		// Others leave 55% of the link on average. The longer the queue, the more its latency varies.
		{name: "cross traffic", link: shared, minUtilization: 0.5, maxWait: 80 * ms},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := newWindowModel(cmp.Or(tt.chunkSize, 64<<10), ms/5)
			m.run(cmp.Or(tt.before, tt.link), 3*time.Second)
			m.run(tt.link, 3*time.Second)
			utilization, wait := m.run(tt.link, 10*time.Second)
			t.Logf("utilization %.2f, wait %v", utilization, wait.Round(ms))
			assert.Greater(t, utilization, tt.minUtilization)
			assert.Less(t, wait, tt.maxWait)
		})
	}
}
