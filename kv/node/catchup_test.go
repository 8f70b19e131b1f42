package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/host"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// The sizes and rates of these tests are about a thousandth of real ones, which leaves the times as
// they are.
const (
	catchUpData      = 1_000_000 // bytes
	catchUpLink      = 100_000   // bytes per second
	catchUpRetention = 32 << 10
)

// catchUpCluster is a cluster whose followers recover over slow links while a client writes.
type catchUpCluster struct {
	*virtualCluster

	t        *testing.T
	settings []string
	client   *client.Client
	value    []byte
	keys     int
}

// startCatchUpCluster starts an empty cluster. The settings have the form "name value name value".
func startCatchUpCluster(t *testing.T, nodes, valueSize int, settings string) *catchUpCluster {
	t.Helper()
	c := &catchUpCluster{t: t, value: make([]byte, valueSize), keys: catchUpData / valueSize}
	c.settings = strings.Fields(fmt.Sprintf("log-retention %d chunk-size 8KiB append-size 16KiB inflight-bytes 64KiB "+
		"grpc-window 64KiB stream-workers 0 %s", catchUpRetention, settings))
	c.virtualCluster = startVirtualCluster(t, nodes, c.settings...)
	c.client = c.newClient(t, 1, false)
	return c
}

func (c *catchUpCluster) put(i int) {
	_, err := c.client.Put(context.Background(), fmt.Append(nil, i%c.keys), c.value)
	assert.NoError(c.t, err)
}

// load writes all keys, and then overwrites them at a rate in bytes per second until stop is called.
func (c *catchUpCluster) load(rate float64) (stop func()) {
	for i := range c.keys {
		c.put(i)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var writers sync.WaitGroup
	writers.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			writers.Go(func() { c.put(i) })
			time.Sleep(time.Duration(float64(len(c.value)) / rate * float64(time.Second)))
		}
	})
	c.t.Cleanup(writers.Wait)
	return cancel
}

// connect gives a follower a link of the given bandwidth in bytes per second.
func (c *catchUpCluster) connect(id uint64, bandwidth int64) {
	require.NoError(c.t, c.members[0].links.SetFaults([]uint64{id}, host.Faults{Bandwidth: bandwidth}))
	c.SetLinks(simnet.Link{}, simnet.Route{From: hostOf(1), To: hostOf(id)})
	c.SetLinks(simnet.Link{}, simnet.Route{From: hostOf(id), To: hostOf(1)})
}

// join adds an empty learner.
func (c *catchUpCluster) join(id uint64, bandwidth int64) *testNode {
	m := startNode(c.t, id, c.withSettings(c.t, c.settings...))
	c.connect(id, bandwidth)
	_, err := c.members[0].cluster.AddLearner(c.t.Context(), &clusterv1.AddLearnerRequest{Id: id, Address: m.Addr()})
	require.NoError(c.t, err)
	return m
}

// await returns the seconds until a follower is level with the leader.
func (c *catchUpCluster) await(m *testNode) float64 {
	c.t.Helper()
	start := time.Now()
	for m.Store().State().Index+1 < c.members[0].Store().State().Index {
		require.Less(c.t, time.Since(start), 2*time.Minute, "node %d does not catch up", m.ID())
		time.Sleep(7 * time.Millisecond)
	}
	return time.Since(start).Seconds()
}

func (c *catchUpCluster) leaderStatus() *clusterv1.StatusResponse {
	return c.members[0].fetchStatus(c.t.Context(), c.t)
}

// peer returns what the leader reports about a follower.
func (c *catchUpCluster) peer(m *testNode) *clusterv1.PeerTransport {
	for _, peer := range c.leaderStatus().GetTransport() {
		if peer.GetId() == m.ID() {
			return peer
		}
	}
	return nil
}

func (c *catchUpCluster) assertOneSnapshot(m *testNode) {
	c.t.Helper()
	assert.EqualValues(c.t, 1, m.fetchStatus(c.t.Context(), c.t).GetCounters()["snapshots_installed"], "installed")
	assert.Zero(c.t, c.peer(m).GetCounters()["snapshots_abandoned"], "abandoned")
}

