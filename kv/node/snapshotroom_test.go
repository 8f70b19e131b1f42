package node

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A smallDiskCluster has a leader with an unlimited disk, and a follower with a small one.
type smallDiskCluster struct {
	*virtualCluster

	leader, follower *testNode
	disk             *storagetest.FS // of the follower
}

func (c *smallDiskCluster) options(t *testing.T) func(*Options) {
	return func(o *Options) {
		c.withSettings(t, "storage", StorageWAL, "log-retention", "256KiB")(o)
		o.segmentSize = 2 << 20
		if o.Config.ID == 3 {
			o.fs = c.disk
		}
	}
}

func startSmallDiskCluster(t *testing.T, nodes int, capacity int64) *smallDiskCluster {
	t.Helper()
	c := &smallDiskCluster{virtualCluster: newVirtualCluster(t), disk: storagetest.New()}
	c.disk.SetCapacity(capacity)
	c.members = startCluster(t, nodes, c.options(t))
	c.leader = c.members[0]
	c.follower = c.members[nodes-1]
	return c
}

// write puts count values of 512 KiB into the given number of keys.
func (c *smallDiskCluster) write(t *testing.T, keys, count int) {
	t.Helper()
	load := diskLoad{clients: 1, batchSize: 1, keys: keys, valueSize: 512 << 10}
	require.NoError(t, load.write(t.Context(), c.leader, count))
	time.Sleep(time.Second)
}

func (c *smallDiskCluster) partitionFollower() {
	c.SetLinks(simnet.Link{Partitioned: true},
		simnet.Route{From: hostOf(1), To: hostOf(3)}, simnet.Route{From: hostOf(3), To: hostOf(1)})
	time.Sleep(30 * time.Second)
}

// leadersView returns what the leader's status says about the follower.
func (c *smallDiskCluster) leadersView(t *testing.T) *clusterv1.PeerTransport {
	t.Helper()
	for _, peer := range c.leader.fetchStatus(t.Context(), t).GetTransport() {
		if peer.GetId() == c.follower.ID() {
			return peer
		}
	}
	require.FailNow(t, "the leader does not know the follower")
	return nil
}

func (c *smallDiskCluster) snapshotBytesSent() (total uint64) {
	for _, peer := range c.leader.transport.PeerStats() {
		total += peer.SnapshotBytesSent.Load()
	}
	return total
}

func (c *smallDiskCluster) requireCatchUp(t *testing.T) {
	t.Helper()
	time.Sleep(12 * time.Second)
	require.Empty(t, c.leadersView(t).GetProblem())
	require.Equal(t, c.leader.store.View().Hash(), c.follower.store.View().Hash())
}

// The follower is not low on space for its own store, but its WAL leaves too little for the leader's.
func TestReturningFollowerMakesRoom(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, fillsADisk)
	type variant struct{ stops, hasSpares bool }
	for name, test := range map[string]variant{
		"partitioned":    {},
		"stopped":        {stops: true},
		"spare segments": {hasSpares: true},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startSmallDiskCluster(t, 3, 42<<20)
				c.write(t, 1, 12)
				if test.hasSpares {
					require.True(t, c.follower.replica.SaveSnapshot())
				}
				c.partitionFollower()
				require.False(t, c.follower.disk.CheckSpace(), "space is already low")
				if test.stops {
					stopNode(t, c.follower.Node)
				}
				c.write(t, 54, 54)
				c.Heal()
				if test.stops {
					c.follower = startNode(t, 3, c.options(t))
				}
				c.requireCatchUp(t)
				assert.InEpsilon(t, 27<<20, c.snapshotBytesSent(), 0.01)
			})
		})
	}
}

func TestSnapshotDoesNotFit(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, remedy := range map[string]func(*testing.T, *smallDiskCluster){
		"more space": func(_ *testing.T, c *smallDiskCluster) { c.disk.SetCapacity(0) },
		"a restart with more space": func(t *testing.T, c *smallDiskCluster) {
			stopNode(t, c.follower.Node)
			c.disk.SetCapacity(0)
			c.follower = startNode(t, 3, c.options(t))
		},
		"deletes": func(t *testing.T, c *smallDiskCluster) {
			for i := range 19 {
				_, err := c.leader.kv.Delete(t.Context(), &kvv1.DeleteRequest{Key: []byte(strconv.Itoa(i))})
				require.NoError(t, err)
			}
		},
		"more space under another leader": func(t *testing.T, c *smallDiskCluster) {
			require.NoError(t, c.leader.replica.HandOver(t.Context(), 2))
			c.disk.SetCapacity(0)
			time.Sleep(time.Minute)
			require.NoError(t, c.members[1].replica.HandOver(t.Context(), 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startSmallDiskCluster(t, 2, 20<<20)
				c.write(t, 20, 20)
				c.follower = startNode(t, 3, c.options(t))
				_, err := c.leader.cluster.AddLearner(t.Context(),
					&clusterv1.AddLearnerRequest{Id: 3, Address: c.follower.Addr()})
				require.NoError(t, err)
				time.Sleep(20 * time.Second)
				assert.Regexp(t, `needs another [34] MiB for the leader's snapshot of 11 MiB: add disk space or delete keys`,
					c.leadersView(t).GetProblem())
				assert.Zero(t, c.snapshotBytesSent())

				remedy(t, c)
				c.requireCatchUp(t)
				assert.Empty(t, c.follower.fetchStatus(t.Context(), t).GetWriteRejection())
			})
		})
	}
}
