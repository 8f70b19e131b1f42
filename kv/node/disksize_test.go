package node

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage/storagetest"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// documentedDiskFactor returns the multiple of the data's size that the documentation asks for.
func documentedDiskFactor(t *testing.T) float64 {
	t.Helper()
	page, err := os.ReadFile("../../docs/operating.md")
	require.NoError(t, err)
	match := regexp.MustCompile(`\| disk \| ([\d.]+) times the size of the data, plus 192 MiB`).FindSubmatch(page)
	require.NotNil(t, match, "the rule for the size of a disk has changed its form")
	factor, err := strconv.ParseFloat(string(match[1]), 64)
	require.NoError(t, err)
	return factor
}

// A diskLoad writes a fixed set of keys. The segments and the writes in flight are scaled down with the data,
// or their share of the 192 MiB would hide a factor that is too low.
type diskLoad struct {
	clients, batchSize int
	keys, valueSize    int
	segmentSize        int64
}

var (
	largeValues = diskLoad{clients: 16, batchSize: 1, keys: 256, valueSize: 32 << 10, segmentSize: 256 << 10}
	tinyValues  = diskLoad{clients: 1, batchSize: 500, keys: 20_000, valueSize: 1, segmentSize: 8 << 10}
)

// documentedCapacity returns the size of the disk for the load.
func (l diskLoad) documentedCapacity(t *testing.T) int64 {
	const overhead = 17 // per item in a snapshot, with a key of 5 bytes and revisions of one byte
	itemSize := l.valueSize + overhead
	inFlight := 2 * l.clients * l.batchSize * itemSize
	return int64(documentedDiskFactor(t)*float64(l.keys*itemSize)) + 16<<20 + 2*l.segmentSize + int64(inFlight)
}

// on returns an option that puts a node on c, with a disk of the documented size. disk may be nil.
func (l diskLoad) on(t *testing.T, c *virtualCluster, disk *storagetest.FS, settings ...string) func(*Options) {
	set := c.withSettings(t, append(settings, "storage", StorageWAL)...)
	return func(o *Options) {
		set(o)
		own := cmp.Or(disk, c.disks[o.Config.ID])
		own.SetCapacity(l.documentedCapacity(t))
		o.Config.SnapshotThresholdSize = setting.Size(l.segmentSize)
		o.segmentSize = l.segmentSize
		o.fs = own
	}
}