// maxCatchUpSeconds is 15% above data / (link - writes), if writes take the given share of the link.
func maxCatchUpSeconds(share float64) float64 {
	return 1.15 * catchUpData / (catchUpLink * (1 - share))
}

func TestOneSnapshotSufficesUnderLoad(t *testing.T) {
	for _, tt := range testutil.FewIfShort(t, []struct {
		storage   string
		share     float64 // of the link that writes take
		valueSize int
		returns   bool // whether the follower is a voter that was away, instead of a new learner
	}{
		{storage: "memory", share: 0.5, valueSize: 4 << 10},
		{storage: "memory", share: 0.7, valueSize: 4 << 10, returns: true},
		{storage: "wal disk-delay 5ms", share: 0.5, valueSize: 4 << 10, returns: true},
		{storage: "wal disk-delay 5ms", share: 0.7, valueSize: 4 << 10},
		{storage: "memory", share: 0.7, valueSize: 16 << 10},
	}) {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				var c *catchUpCluster
				var follower *testNode
				if tt.returns {
					c = startCatchUpCluster(t, 3, tt.valueSize, "storage "+tt.storage)
					c.resetAndRefuse(3)
					c.load(tt.share * catchUpLink)
					c.connect(3, catchUpLink)
					follower = c.members[2]
				} else {
					c = startCatchUpCluster(t, 1, tt.valueSize, "storage "+tt.storage)
					c.load(tt.share * catchUpLink)
					follower = c.join(2, catchUpLink)
				}

				if seconds := c.await(follower); tt.share <= 0.5 {
					assert.Less(t, seconds, maxCatchUpSeconds(tt.share))
				}
				c.assertOneSnapshot(follower)
				time.Sleep(time.Second)
				assert.LessOrEqual(t, c.leaderStatus().GetLogBytes(), uint64(2*catchUpRetention))
			})
		})
	}
}

// A follower neither inherits the backlog of an earlier one, nor is given up together with it.
func TestFollowersCatchUpIndependently(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 4<<10, "")
		c.load(0.5 * catchUpLink)
		hopeless := c.join(2, 0.2*catchUpLink)
		time.Sleep(2 * time.Second)
		slow := c.join(3, 0.72*catchUpLink)
		late := c.join(4, catchUpLink)
		c.resetAndRefuse(4)
		time.Sleep(8 * time.Second)
		c.connect(4, catchUpLink)

		assert.Less(t, c.await(late), maxCatchUpSeconds(0.5))
		c.await(slow)
		c.assertOneSnapshot(late)
		c.assertOneSnapshot(slow)
		assert.NotZero(t, c.peer(hopeless).GetCounters()["snapshots_abandoned"])
	})
}

func TestCatchUpSurvivesBriefOutages(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 4<<10, "")
		c.load(0.4 * catchUpLink)
		m := c.join(2, catchUpLink)
		for _, hasSnapshot := range []bool{false, true} {
			time.Sleep(7 * time.Second)
			require.Equal(t, hasSnapshot, m.Store().State().Keys > 0)
			c.resetAndRefuse(2)
			time.Sleep(3 * time.Second)
			c.connect(2, catchUpLink)
		}
		c.await(m)
		c.assertOneSnapshot(m)
		assert.EqualValues(t, 1, c.peer(m).GetCounters()["snapshots_resumed"])
	})
}

func TestHopelessFollowerPinsABoundedLog(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 16<<10, "")
		stop := c.load(2 * catchUpLink)
		m := c.join(2, catchUpLink)
		for range 40 {
			time.Sleep(500 * time.Millisecond)
			require.Less(t, float64(c.leaderStatus().GetLogBytes()), 1.05*catchUpData+4*catchUpRetention)
		}
		assert.Zero(t, m.Store().State().Keys, "a useless transfer was finished")
		assert.EqualValues(t, 3, c.peer(m).GetCounters()["snapshots_abandoned"])
		assert.Contains(t, c.peer(m).GetProblem(), "Reduce the write rate")

		stop()
		c.await(m)
	})
}

