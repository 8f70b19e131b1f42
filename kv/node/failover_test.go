package node

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/internal/storage/storagetest"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// virtualCluster is a cluster on an in-memory network, for tests in virtual time. Node 1 leads, and
// the election timeout is one second.
type virtualCluster struct {
	*simnet.Network

	members []*testNode
	disks   map[uint64]*storagetest.FS // by node ID, with storage=wal
}

func hostOf(id uint64) string { return fmt.Sprintf("127.0.1.%d", id) }

// startVirtualCluster starts a cluster with settings of the form name, value, name, value.
func startVirtualCluster(t *testing.T, nodes int, settings ...string) *virtualCluster {
	t.Helper()
	c := newVirtualCluster(t)
	c.members = startCluster(t, nodes, c.withSettings(t, settings...))
	t.Cleanup(c.Heal)
	time.Sleep(time.Second)
	return c
}

// newVirtualCluster returns a cluster that has no nodes yet.
func newVirtualCluster(t *testing.T) *virtualCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets the network deliver what the stopped nodes sent last
	return &virtualCluster{Network: simnet.New(1), disks: map[uint64]*storagetest.FS{}}
}

// withSettings returns an option that puts a node on the network of c, and applies the settings.
func (c *virtualCluster) withSettings(t *testing.T, settings ...string) func(*Options) {
	return func(o *Options) {
		host := hostOf(o.Config.ID)
		setting.SetDefaults(&o.Hardware)
		o.Config.Tick = 100 * time.Millisecond
		o.Config.Advertise = host + ":1"
		o.Config.AdvertisePeer = host + ":2"
		o.ClientListener = c.Listen(o.Config.Advertise)
		o.PeerListener = c.Listen(o.Config.AdvertisePeer)
		o.ClientDial = c.Dialer(host)
		o.PeerDial = c.Dialer(host)
		for i := 0; i < len(settings); i += 2 {
			require.NoError(t, setOption(o, settings[i], settings[i+1]))
		}
		if o.Config.Storage == StorageWAL {
			c.disks[o.Config.ID] = storagetest.New()
			o.Config.DataDir = nodeDir
			o.fs = c.disks[o.Config.ID]
		}
	}
}

// setOption assigns a setting of the node or of its hardware.
func setOption(o *Options, name, value string) error {
	if s, ok := setting.Lookup(&o.Hardware, name); ok {
		return s.Set(value)
	}
	return o.Config.Set(name, value)
}

// resetAndRefuse makes the leader look crashed to the given followers until Heal is called.
func (c *virtualCluster) resetAndRefuse(followers ...uint64) {
	for _, id := range followers {
		routes := []simnet.Route{{From: hostOf(1), To: hostOf(id)}, {From: hostOf(id), To: hostOf(1)}}
		c.SetLinks(simnet.Link{Refusing: true}, routes...)
		for _, route := range routes {
			c.Reset(route)
		}
	}
}

// newClient returns a client that only talks to the given node.
func (c *virtualCluster) newClient(t *testing.T, id uint64, unary bool) *client.Client {
	t.Helper()
	cl, err := client.New(client.Config{
		Endpoints:     []string{hostOf(id) + ":1"},
		EndpointsOnly: true,
		Unary:         unary,
		RetryTimeout:  -1,
		DialOptions:   []grpc.DialOption{grpc.WithContextDialer(c.Dialer("127.0.2.1"))},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// untilNewLeader returns how long it takes until the last node follows a node other than node 1.
func (c *virtualCluster) untilNewLeader(t *testing.T) time.Duration {
	t.Helper()
	start := time.Now()
	for c.members[len(c.members)-1].Leader() <= 1 {
		require.Less(t, time.Since(start), time.Minute, "no leader was elected")
		time.Sleep(100 * time.Microsecond)
	}
	return time.Since(start)
}

func TestFailureDetector(t *testing.T) {
	for _, tt := range []struct {
		name       string
		nodes      int
		settings   []string
		poweredOff bool
		wantFast   bool
	}{
		{name: "crash", nodes: 3, wantFast: true},
		{name: "five nodes", nodes: 5, wantFast: true},
		{name: "unary", nodes: 3, settings: []string{"peer-transport", "unary"}, wantFast: true},
		{name: "shared lane", nodes: 3, settings: []string{"lanes", "shared"}, wantFast: true},
		{name: "timeout", nodes: 3, settings: []string{"failure-detector", "timeout"}},
		{name: "power failure", nodes: 3, poweredOff: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, tt.nodes, tt.settings...)
				c.Disconnect(hostOf(1), tt.poweredOff)
				if downtime := c.untilNewLeader(t); tt.wantFast {
					assert.Less(t, downtime, 5*time.Millisecond)
				} else {
					assert.Greater(t, downtime, 800*time.Millisecond)
				}
				c.Disconnect(hostOf(1), false) // lets the network drop what it holds
			})
		})
	}
}