// write puts count values as fast as the node accepts them, and begins again after the last key. Each client
// stops at its first error.
func (l diskLoad) write(ctx context.Context, m *testNode, count int) error {
	var wg sync.WaitGroup
	errs := make([]error, l.clients)
	value := make([]byte, l.valueSize)
	for client := range l.clients {
		wg.Go(func() {
			for i := client * l.batchSize; i < count && errs[client] == nil; i += l.clients * l.batchSize {
				req := &kvv1.BatchRequest{}
				for j := range l.batchSize {
					key := strconv.AppendInt(nil, int64((i+j)%l.keys), 10)
					req.Operations = append(req.Operations, &kvv1.Operation{Kind: opPut, Key: key, Value: value})
				}
				m.disk.CheckSpace() // the node does so after each MiB, which is more than all tiny values
				_, errs[client] = m.kv.Batch(ctx, req)
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// A disk of the documented size accepts unthrottled inserts and overwrites, even after a crash at the worst
// moment, which is just before a snapshot is complete.
func TestDocumentedDiskSizeSuffices(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, fillsADisk)
	type variant struct {
		diskLoad
		limit []string
	}
	for name, test := range map[string]variant{
		"latency-bound":   {largeValues, []string{"disk-delay", "1ms"}},
		"bandwidth-bound": {largeValues, []string{"disk-bandwidth", "200MB/s"}},
		"tiny values":     {tinyValues, []string{"disk-bandwidth", "200MB/s"}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				disk := storagetest.New()
				var crashed *storagetest.FS
				var filled atomic.Bool
				disk.BeforeOp = func(op storagetest.Op) error {
					if filled.Load() && op.Kind == "rename" && strings.Contains(op.Name, "snapshot-") {
						crashed = disk.Crash(100, nil)
					}
					return nil
				}
				m := startCluster(t, 1, test.on(t, newVirtualCluster(t), disk, test.limit...))[0]
				require.NoError(t, test.write(t.Context(), m, 2*test.keys))
				filled.Store(true)
				require.NoError(t, test.write(t.Context(), m, 3*test.keys))
				stopNode(t, m.Node)
				require.NotNil(t, crashed, "no snapshot was saved")

				m = startNode(t, 1, test.on(t, newVirtualCluster(t), crashed, test.limit...))
				waitForLeader(t, []*testNode{m})
				synctest.Wait() // for the replay of the WAL, which counts as unapplied
				require.NoError(t, test.write(t.Context(), m, 3*test.keys))
			})
		})
	}
}

// Inserts are accepted up to the documented size, and are rejected while a snapshot of them all still fits.
func TestGrowingStoreLeavesRoomForItsSnapshot(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, fillsADisk)
	for name, load := range map[string]diskLoad{"large values": largeValues, "tiny values": tinyValues} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				m := startCluster(t, 1, load.on(t, newVirtualCluster(t), nil, "disk-delay", "1ms"))[0]
				endless := load
				endless.keys *= 10
				require.ErrorContains(t, endless.write(t.Context(), m, endless.keys), "the disk is full")
				view := m.store.View()
				assert.Greater(t, view.State().Keys, uint64(load.keys))

				var snapshot bytes.Buffer
				require.NoError(t, kv.WriteSnapshot(&snapshot, view))
				m.disk.CheckSpace()
				assert.GreaterOrEqual(t, m.disk.Space().NextSnapshot, int64(snapshot.Len()))
				assert.Greater(t, m.disk.Space().Free, int64(snapshot.Len()))
			})
		})
	}
}

// A follower that has lost its leader cannot apply its last entries, but must keep room for them.
func TestReserveCoversUnappliedEntries(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		const size = 1 << 20
		c := startVirtualCluster(t, 2, "storage", StorageWAL)
		follower := c.members[1]
		before := follower.disk.Space().Reserve()
		c.SetLinks(simnet.Link{Partitioned: true}, simnet.Route{From: hostOf(2), To: hostOf(1)})
		_, err := c.members[0].kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, size)})
		require.Error(t, err)
		require.Zero(t, follower.store.State().Keys)
		assert.InDelta(t, before+size, follower.disk.Space().Reserve(), 1000, "logged")

		c.Heal()
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 1, follower.store.State().Keys)
		assert.InDelta(t, before+size, follower.disk.Space().Reserve(), size/100, "applied")
	})
}

// A follower has room for the leader's snapshot beside its own snapshot and WAL, and then for more writes.
func TestDocumentedDiskSizeHoldsAReceivedSnapshot(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		load := largeValues
		c := newVirtualCluster(t)
		members := startCluster(t, 3, load.on(t, c, nil, "disk-delay", "1ms", "log-retention", "1MiB"))
		leader, follower := members[0], members[2]
		require.NoError(t, load.write(t.Context(), leader, load.keys*5/2))
		c.SetLinks(simnet.Link{Partitioned: true},
			simnet.Route{From: hostOf(1), To: hostOf(3)}, simnet.Route{From: hostOf(3), To: hostOf(1)})
		time.Sleep(30 * time.Second)
		require.NoError(t, load.write(t.Context(), leader, load.keys))
		c.Heal()
		time.Sleep(10 * time.Second)
		require.NoError(t, load.write(t.Context(), leader, load.keys))
		time.Sleep(time.Second)

		status := follower.fetchStatus(t.Context(), t)
		assert.EqualValues(t, 1, status.GetCounters()["snapshots_installed"])
		assert.Equal(t, leader.store.State().Index, status.GetAppliedIndex())
		assert.Empty(t, status.GetWriteRejection())
		assert.InEpsilon(t, load.keys*load.valueSize, follower.disk.Space().NextSnapshot, 0.01)
	})
}
