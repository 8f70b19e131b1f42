package storage_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

// writeEntry appends and commits one entry with the given number of bytes.
func writeEntry(t testing.TB, d *storage.Disk, index uint64, size int) {
	t.Helper()
	m := appendMessage(index, 1, 1, 1, 0, index)
	m.Entries[0].Data = make([]byte, size)
	write(t, d, m)
}

// Each operation that saves a snapshot or reclaims old files is held up until the WAL has taken a
// write, which starts a new segment. A power loss at that moment must not lose the write.
func TestWritesContinueWhileFilesAreReclaimed(t *testing.T) {
	f := newTestDir(t)
	f.opts.SegmentSize = 1 << 10
	f.opts.SnapshotThreshold = 2 << 10
	d := open(t, f.opts)
	last := uint64(0)
	writeSegment := func() {
		last++
		writeEntry(t, d, last, int(f.opts.SegmentSize))
	}

	seen := map[string]bool{}
	var interleave func(storagetest.Op) error
	interleave = func(op storagetest.Op) error {
		require.False(t, d.BlocksWrites(), "a write would have to wait for %v", op)
		kind, _, _ := strings.Cut(op.String(), "-")
		seen[kind] = true

		f.fs.BeforeOp = nil
		writeSegment()
		f.fs.BeforeOp = interleave

		for _, percent := range []int{0, 100} {
			opts := f.opts
			opts.FS = f.fs.Crash(percent, nil)
			recovered, _ := open(t, opts).Log().LastIndex()
			require.Equal(t, last, recovered, "power loss before %v", op)
		}
		return nil
	}

	for range 2 {
		for range 4 {
			writeSegment()
		}
		index := last
		f.fs.BeforeOp = interleave
		saveSnapshot(t, d, index, 1, "state")
		require.NoError(t, d.Release(index))
		f.fs.BeforeOp = nil
	}
	for _, kind := range []string{"remove /d/snapshot", "rename /d/journal", "remove /d/journal", "syncdir /d"} {
		assert.Contains(t, seen, kind)
	}
	require.NoError(t, d.Close())
}

// Once Close has unlocked the directory, another process may own the files in it.
func TestCloseWaitsForRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestDir(t)
		d := open(t, f.opts)
		for index := uint64(1); index <= 3; index++ {
			writeEntry(t, d, index, int(f.opts.SegmentSize))
		}
		saveSnapshot(t, d, 3, 1, "state")
		f.fs.BeforeOp = func(op storagetest.Op) error {
			if op.Kind == "syncdir" {
				time.Sleep(time.Second)
			}
			return nil
		}

		go func() { assert.NoError(t, d.Release(3)) }()
		synctest.Wait()
		require.NoError(t, d.Close())
		names, err := f.fs.List(f.opts.Dir)
		require.NoError(t, err)
		assert.Equal(t, []string{"IDENTITY", "LOCK", "journal-0000000003", "snapshot-00000000000000000003"}, names)
	})
}
