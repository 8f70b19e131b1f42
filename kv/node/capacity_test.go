package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A node rejects writes before its disk is full. It can restart even if other programs use up the
// remaining space, and deletes free space again.
func TestFullDiskCanBeEmptied(t *testing.T) {
	t.Parallel()
	disk := storagetest.New()
	const size = 64 << 20
	disk.SetCapacity(size)
	set := func(o *Options) {
		o.Config.Storage = StorageWAL
		o.Config.DataDir = nodeDir
		o.fs = disk
	}
	m := startCluster(t, 1, set)[0]
	ctx := testutil.Context(t)
	put := func(i int) error {
		_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte{byte(i)}, Value: make([]byte, 1<<20)})
		return err
	}
	n := 0
	err := error(nil)
	for ; err == nil && n < size>>20; n++ {
		err = put(n)
	}
	kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "the disk is full: "+nodeDir)
	require.ErrorContains(t, err, "delete keys")
	assert.GreaterOrEqual(t, n, 10, "%d MiB fill a disk of %d", n, size>>20)
	stopNode(t, m.Node)
	if free, err := disk.Free(""); err != nil || free == 0 {
		t.Errorf("%d bytes are free: %v", free, err)
	} else {
		disk.SetCapacity(size - free) // other programs use up the rest
	}
	m = startNode(t, 1, set)
	waitForLeader(t, []*testNode{m})
	kvtest.RequireStatus(t, put(0), codes.ResourceExhausted, notApplied, "full")
	for i := range n {
		_, err := m.kv.Delete(ctx, &kvv1.DeleteRequest{Key: []byte{byte(i)}})
		require.NoError(t, err, "a delete while full")
	}
	testutil.Eventually(t, "writes after the deletes", func() bool { return put(0) == nil })
}

func TestDiskFullErrorExplainsTheReserve(t *testing.T) {
	space := storage.Space{Free: 450 << 20, NextSnapshot: 390 << 20, Unapplied: 10 << 20, Margin: 48 << 20}
	assert.NoError(t, checkDisk("/data", space, false, 2<<20))
	assert.EqualError(t, checkDisk("/data", space, false, 2<<20+1),
		"the disk is full: /data has 450 MiB free, but 451 MiB is reserved (390 MiB for the next snapshot, "+
			"48 MiB for deletes, and 13 MiB for writes that have not been applied yet): delete keys or add disk space")
	assert.ErrorContains(t, checkDisk("/data", space, true, 0), "450 MiB free, but a write to the WAL is waiting")
}

// The leader rejects writes if too few voters have disk space to form a quorum, even though it has
// space itself.
func TestQuorumOutOfDiskSpace(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const full = 2
	for _, voters := range []int{3, 4} {
		t.Run(fmt.Sprint(full, " of ", voters), func(t *testing.T) {
			t.Parallel()
			disks := map[uint64]*storagetest.FS{}
			leader, others := waitForLeader(t, startCluster(t, voters, func(o *Options) {
				disks[o.Config.ID] = storagetest.New()
				o.Config.Storage = StorageWAL
				o.Config.DataDir = nodeDir
				o.fs = disks[o.Config.ID]
			}))
			for _, m := range others[:full] {
				disks[m.ID()].SetCapacity(12 << 20)
			}
			put := func() error {
				_, err := leader.kv.Put(testutil.Context(t), &kvv1.PutRequest{Key: []byte("k"), Value: []byte("v")})
				return err
			}
			var err error
			testutil.Eventually(t, "the leader rejects writes", func() bool { err = put(); return err != nil })
			kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "no quorum is known to have room")
			_, err = leader.kv.Delete(testutil.Context(t), &kvv1.DeleteRequest{Key: []byte("k")})
			assert.NoError(t, err, "a delete while full")
			disks[others[0].ID()].SetCapacity(0)
			testutil.Eventually(t, "enough nodes have space", func() bool { return put() == nil })
		})
	}
}

// A voter that does not respond does not count as having room, and a new leader finds that out at once.
func TestUnresponsiveVoterHasNoRoom(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, tt := range map[string]struct {
		poweredOff bool
		leader     uint64
	}{
		"crash":         {leader: 1},
		"power failure": {leader: 1, poweredOff: true},
		"new leader":    {leader: 4, poweredOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 4, "storage", StorageWAL)
				cl := c.newClient(t, tt.leader, true)
				putAfter := func(wait time.Duration) error {
					time.Sleep(wait)
					_, err := cl.Put(t.Context(), []byte("k"), []byte("v"))
					return err
				}
				c.disks[3].SetCapacity(12 << 20)
				require.NoError(t, putAfter(2*voterPollInterval), "a quorum has room")

				c.Disconnect(hostOf(2), tt.poweredOff)
				defer c.Disconnect(hostOf(2), false) // lets the network drop what it holds
				time.Sleep(2 * voterPollInterval)
				if tt.leader != 1 {
					_, err := c.members[0].replica.TransferLeadership(t.Context(), tt.leader)
					require.NoError(t, err)
				}
				require.ErrorContains(t, putAfter(10*time.Millisecond),
					"(node 2 has not responded, node 3 is full); on node 3, the disk is full")
				_, err := cl.Delete(t.Context(), []byte("k"))
				require.NoError(t, err)

				c.disks[3].SetCapacity(0)
				assert.NoError(t, putAfter(2*voterPollInterval), "no voter is full")
			})
		})
	}
}

func TestSuccessorOfFullLeaderHasRoom(t *testing.T) {
	v := voterCapacities{
		2: {freeDiskBytes: 10},
		3: {freeDiskBytes: 20, rejection: "the disk is full"},
		4: {freeDiskBytes: 30, rejection: "the disk is full"},
		5: {freeDiskBytes: 40},
		6: {freeDiskBytes: 50},
	}
	assert.EqualValues(t, 5, v.chooseSuccessor([]uint64{2, 3, 4, 5, 6}, 10))
	assert.EqualValues(t, 4, v.chooseSuccessor([]uint64{2, 3, 4}, 10), "all that have more space are full")
	assert.Zero(t, v.chooseSuccessor([]uint64{2, 7}, 10))
}

func TestVoterCapacities(t *testing.T) {
	hasRoom := &clusterv1.StatusResponse{}
	three := &kvv1.Membership{Voters: []uint64{1, 2, 3}}
	v := voterCapacities{}
	v.record(1, hasRoom)
	assert.NoError(t, v.check(three), "no voter is known to be full")

	v.record(2, &clusterv1.StatusResponse{WriteRejection: "memory is full"})
	assert.ErrorContains(t, v.check(three), "on node 2, memory is full")
	v.record(2, nil)
	assert.Error(t, v.check(three), "silence does not show that node 2 has room again")

	v.record(3, hasRoom)
	assert.NoError(t, v.check(three))
	assert.Error(t, v.check(&kvv1.Membership{Voters: three.GetVoters(), VotersOutgoing: []uint64{1, 2}}))
}
