package driver

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/target"
)

func TestRegistriesAreIndependent(t *testing.T) {
	connect := func(context.Context, target.Connection) (target.Client, error) { return nil, nil }
	original := NewRegistry(nil, &Driver{Name: "first"})
	clone := original.Clone()
	require.NoError(t, clone.AddSystem(target.System{Name: "second", Connect: connect}))
	require.NoError(t, original.Use("etcd", ""))

	assert.Equal(t, []string{"first", "etcd"}, original.Names())
	assert.Equal(t, []string{"first", "second"}, clone.Names())
	assert.True(t, clone.Lookup("second").ExternalOnly)
	assert.Nil(t, clone.Lookup("etcd"))
}

func TestUseAddsAFileOnce(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "store.yaml")
	require.NoError(t, os.WriteFile(path, []byte("put: PUT /${key}\n"), 0o600))

	r := NewRegistry(nil)
	require.NoError(t, r.Use("./store.yaml", dir))
	require.NoError(t, r.Use(path, ""))
	require.NoError(t, r.Use("unknown", ""))

	assert.Equal(t, []string{"store"}, r.Names())
	assert.Equal(t, path, r.Lookup("store").File.Path)
	assert.Equal(t, "store", r.NameOf("./store.yaml"))
	assert.Equal(t, "unknown", r.NameOf("unknown"))
}