// The follower takes several heartbeat intervals to save its snapshot, and is probed meanwhile.
func TestBacklogAfterASnapshotIsSentOnce(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 16<<10, "append-size 1MiB inflight-bytes 2MiB")
		stop := c.load(0.5 * catchUpLink)
		c.settings = append(c.settings, "storage", "wal", "disk-delay", "200ms")
		m := c.join(2, catchUpLink)
		resent := func() uint64 { return c.members[0].transport.PeerStats()[0].EntryBytesResent.Load() }
		time.Sleep(8 * time.Second)
		before := resent()
		stop()

		c.await(m)
		c.assertOneSnapshot(m)
		assert.Zero(t, resent()-before, "bytes sent twice")
	})
}

// The probe takes several heartbeat intervals to cross the link.
func TestSlowProbeIsSentOnce(t *testing.T) {
	for _, settings := range []string{
		"chunking fragment", "chunking none", "peer-transport unary", "raft-loop blocking", "raft-loop serial",
	} {
		t.Run(settings, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startCatchUpCluster(t, 1, 48<<10,
					"log-retention 1MiB append-size 64KiB chunk-size 128KiB storage wal disk-delay 5ms "+settings)
				for i := range 3 {
					c.put(i)
				}
				c.await(c.join(2, catchUpLink))
				assert.Less(t, c.members[0].transport.PeerStats()[0].EntryBytesResent.Load(), uint64(len(c.value)))
			})
		})
	}
}

// The leader retries an oversized append no faster than it sends heartbeats.
func TestOversizedProbeWaitsForAHigherLimit(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 96<<10, "log-retention 1MiB inflight-bytes 1MiB chunking none storage wal")
		c.put(0)
		c.value = c.value[:1024]
		c.put(1)
		c.settings = append(c.settings, "max-message-size", "64KiB")
		m := c.join(2, catchUpLink)
		sent := func() uint64 { return c.members[0].transport.PeerStats()[0].AppendsSent.Load() }
		time.Sleep(time.Second)
		before := sent()
		time.Sleep(time.Second)
		assert.Positive(t, sent()-before, "appends")
		assert.LessOrEqual(t, sent()-before, uint64(10), "appends in ten heartbeat intervals")
		assert.Contains(t, c.peer(m).GetProblem(), "too large")

		require.NoError(t, m.Stop(testutil.ContextWithTimeout(t, 0)))
		disk := c.disks[2]
		c.await(startNode(t, 2, func(o *Options) {
			c.withSettings(t, append(c.settings, "max-message-size", "1MiB")...)(o)
			o.fs = disk
		}))
	})
}

// Nothing is written, so no compaction ends the first transfer.
func TestFormerLeaderStopsSendingItsSnapshot(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 2, 16<<10, "")
		stop := c.load(catchUpLink)
		stop()
		m := c.join(3, catchUpLink)
		require.NoError(t, c.members[1].links.SetFaults([]uint64{3}, host.Faults{Bandwidth: catchUpLink}))
		time.Sleep(time.Second)
		_, err := c.client.TransferLeadership(t.Context(), 2)
		require.NoError(t, err)

		assert.Less(t, c.await(m), maxCatchUpSeconds(0))
		assert.Less(t, c.peer(m).GetCounters()["snapshot_sent_bytes"], uint64(catchUpData/2))
	})
}

// A restart loses the partial snapshot, so the old one would only add its backlog.
func TestRestartedFollowerGetsANewSnapshot(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 16<<10, "")
		c.load(0.5 * catchUpLink)
		c.settings = append(c.settings, "storage", "wal")
		m := c.join(2, catchUpLink)
		time.Sleep(8 * time.Second)
		require.NoError(t, m.Stop(testutil.ContextWithTimeout(t, 0)))
		time.Sleep(2 * time.Second)
		disk := c.disks[2]
		m = startNode(t, 2, func(o *Options) {
			c.withSettings(t, c.settings...)(o)
			o.fs = disk
		})

		time.Sleep(2 * time.Second)
		assert.NotContains(t, c.peer(m).GetProblem(), "released")
		assert.Less(t, 2+c.await(m), maxCatchUpSeconds(0.5))
		c.assertOneSnapshot(m)
	})
}

