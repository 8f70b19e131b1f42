package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage/storagetest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	tightKeys      = 32
	tightValueSize = 256 << 10
	tightDataSize  = tightKeys * tightValueSize
	// tightMargin is the margin of storage.Space for that data.
	tightMargin = 16<<20 + tightDataSize/8
)

// A tightCluster holds 8 MiB of data on disks whose free space the test controls. Node 1 leads.
type tightCluster struct {
	*virtualCluster

	t         *testing.T
	logs      map[uint64]*testutil.LogBuffer
	snapshots map[uint64]*atomic.Int64 // the attempts of each node to save one
}

func startTightCluster(t *testing.T, nodes int) *tightCluster {
	t.Helper()
	c := &tightCluster{
		virtualCluster: newVirtualCluster(t),
		t:              t,
		logs:           map[uint64]*testutil.LogBuffer{},
		snapshots:      map[uint64]*atomic.Int64{},
	}
	set := c.withSettings(t, "storage", StorageWAL, "disk-bandwidth", "200MB/s")
	c.members = startCluster(t, nodes, func(o *Options) {
		set(o)
		id := o.Config.ID
		o.segmentSize = 8 << 20
		c.logs[id] = new(testutil.LogBuffer)
		o.Logger = c.logs[id].Logger()
		attempts := new(atomic.Int64)
		c.snapshots[id] = attempts
		c.disks[id].BeforeOp = func(op storagetest.Op) error {
			if op.Kind == "create" && strings.Contains(op.Name, "snapshot-") {
				attempts.Add(1)
			}
			return nil
		}
	})
	t.Cleanup(c.Heal)
	for i := range tightKeys {
		require.NoError(t, c.put(i))
	}
	return c
}

func (c *tightCluster) put(key int) error {
	req := &kvv1.PutRequest{Key: fmt.Append(nil, key), Value: make([]byte, tightValueSize)}
	_, err := c.members[0].KV().Put(c.t.Context(), req)
	return err
}

// retryPut repeats a put every millisecond until it is accepted, and returns how long that took.
func (c *tightCluster) retryPut(key int) time.Duration {
	start := time.Now()
	for err := c.put(key); err != nil; err = c.put(key) {
		require.ErrorContains(c.t, err, "is full")
		require.Less(c.t, time.Since(start), time.Minute, "the put is still rejected: %v", err)
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}

// setHeadroom sizes a node's disk so that the WAL can grow by headroom bytes after a snapshot, before the
// node rejects writes.
func (c *tightCluster) setHeadroom(id uint64, headroom int64) {
	synctest.Wait() // CheckSpace measures nothing while the WAL is being written
	c.disks[id].SetCapacity(2*tightDataSize + tightMargin + headroom)
	c.members[id-1].disk.CheckSpace()
}

// Overwrites fill a small disk many times within the 5 s for which a small gain has to wait. They are
// rejected only while a snapshot is being saved, whichever node has that disk.
func TestOverwritesOnASmallDiskPauseBriefly(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, fillsADisk)
	for name, tt := range map[string]struct {
		small    uint64
		headroom int64
	}{
		"leader":                {small: 1, headroom: tightMargin + 8<<20},
		"leader, always low":    {small: 1, headroom: 4 << 20},
		"follower":              {small: 2, headroom: tightMargin + 8<<20},
		"follower, always low":  {small: 2, headroom: 4 << 20},
		"follower, little room": {small: 2, headroom: 3 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startTightCluster(t, 2)
				c.setHeadroom(3-tt.small, 2*tt.headroom+tightMargin) // too little to take over leadership
				c.setHeadroom(tt.small, tt.headroom)
				var longest time.Duration
				for i := range int(3 * tt.headroom / tightValueSize) {
					longest = max(longest, c.retryPut(i%tightKeys))
					time.Sleep(10 * time.Millisecond)
				}
				// A snapshot takes 42 ms, and may have to wait for a tick of 100 ms.
				assert.Less(t, longest, 200*time.Millisecond)
				assert.GreaterOrEqual(t, c.snapshots[tt.small].Load(), int64(2))
			})
		})
	}
}

// A node doesn't save one snapshot after another if they can't end the shortage.
func TestFullDiskCausesNoLoopOfSnapshots(t *testing.T) {
	testutil.SkipIfShort(t)
	const duration = 30 * time.Second
	deleteAbsentKey := func(c *tightCluster, _ int) {
		_, err := c.members[0].KV().Delete(c.t.Context(), &kvv1.DeleteRequest{Key: []byte("absent")})
		require.NoError(c.t, err)
	}
	for name, tt := range map[string]struct {
		headroom     int64
		write        func(c *tightCluster, i int)
		maxSnapshots int64
	}{
		"nothing to gain":      {headroom: -1 << 20, write: deleteAbsentKey, maxSnapshots: 1},
		"no room for snapshot": {headroom: -tightMargin - 1<<20, write: deleteAbsentKey, maxSnapshots: 0},
		"inserts": {
			headroom: 4 << 20, write: func(c *tightCluster, i int) { _ = c.put(tightKeys + i) }, maxSnapshots: 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startTightCluster(t, 1)
				c.setHeadroom(1, tt.headroom)
				for i, start := 0, time.Now(); time.Since(start) < duration; i++ {
					tt.write(c, i)
					time.Sleep(200 * time.Millisecond)
				}
				assert.ErrorContains(t, c.put(0), "the disk is full")
				assert.LessOrEqual(t, c.snapshots[1].Load(), tt.maxSnapshots)
			})
		})
	}
}