// A write that reaches a follower during the election completes right after it, without a retry.
func TestWritesWaitForTheElection(t *testing.T) {
	const delay = 8 * time.Millisecond
	for _, unary := range []bool{true, false} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startVirtualCluster(t, 3)
			cl := c.newClient(t, 2, unary) // node 2 wins, so the write takes one more round trip
			_, err := cl.Get(t.Context(), []byte("key"), client.ReadStale)
			require.NoError(t, err)
			c.SetLinks(simnet.Link{Delay: delay},
				simnet.Route{From: hostOf(2), To: hostOf(3)}, simnet.Route{From: hostOf(3), To: hostOf(2)})

			c.Disconnect(hostOf(1), false)
			time.Sleep(delay)
			elected := make(chan time.Time, 1)
			go func() {
				for c.members[1].Leader() != 2 && t.Context().Err() == nil {
					time.Sleep(100 * time.Microsecond)
				}
				elected <- time.Now()
			}()
			_, err = cl.Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err, "unary=%t", unary)
			// The follower's log is probed first, with the entry that starts the term.
			assert.Less(t, time.Since(<-elected), 4*delay+2*time.Millisecond, "unary=%t", unary)
		})
	}
}

func TestResetsOfOneFollowerCauseNoElection(t *testing.T) {
	resets := 100
	if testing.Short() {
		resets = 5
	}
	const longestOutage = 2 * time.Second
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3)
		term := c.members[0].fetchStatus(t.Context(), t).GetTerm()
		for i := range resets {
			c.resetAndRefuse(2)
			time.Sleep(longestOutage * time.Duration(1+i) / time.Duration(resets))
			c.Heal()
			time.Sleep(3 * time.Second)
		}
		for _, m := range c.members {
			assert.Equal(t, term, m.fetchStatus(t.Context(), t).GetTerm(), "node %d", m.ID())
		}
		status, err := c.members[1].replica.Status(t.Context())
		require.NoError(t, err)
		assert.EqualValues(t, resets, status.Counters.LeadersSuspected)
	})
}

// If a live leader looks crashed to a majority, it has stopped serving lease reads by the time that
// it is replaced.
func TestLeaseOutlastsAFalseSuspicion(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3)
		leaseRead := func() error {
			request := &kvv1.GetRequest{Key: []byte("key"), Consistency: lease}
			_, err := c.members[0].KV().Get(testutil.ContextWithTimeout(t, time.Millisecond), request)
			return err
		}
		require.NoError(t, leaseRead())
		c.resetAndRefuse(2, 3)
		time.Sleep(time.Millisecond)
		require.NoError(t, leaseRead(), "the leader had no lease, so this test proves nothing")
		c.untilNewLeader(t)
		assert.Error(t, leaseRead())
	})
}

// Reads that keep arriving take little more than the round trips that they need.
func TestReadLatencyInRoundTrips(t *testing.T) {
	testutil.SkipIfShort(t)
	const roundTrip = 50 * time.Millisecond
	for _, tt := range []struct {
		nodes    int
		node     uint64
		rounds   string
		min, max float64
	}{
		{nodes: 3, node: 1, rounds: "16", min: 1, max: 1.1},
		{nodes: 5, node: 1, rounds: "16", min: 1, max: 1.1},
		{nodes: 3, node: 2, rounds: "16", min: 2, max: 2.2},
		{nodes: 3, node: 1, rounds: "1", min: 1.4, max: 1.6},
	} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startVirtualCluster(t, tt.nodes, "inflight-read-rounds", tt.rounds)
			for _, from := range c.members {
				for _, to := range c.members {
					c.SetLinks(simnet.Link{Delay: roundTrip / 2}, simnet.Route{From: hostOf(from.ID()), To: hostOf(to.ID())})
				}
			}
			latencies := make([]time.Duration, 500)
			var wg sync.WaitGroup
			for i := range latencies {
				wg.Go(func() {
					start := time.Now()
					_, err := c.members[tt.node-1].KV().Get(t.Context(), &kvv1.GetRequest{Key: []byte("key")})
					assert.NoError(t, err)
					latencies[i] = time.Since(start)
				})
				time.Sleep(2 * time.Millisecond)
			}
			wg.Wait()
			slices.Sort(latencies)
			median := float64(latencies[len(latencies)/2]) / float64(roundTrip)
			assert.True(t, tt.min <= median && median <= tt.max, "%+v: the median is %.2f round trips", tt, median)
		})
	}
}