// A learner cannot work off its backlog while the load fills its link. The error's remedy must work.
func TestPromotionNamesItsRemedy(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 16<<10, "log-retention 64MiB")
		c.keys = 16
		promote := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			_, err := c.client.ChangeMembership(ctx, []uint64{1, 2}, false)
			return err
		}
		stop := c.load(catchUpLink)
		c.join(2, catchUpLink)
		err := promote()
		stop()
		require.ErrorContains(t, err, "node 2 has not caught up")
		require.ErrorContains(t, err, "reduce the write rate")

		defer c.load(catchUpLink / 2)()
		assert.NoError(t, promote())
	})
}

func TestTransferToATrailingFollower(t *testing.T) {
	const (
		large           = 16 << 10
		valuesPerSecond = 8 // large ones
		tooFar          = "node 2 is too far behind to catch up within the limit of "
	)
	lag := func(seconds int) []int { return slices.Repeat([]int{large}, seconds*valuesPerSecond) }
	tiny := func(count int) []int { return slices.Repeat([]int{1}, count) }
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		sizes         []int // of the values that the follower lacks
		settings      string
		delay         time.Duration
		isAutomatic   bool
		isPartitioned bool
		wantSeconds   float64
		wantErr       string
	}{
		"catches up":      {sizes: lag(3), wantSeconds: 3},
		"barely":          {sizes: lag(5)[2:], wantSeconds: 4.8},
		"too far behind":  {sizes: lag(8), wantSeconds: 1, wantErr: tooFar + "5s"},
		"large then tiny": {sizes: append(lag(3), tiny(200)...), wantSeconds: 3.1},
		// Only the second attempt shows that the pace in entries was due to their size.
		"tiny then large": {sizes: append(tiny(200), lag(8)...), wantSeconds: 2, wantErr: tooFar + "5s"},
		"limited by round trips": {
			sizes: append(slices.Repeat([]int{600}, 20), large, large, large), settings: "append-size 1KiB inflight-messages 1",
			delay: 100 * time.Millisecond, wantSeconds: 3,
		},
		"partitioned": {sizes: lag(3), isPartitioned: true, wantSeconds: 1, wantErr: "(1s): check that it is running"},
		"automatic":   {sizes: lag(3), isAutomatic: true, wantSeconds: 1, wantErr: tooFar + "1s"},
	}, "catches up", "too far behind") {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startCatchUpCluster(t, 3, large, "log-retention 4MiB "+tt.settings)
				leader := c.members[0]
				link := host.Faults{Bandwidth: valuesPerSecond * large, Delay: tt.delay, Partition: tt.isPartitioned}
				require.NoError(t, leader.links.SetFaults([]uint64{2}, link))
				for i, size := range tt.sizes {
					c.value = c.value[:size]
					c.put(i)
				}

				start := time.Now()
				var err error
				if tt.isAutomatic {
					err = leader.replica.HandOver(t.Context(), 2)
				} else {
					_, err = c.client.TransferLeadership(t.Context(), 2)
				}
				if tt.wantErr == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, tt.wantErr)
				}
				_, err = c.client.Put(t.Context(), []byte("key"), nil)
				require.NoError(t, err)
				assert.InDelta(t, tt.wantSeconds, time.Since(start).Seconds(), 0.3, "time until writes resume")
			})
		})
	}
}

// As under packet loss, the link is much slower during the first attempt than before and after it.
func TestTransferOutlastsASlowSecond(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 3, 4<<10, "log-retention 4MiB inflight-bytes 8KiB append-size 4KiB")
		leader := c.members[0]
		c.connect(2, catchUpLink)
		for i := range 4 * catchUpLink / len(c.value) {
			c.put(i)
		}
		time.Sleep(2 * time.Second)
		c.connect(2, catchUpLink/8)
		time.AfterFunc(1100*time.Millisecond, func() { c.connect(2, catchUpLink) })
		_, err := leader.replica.TransferLeadership(t.Context(), 2)
		assert.NoError(t, err)
	})
}