// A follower rejects no writes, so only this warning says why its WAL keeps growing.
func TestSnapshotThatDoesNotFitIsLogged(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startTightCluster(t, 3)
		for i := range tightKeys {
			require.NoError(t, c.put(i))
		}
		c.disks[2].SetCapacity(2*tightDataSize + tightDataSize/2) // the WAL and half a snapshot
		time.Sleep(replica.LimitLogInterval * 3 / 2)
		assert.Zero(t, c.snapshots[2].Load())
		assert.Equal(t, 2, c.logs[2].Count("postponed a snapshot"))
		assert.Zero(t, c.logs[1].Count("postponed a snapshot"))
	})
}

// A snapshot that frees less than an eighth of its size has to wait, but it does come.
func TestFewDeletesFreeSpaceEventually(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, fillsADisk)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startTightCluster(t, 1)
		c.setHeadroom(1, 0)
		require.True(t, c.members[0].replica.SaveSnapshot())
		time.Sleep(time.Second)
		require.ErrorContains(t, c.put(0), "the disk is full")
		for key := range 3 {
			_, err := c.members[0].KV().Delete(t.Context(), &kvv1.DeleteRequest{Key: fmt.Append(nil, key)})
			require.NoError(t, err)
		}
		assert.InDelta(t, 4, c.retryPut(0).Seconds(), 0.5, "the rest of 5 s since the last snapshot")
	})
}

// If another program fills the disk, no write closes the current segment, which may be all that can be freed.
func TestRejectingNodeReleasesItsCurrentSegment(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startTightCluster(t, 1)
		for i := range 24 { // 6 MiB in the second segment
			require.NoError(t, c.put(i))
		}
		c.setHeadroom(1, 2<<20)
		require.ErrorContains(t, c.put(0), "the disk is full")
		assert.Less(t, c.retryPut(0), 2*time.Second)
	})
}

// The leader learns at once that a voter has room again, even while it waits for another that is silent.
func TestLeaderHearsAtOnceThatAVoterHasRoom(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, poweredOff := range []bool{false, true} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startVirtualCluster(t, 3, "storage", StorageWAL)
			c.Disconnect(hostOf(3), poweredOff)
			defer c.Disconnect(hostOf(3), false) // lets the network drop what it holds
			put := func() error {
				_, err := c.members[0].KV().Put(t.Context(), &kvv1.PutRequest{Key: []byte("k")})
				return err
			}

			// The voter gets room at different points between two polls.
			for _, offset := range []time.Duration{130, 370, 1410} {
				c.disks[2].SetCapacity(12 << 20)
				time.Sleep(3*voterPollInterval + offset*time.Millisecond)
				require.ErrorContains(t, put(), "node 2 is full")
				c.disks[2].SetCapacity(0)
				c.members[1].disk.CheckSpace()
				time.Sleep(5 * time.Millisecond)
				require.NoError(t, put(), "poweredOff=%v", poweredOff)
			}
		})
	}
}

// The request on which a full node waits for room must not keep it from stopping.
func TestWaitForRoomEndsWhenTheNodeStops(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 2, "storage", StorageWAL)
		full := c.members[1]
		c.disks[2].SetCapacity(12 << 20)
		full.disk.CheckSpace()
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			_, _ = c.members[0].dialer.status(t.Context(), full.ID(), full.Addr(), &clusterv1.StatusRequest{WaitForRoom: true})
		}()
		time.Sleep(time.Minute / 4)
		select {
		case <-returned:
			require.Fail(t, "the request did not wait")
		default:
		}

		start := time.Now()
		stopNode(t, full.Node)
		assert.Less(t, time.Since(start), time.Second)
	})
}

// The leader counts each rejection under its cause, and logs the first in 10 s. A follower that passes a
// write on has not rejected it, even if it is full.
func TestRejectionsAreCountedAndLogged(t *testing.T) {
	testutil.SkipIfShort(t)
	for counter, tt := range map[string]struct {
		full   []uint64
		reason string
	}{
		"disk_space_reached":      {full: []uint64{1, 2}, reason: "the disk is full"},
		"quorum_capacity_reached": {full: []uint64{2}, reason: "the cluster is full"},
	} {
		t.Run(counter, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startTightCluster(t, 2)
				for _, id := range tt.full {
					c.setHeadroom(id, -1<<20)
				}
				time.Sleep(2 * voterPollInterval)
				follower := c.newClient(t, 2, true)
				const puts = 15
				for range puts {
					_, err := follower.Put(t.Context(), []byte("k"), nil)
					require.ErrorContains(t, err, tt.reason)
					time.Sleep(time.Second)
				}

				rejections := func(m *testNode) map[string]uint64 {
					counters := totalCounters(t, m)
					counted := map[string]uint64{}
					for _, name := range []string{"disk_space_reached", "memory_limit_reached", "quorum_capacity_reached"} {
						if counters[name] > 0 {
							counted[name] = counters[name]
						}
					}
					return counted
				}
				assert.Equal(t, map[string]uint64{counter: puts}, rejections(c.members[0]))
				assert.Empty(t, rejections(c.members[1]))
				assert.Equal(t, 2, c.logs[1].Count(`msg="rejecting writes" node=1 reason="`+tt.reason))
				assert.Zero(t, c.logs[2].Count("rejecting writes"))
			})
		})
	}
}
