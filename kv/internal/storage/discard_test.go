package storage_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/storage"
)

func TestDiscardingFSKeepsOnlySnapshots(t *testing.T) {
	opts := storage.Options{
		Dir:               t.TempDir(),
		FS:                storage.DiscardingFS(),
		Node:              1,
		SegmentSize:       1 << 10,
		SnapshotThreshold: 4 << 10, // so that segments are recycled
		Load:              loadState,
	}
	d := open(t, opts)
	for index := uint64(1); index < 500; index += 100 {
		write(t, d, appendMessage(index, 100, 1, 1, 1, index+99))
		saveSnapshot(t, d, index+99, 1, "state")
		require.NoError(t, d.Release(index+99))
	}
	segments, err := filepath.Glob(filepath.Join(opts.Dir, "journal-*"))
	require.NoError(t, err)
	require.NotEmpty(t, segments)
	for _, segment := range segments {
		content, err := os.ReadFile(segment)
		require.NoError(t, err)
		assert.Empty(t, content, segment)
	}
	assert.NoError(t, d.ReadSnapshot(func(data io.Reader) error {
		_, err := loadState(data)
		return err
	}))
	require.NoError(t, d.Close())

	_, err = storage.Open(opts)
	assert.ErrorIs(t, err, storage.ErrCorrupt, "a node must not start without its log")
}