// The follower needs 10 s for the whole snapshot, so the transfer can only succeed at its very end.
func TestTransferToAFollowerThatReceivesASnapshot(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 3, 16<<10, "")
		leader := c.members[0]
		require.NoError(t, leader.links.SetFaults([]uint64{2}, host.Faults{Partition: true}))
		time.Sleep(3 * time.Second)
		for i := range c.keys {
			c.put(i)
		}
		c.connect(2, catchUpLink)
		for c.peer(c.members[1]).GetCounters()["snapshot_sent_bytes"] == 0 {
			time.Sleep(100 * time.Millisecond)
		}

		failures := 0
		for ; ; failures++ {
			start := time.Now()
			_, err := leader.replica.TransferLeadership(t.Context(), 2)
			require.Less(t, time.Since(start), 1200*time.Millisecond)
			if err == nil {
				break
			}
			require.ErrorContains(t, err, "node 2 is still waiting for a snapshot")
		}
		assert.InDelta(t, catchUpData/catchUpLink, failures, 1)
	})
}

// A leader that leaves does not wait for a follower that cannot catch up.
func TestLeavingLeaderPassesOverATrailingFollower(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, leave := range map[string]func(*catchUpCluster) error{
		"shutdown": func(c *catchUpCluster) error { return c.members[0].Stop(c.t.Context()) },
		"removal": func(c *catchUpCluster) error {
			_, err := c.client.RemoveNode(c.t.Context(), 1)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startCatchUpCluster(t, 5, 16<<10, "log-retention 4MiB")
				require.NoError(t, c.members[0].links.SetFaults([]uint64{2}, host.Faults{Bandwidth: catchUpLink}))
				for i := range c.keys {
					c.put(i)
				}

				start := time.Now()
				left := make(chan error, 1)
				go func() { left <- leave(c) }()
				for leader := uint64(1); leader <= 1; leader = c.members[2].replica.Leader() {
					time.Sleep(10 * time.Millisecond)
				}
				assert.Less(t, time.Since(start), 500*time.Millisecond, "time until another node leads")
				assert.NoError(t, <-left)
			})
		})
	}
}

// The number of entries that the log keeps has a limit of its own, which log-retention has to raise.
func TestLogRetentionKeepsManySmallEntries(t *testing.T) {
	testutil.SkipIfShort(t)
	const backlog, writers = 14_000, 500
	for retention, wantSnapshots := range map[string]uint64{"64MiB": 1, "128MiB": 0} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startCatchUpCluster(t, 1, 1, "packing entry log-retention "+retention)
			var wg sync.WaitGroup
			for range writers {
				wg.Go(func() {
					for range backlog / writers {
						c.put(0)
					}
				})
			}
			wg.Wait()
			assert.Equal(t, wantSnapshots > 0, c.leaderStatus().GetCounters()["log_retention_reached"] > 0, retention)

			m := c.join(2, 0)
			c.await(m)
			assert.Equal(t, wantSnapshots, m.fetchStatus(t.Context(), t).GetCounters()["snapshots_installed"], retention)
		})
	}
}

// A learner always lacks the entries of the last round trip, which are 400 here.
func TestLearnerIsPromotedUnderLoad(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startCatchUpCluster(t, 1, 1, "packing entry log-retention 64MiB link-delay 200ms")
		c.join(2, 0)
		require.NoError(t, c.members[0].links.SetFaults([]uint64{2}, host.Faults{Delay: 200 * time.Millisecond}))
		time.Sleep(5 * time.Second)

		// The change usually takes four to eight round trips, depending on scheduling. The load lasts until it is done.
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer cancel()
		writers.Go(func() {
			for ctx.Err() == nil {
				for range 50 {
					writers.Go(func() { c.put(0) })
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
		time.Sleep(500 * time.Millisecond)
		_, err := c.members[0].cluster.ChangeMembership(ctx, &clusterv1.ChangeMembershipRequest{Voters: []uint64{1, 2}})
		assert.NoError(t, err)
	})
}

// The backlog is one append, which takes 50 s. A deadline would make the leader start over each time.
func TestSlowAppendArrives(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, peerTransport := range []string{transport.PeerTransportUnary, transport.PeerTransportStream} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startCatchUpCluster(t, 1, 100_000,
				"chunking none log-retention 2MiB append-size 2MiB inflight-bytes 2MiB peer-transport "+peerTransport)
			for i := range c.keys {
				c.put(i)
			}
			assert.InDelta(t, 50, c.await(c.join(2, catchUpData/50)), 5, peerTransport)
		})
	}
}
