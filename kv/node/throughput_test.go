package node

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// closedLoop is a load of puts on three nodes whose links to each other have a round-trip time.
type closedLoop struct {
	settings  string // names and values, separated by spaces
	roundTrip time.Duration
	clients   int
	valueSize int
	puts      int           // per client, after one that warms up
	pause     time.Duration // before each put; does not count as its latency
}

// run returns the puts per second that follow from the mean latency. Virtual time has an infinitely
// fast CPU, so only links and disks limit them.
func (l closedLoop) run(t *testing.T) (perSecond float64) {
	synctest.Test(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3, strings.Fields(l.settings)...)
		for _, from := range c.members {
			for _, to := range c.members {
				route := testutil.Route{From: hostOf(from.ID()), To: hostOf(to.ID())}
				c.SetLinks(testutil.Link{Delay: l.roundTrip / 2}, route)
			}
		}
		cl := c.newClient(t, 1, true)
		value := make([]byte, l.valueSize)
		var total atomic.Int64
		var clients sync.WaitGroup
		for client := range l.clients {
			clients.Go(func() {
				for i := range 1 + l.puts {
					time.Sleep(l.pause)
					start := time.Now()
					_, err := cl.Put(t.Context(), []byte{'k', byte(client)}, value)
					assert.NoError(t, err)
					if i > 0 {
						total.Add(int64(time.Since(start)))
					}
				}
			})
		}
		clients.Wait()
		meanLatency := time.Duration(total.Load()).Seconds() / float64(l.clients*l.puts)
		perSecond = float64(l.clients) / meanLatency
	})
	return perSecond
}

// TestThroughputMatchesArithmetic holds results that a link or a disk limits near their ideal values.
// A variant that falls short of its ideal would lose a comparison through a fault of ours.
func TestThroughputMatchesArithmetic(t *testing.T) {
	const (
		roundTrip = 10 * time.Millisecond
		perSecond = float64(time.Second / roundTrip)
		unary     = "peer-transport unary "
	)
	small := func(settings string) closedLoop {
		return closedLoop{settings: settings, roundTrip: roundTrip, clients: 64, valueSize: 256, puts: 15}
	}
	large := func(settings string) closedLoop { // eight chunks
		return closedLoop{
			settings: settings + " chunk-size 16KiB", roundTrip: roundTrip, clients: 1, valueSize: 120 << 10, puts: 5,
		}
	}
	for _, tt := range []struct {
		name  string
		load  closedLoop
		ideal float64 // puts per second
		best  float64 // if lucky timing can exceed the ideal, the most that it can give
	}{
		{name: "stream, small values", load: small(""), ideal: 64 * perSecond},
		{name: "stream, large values", load: large(""), ideal: perSecond},
		// A put waits for the RPC in flight, unless it arrives just in time, and then for its own. The
		// lower bound is 0.45 times the stream's ideal.
		{name: "unary, small values", load: small(unary), ideal: 64 * perSecond / 2, best: 64 * perSecond},
		{
			name: "unary, small values, shared lane", ideal: 64 * perSecond / 2, best: 64 * perSecond,
			load: small(unary + "lanes shared codec proto chunking none"),
		},
		{name: "unary, large values", load: large(unary), ideal: perSecond / 8},
		{
			// Each put starts while the commit index of the previous one is in flight.
			name: "unary, idle lane", ideal: perSecond,
			load: closedLoop{
				settings: unary, roundTrip: roundTrip, clients: 1, valueSize: 256, puts: 20, pause: roundTrip / 2,
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.load.run(t)
			t.Logf("%.1f puts/s, ideal %.1f", got, tt.ideal)
			assert.GreaterOrEqual(t, got, 0.9*tt.ideal)
			assert.LessOrEqual(t, got, max(tt.ideal, tt.best))
		})
	}
}
