package storage_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

func TestJoinIsRecorded(t *testing.T) {
	opts := storage.Options{Dir: "/data", FS: storagetest.New(), Node: 1}
	reopen := func(join string, f func(*storage.Disk)) {
		opts.Join = join
		d, err := storage.Open(opts)
		require.NoError(t, err)
		f(d)
		require.NoError(t, d.Close())
	}
	reopen("a:1", func(d *storage.Disk) { assert.True(t, d.IsNew()) })
	reopen("", func(d *storage.Disk) {
		assert.False(t, d.IsNew())
		assert.False(t, d.JoinChanged(), "a directory without a cluster takes any list")
		require.NoError(t, d.SetClusterID(7))
	})
	reopen("b:1", func(d *storage.Disk) { assert.True(t, d.JoinChanged()) })
	reopen("b:1", func(d *storage.Disk) {
		assert.True(t, d.JoinChanged(), "the list was not saved")
		require.NoError(t, d.SaveJoin())
	})
	reopen("b:1", func(d *storage.Disk) { assert.False(t, d.JoinChanged()) })

	require.NoError(t, opts.FS.(*storagetest.FS).ModifyFile("/data/IDENTITY", func(content []byte) []byte {
		return bytes.Replace(content, []byte(`"join"`), []byte(`"coin"`), 1)
	}))
	_, err := storage.Open(opts)
	assert.ErrorIs(t, err, storage.ErrCorrupt)
}
