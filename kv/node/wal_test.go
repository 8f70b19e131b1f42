package node

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// withWAL returns an option that makes a node persist its log in dir.
func withWAL(dir string, saveAfter setting.Size) func(*Options) {
	return func(o *Options) {
		o.Config.Storage = StorageWAL
		o.Config.DataDir = dir
		o.Config.SnapshotThresholdSize = saveAfter
	}
}

func TestDataDirBelongsToOneNode(t *testing.T) {
	dir := t.TempDir()
	first := startNode(t, 2, withWAL(dir, 64<<20))
	for _, c := range []struct {
		id   uint64
		dir  string
		want string
	}{
		{2, dir, "locked"},
		{1, dir, "locked"},
		{2, os.DevNull + "/x", "cannot create data directory"},
	} {
		o := Options{Config: testConfig(c.id)}
		withWAL(c.dir, 64<<20)(&o)
		_, err := New(o)
		require.Error(t, err, "node %d on %s", c.id, c.dir)
		require.Contains(t, err.Error(), c.want, "node %d on %s", c.id, c.dir)
	}
	stopNode(t, first.Node)
	o := Options{Config: testConfig(1)}
	withWAL(dir, 64<<20)(&o)
	_, err := New(o)
	require.Error(t, err, "node 1 with the data directory of node 2")
	require.Contains(t, err.Error(), "belongs to node 2, not node 1", "node 1 with the data directory of node 2")
	again := startNode(t, 2, withWAL(dir, 64<<20))
	assert.Equal(t, first.self.GetIncarnation(), again.self.GetIncarnation())
	assert.NotEqual(t, first.runID, again.runID)
}

func TestWALSettings(t *testing.T) {
	for _, c := range []struct {
		set  func(*Config)
		want string
	}{
		{func(c *Config) { c.Storage = StorageWAL }, "data-dir must be set with storage=wal"},
		{func(c *Config) { c.DataDir = "d" }, `data-dir="d" requires storage=wal: storage=memory writes nothing to disk`},
		{func(c *Config) {
			c.Storage = StorageWAL
			c.DataDir = "d"
			c.Sync = "often"
		}, "sync=often is not one of batched, never"},
		{func(c *Config) {
			c.Storage = StorageWAL
			c.DataDir = "d"
			c.SnapshotThresholdSize = 0
		}, "snapshot-threshold-size=0 must be at least 1"},
	} {
		cfg := validConfig()
		c.set(&cfg)
		var f *setting.Error
		err := cfg.Effective().Validate()
		require.True(t, errors.As(err, &f), "got %v, want %s", err, c.want)
		require.Equal(t, c.want, err.Error())
	}
	assert.EqualValues(t, storage.SyncBatched, DefaultConfig().Sync, "acknowledged writes must be synced by default")
}

// errDisk is the error of a failing disk. It stops the node.
var errDisk = errors.New("the disk fails")

// A request succeeds only after its entry has been synced, and never if the sync fails. The same
// holds for a second request that arrives while the first is in flight.
func TestNoAcknowledgmentBeforeFsync(t *testing.T) {
	learner := startNode(t, 2, nil)
	initialize := func(ctx context.Context, n *testNode) error {
		_, err := n.cluster.Init(ctx, &clusterv1.InitRequest{})
		return err
	}
	for name, do := range map[string]func(context.Context, *testNode) error{
		"init": initialize,
		"add-learner": func(ctx context.Context, n *testNode) error {
			_, err := n.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: learner.Addr()})
			return err
		},
		"put": func(ctx context.Context, n *testNode) error {
			_, err := n.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k")})
			return err
		},
		"open session": func(ctx context.Context, n *testNode) error {
			_, err := n.kv.OpenSession(ctx, &kvv1.OpenSessionRequest{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := testutil.Context(t)
			disk := storagetest.New()
			fails := make(chan struct{})
			var broken atomic.Bool
			disk.BeforeOp = func(o storagetest.Op) error {
				if o.Kind != "sync" || !broken.Load() {
					return nil
				}
				<-fails
				return errDisk
			}
			n := startNode(t, 1, func(o *Options) {
				withWAL(nodeDir, 64<<20)(o)
				o.fs = disk
			})
			if name != "init" {
				require.NoError(t, initialize(ctx, n))
			}
			broken.Store(true)
			first := make(chan error, 1)
			go func() { first <- do(ctx, n) }()
			short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			assert.Error(t, do(short, n), "acknowledged before the fsync")
			close(fails)
			assert.Error(t, <-first, "acknowledged although the fsync failed")
			<-n.Done()
		})
	}
}

// The status reveals a disk that has just become slow, no matter how many fast fsyncs came before.
func TestStatusShowsRecentFsyncLatency(t *testing.T) {
	const delay = 80 * time.Millisecond
	var slow atomic.Bool
	disk := storagetest.New()
	disk.BeforeOp = func(o storagetest.Op) error {
		if o.Kind == "sync" && slow.Load() {
			time.Sleep(delay)
		}
		return nil
	}
	n := startCluster(t, 1, func(o *Options) {
		withWAL(nodeDir, 64<<20)(o)
		o.fs = disk
	})[0]
	ctx := testutil.Context(t)
	for i := range 53 {
		slow.Store(i >= 50)
		_, err := n.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("key")})
		require.NoError(t, err)
	}
	assert.GreaterOrEqual(t, time.Duration(n.fetchStatus(ctx, t).GetCounters()["wal_recent_fsync_nanos"]), delay)
}

// The replica retries a snapshot after ErrFull. It must not after a failed writeback, whatever the
// cause.
func TestOnlyAFailedWriteMeansThatTheDiskIsFull(t *testing.T) {
	for kind, wantFull := range map[string]bool{"write": true, "writeback": false} {
		fs := storagetest.New()
		disk, err := storage.Open(storage.Options{Dir: nodeDir, FS: fs, Node: 1})
		require.NoError(t, err)
		fs.BeforeOp = func(op storagetest.Op) error {
			if op.Kind == kind {
				return syscall.ENOSPC
			}
			return nil
		}
		file, err := walAdapter{Disk: disk}.CreateSnapshot()
		require.NoError(t, err)
		_, err = file.Write(make([]byte, 9<<20))
		require.ErrorIs(t, err, syscall.ENOSPC, kind)
		assert.Equal(t, wantFull, errors.Is(err, replica.ErrFull), kind)
	}
}
