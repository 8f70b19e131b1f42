package node

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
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

// A disk of the documented size accepts unthrottled overwrites, even after a crash at the worst moment,
// which is just before a snapshot is complete. The segments and the writes in flight are scaled down with
// the data, or their share of the 192 MiB would hide a factor that is too low.
func TestDocumentedDiskSizeSuffices(t *testing.T) {
	const (
		clients     = 32
		keys        = 256
		valueSize   = 32 << 10
		segmentSize = 256 << 10
		fixedSize   = 16<<20 + 2*segmentSize + clients*valueSize
	)
	capacity := int64(documentedDiskFactor(t)*keys*valueSize) + fixedSize

	overwrite := func(t *testing.T, m *testNode, passes int) {
		var wg sync.WaitGroup
		for client := range clients {
			wg.Go(func() {
				value := make([]byte, valueSize)
				for i := client; i < passes*keys; i += clients {
					_, err := m.kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte(strconv.Itoa(i % keys)), Value: value})
					if !assert.NoError(t, err, "put %d", i) {
						return
					}
				}
			})
		}
		wg.Wait()
	}

	for name, limit := range testutil.OnlyIfShort(t, map[string][]string{
		"latency-bound":   {"disk-delay", "1ms"},
		"bandwidth-bound": {"disk-bandwidth", "200MB/s"},
	}, "bandwidth-bound") {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				on := func(disk *storagetest.FS) func(*Options) {
					disk.SetCapacity(capacity)
					set := newVirtualCluster(t).withSettings(t, append(limit, "storage", StorageWAL)...)
					return func(o *Options) {
						set(o)
						o.Config.SnapshotThresholdSize = segmentSize
						o.segmentSize = segmentSize
						o.fs = disk
					}
				}

				disk := storagetest.New()
				var crashed *storagetest.FS
				var filled atomic.Bool
				disk.BeforeOp = func(op storagetest.Op) error {
					if filled.Load() && op.Kind == "rename" && strings.Contains(op.Name, "snapshot-") {
						crashed = disk.Crash(100, nil)
					}
					return nil
				}
				m := startCluster(t, 1, on(disk))[0]
				overwrite(t, m, 3)
				filled.Store(true)
				overwrite(t, m, 2)
				stopNode(t, m.Node)
				require.NotNil(t, crashed, "no snapshot was saved")

				m = startNode(t, 1, on(crashed))
				waitForLeader(t, []*testNode{m})
				overwrite(t, m, 3)
			})
		})
	}
}
