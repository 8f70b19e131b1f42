package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// These tests hold the rules of docs/tuning.md under the loads next to the one that shows them best.

// adviceLoad is a closed loop of puts.
type adviceLoad struct {
	clients, valueSize int
	delay              time.Duration // of a round trip or an fsync
}

// forNeighbors runs test with the load, and with a quarter and four times each of its factors. With
// -short, it leaves out these neighbors.
func (l adviceLoad) forNeighbors(t *testing.T, test func(*testing.T, adviceLoad)) {
	t.Helper()
	loads := []adviceLoad{l}
	if !testing.Short() {
		loads = append(loads,
			adviceLoad{clients: l.clients / 4, valueSize: l.valueSize, delay: l.delay},
			adviceLoad{clients: l.clients * 4, valueSize: l.valueSize, delay: l.delay},
			adviceLoad{clients: l.clients, valueSize: l.valueSize / 4, delay: l.delay},
			adviceLoad{clients: l.clients, valueSize: l.valueSize * 4, delay: l.delay},
			adviceLoad{clients: l.clients, valueSize: l.valueSize, delay: l.delay / 4},
			adviceLoad{clients: l.clients, valueSize: l.valueSize, delay: l.delay * 4},
		)
	}
	for _, load := range loads {
		name := fmt.Sprintf("%d clients, %d bytes, %v", load.clients, load.valueSize, load.delay)
		t.Run(name, func(t *testing.T) { test(t, load) })
	}
}

// expectLatency checks that the mean latency of a put lies between the bounds.
func (l adviceLoad) expectLatency(t *testing.T, settings string, shortest, longest time.Duration) {
	t.Helper()
	t.Log(settings)
	results := virtualLoad{
		settings: settings,
		flows:    []flow{{op: putOp(l.valueSize), clients: l.clients}},
		warmup:   max(2*longest, 7*l.delay), // outlasts slow start
		duration: 2 * longest,
	}.run(t)
	wantThroughputBetween(float64(l.clients), shortest, longest)(t, results[0])
}

func TestUnaryChunksMustHoldAllWritesInFlight(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksMetrics)
	base := adviceLoad{clients: 12, valueSize: 4 << 10, delay: 40 * time.Millisecond}
	base.forNeighbors(t, func(t *testing.T, l adviceLoad) {
		link := fmt.Sprintf("link-delay=%v packing=entry ", l.delay/2)
		unary := func(values int) string {
			return link + fmt.Sprintf("peer-transport=unary chunk-size=%d", values*(l.valueSize+packOverhead))
		}
		oneByOne := time.Duration(l.clients) * l.delay
		l.expectLatency(t, unary(1), oneByOne, oneByOne)
		l.expectLatency(t, unary(l.clients), l.delay, 2*l.delay)
		// A stream needs one round trip, even under a limit that no value fits.
		l.expectLatency(t, link+fmt.Sprintf("max-message-size=%d", l.valueSize), l.delay, l.delay)
	})
}

func TestWindowOfTwiceTheBandwidthDelayProductFillsTheLink(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksMetrics)
	base := adviceLoad{clients: 16, valueSize: 16 << 10, delay: 80 * time.Millisecond}
	base.forNeighbors(t, func(t *testing.T, l adviceLoad) {
		window := int(2 * linkBandwidth * l.delay.Seconds())
		settings := slowLink + fmt.Sprintf("link-delay=%v grpc-window=%d append-size=1KiB", l.delay/2, window)
		// Either the link is always busy, or the clients are too few to wait for each other.
		latency := max(transmissionTime(l.clients*l.valueSize), l.delay+transmissionTime(l.valueSize))
		l.expectLatency(t, settings, latency, latency)
	})
}

func TestAdaptiveBatchingGivesPromptClientsOneFsync(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksMetrics)
	base := adviceLoad{clients: 16, valueSize: 256, delay: 40 * time.Millisecond}
	base.forNeighbors(t, func(t *testing.T, l adviceLoad) {
		results := virtualLoad{
			settings: fmt.Sprintf("storage=wal disk-delay=%v batching=adaptive", l.delay),
			flows:    []flow{{op: putOp(l.valueSize), clients: l.clients, stagger: l.delay}},
			warmup:   25 * l.delay, // the leader first has to observe the load
			duration: 4 * l.delay,
		}.run(t)
		wantThroughput(float64(l.clients), l.delay)(t, results[0])
	})
}

// Clients need not return at once, as long as they return together.
func TestLingeringGivesDistantClientsOneFsync(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksMetrics)
	base := adviceLoad{clients: 16, valueSize: 256, delay: 40 * time.Millisecond}
	base.forNeighbors(t, func(t *testing.T, l adviceLoad) {
		linger := fmt.Sprintf("batching=linger linger=%v batch-count=%d", 3*l.delay, l.clients)
		results := virtualLoad{
			settings: fmt.Sprintf("storage=wal disk-delay=%v %s", l.delay, linger),
			flows:    []flow{{op: putOp(l.valueSize), clients: l.clients, pause: l.delay * 6 / 5}},
			warmup:   10 * l.delay,
			duration: 5 * l.delay,
		}.run(t)
		assert.InEpsilon(t, l.delay, results[0].mean(), 0.05)
	})
}
