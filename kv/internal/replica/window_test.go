package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// modelLink is the path to a quorum: a queue in front of a link, and a disk with group commit.
type modelLink struct {
	bytesPerSecond float64
	rtt, jitter    time.Duration
	fsync          time.Duration
}

// windowModel sends chunks over a modelLink as fast as a window admits them, in virtual time.
type windowModel struct {
	window     chunkWindow
	rng        *rand.Rand
	now        time.Duration
	step       time.Duration // between two runs of the core
	linkFreeAt time.Duration
	syncedAt   time.Duration // when the latest fsync ends
	inFlight   []modelChunk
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
	m.linkFreeAt = max(m.linkFreeAt, m.now) + time.Duration(float64(size)/link.bytesPerSecond*1e9)
	arrival := m.linkFreeAt + link.rtt/2 + time.Duration(m.rng.Float64()*float64(link.jitter))
	if arrival > m.syncedAt-link.fsync {
		m.syncedAt = max(m.syncedAt, arrival) + link.fsync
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
	for _, before := range links {
		for _, link := range links {
			m := windowModel{window: newChunkWindow(64 << 10), rng: rand.New(rand.NewPCG(1, 1)), step: ms / 5}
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
		m := windowModel{window: newChunkWindow(64 << 10), rng: rand.New(rand.NewPCG(1, 1)), step: step}
		m.run(link, 2*time.Second)
		utilization, wait := m.run(link, 3*time.Second)
		assert.Greater(t, utilization, 0.85, "every %v", step)
		assert.Less(t, wait, 20*ms+2*step, "every %v", step)
	}
}
