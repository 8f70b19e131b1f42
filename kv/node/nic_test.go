package node

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// One packet for each client takes longer than any election timeout, so taking turns would not do.
func TestHeartbeatsSurviveASaturatedInterface(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksMetrics)
	const connections, size, window = 160, 4 << 10, 3 * time.Second
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 7, "nic-bandwidth", "200kB/s", "election-ticks", "5")
		leader := c.members[0]
		writer := c.newClient(t, 1, true)
		require.NoError(t, putOp(size)(t.Context(), writer, 0))

		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer cancel()
		clients.Go(func() { _ = putOp(1<<20)(ctx, writer, 1) })
		for range connections {
			cl := c.newClient(t, 1, true)
			clients.Go(func() {
				for ctx.Err() == nil {
					_, _ = cl.Get(ctx, []byte{'k', 0}, client.ReadStale)
				}
			})
		}

		before := totalCounters(t, leader)["nic_busy_nanos"]
		for start := time.Now(); time.Since(start) < window; time.Sleep(10 * time.Millisecond) {
			for _, m := range c.members {
				require.EqualValues(t, 1, m.Leader(), "node %d after %v", m.ID(), time.Since(start))
			}
		}
		assert.InEpsilon(t, float64(window), totalCounters(t, leader)["nic_busy_nanos"]-before, 0.01)
	})
}

func TestForwardingAndHTTPCrossTheInterface(t *testing.T) {
	const size, transmission = 100_000, 100 * time.Millisecond
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := newVirtualCluster(t)
		c.members = startCluster(t, 3, func(o *Options) {
			c.withSettings(t, "nic-bandwidth", "1MB/s", "http-addr", hostOf(o.Config.ID)+":3")(o)
			o.HTTPListener = c.Listen(o.Config.HTTPAddr)
		})
		wantTransmissions := func(name string, count float64, op func() error) {
			time.Sleep(time.Second)
			start := time.Now()
			require.NoError(t, op(), name)
			assert.InEpsilon(t, count*transmission.Seconds(), time.Since(start).Seconds(), 0.05, name)
		}

		follower := c.newClient(t, 2, true)
		wantTransmissions("forwarded put", 1+2, func() error { return putOp(size)(t.Context(), follower, 'a') })
		wantTransmissions("get from a follower", 1, func() error {
			_, err := follower.Get(t.Context(), []byte("ka"), client.ReadFollower)
			return err
		})
		wantTransmissions("HTTP", 1, func() error {
			transport := &http.Transport{
				DisableKeepAlives: true, // so the node closes the connection right after its last write
				DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
					return c.Dialer("127.0.2.1")(ctx, address)
				},
			}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+hostOf(1)+":3/v1/keys/ka", nil)
			require.NoError(t, err)
			resp, err := transport.RoundTrip(req)
			require.NoError(t, err)
			defer func() { _ = resp.Body.Close() }()
			_, err = io.CopyN(io.Discard, resp.Body, size)
			return err
		})
	})
}

// A node that stops lifts the limit of its interface, which must not speed up the last bytes of a killed one.
func TestKilledNodeLosesTheQueueOfItsInterface(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3, "nic-bandwidth", "100kB/s")
		writer := c.newClient(t, 1, true)
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Millisecond)
		defer cancel()
		require.Error(t, putOp(10_000)(ctx, writer, 'a'), "two copies take 200 ms")

		start := time.Now()
		c.members[0].Kill()
		assert.Zero(t, time.Since(start), "the kill has waited for the interface")

		c.untilNewLeader(t)
		got, err := c.newClient(t, 2, true).Get(t.Context(), []byte("ka"), client.ReadLinearizable)
		require.NoError(t, err)
		assert.False(t, got.GetFound())
	})
}
