package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/storage/storagetest"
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

// The leader rejects writes if too few voters have disk space to form a quorum, even though it has
// space itself.
func TestQuorumOutOfDiskSpace(t *testing.T) {
	t.Parallel()
	for voters, full := range map[int]int{3: 2, 4: 2} {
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
			kvtest.RequireStatus(t, err, codes.ResourceExhausted, notApplied, "the disk is full: node ")
			_, err = leader.kv.Delete(testutil.Context(t), &kvv1.DeleteRequest{Key: []byte("k")})
			assert.NoError(t, err, "a delete while full")
			disks[others[0].ID()].SetCapacity(0)
			testutil.Eventually(t, "enough nodes have space", func() bool { return put() == nil })
		})
	}
}
