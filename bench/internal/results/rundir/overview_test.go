package rundir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLinkLatest(t *testing.T) {
	root := t.TempDir()
	link := filepath.Join(root, LatestLink)
	first := filepath.Join(root, "first")
	second := filepath.Join(root, "second")

	require.NoError(t, LinkLatest(first))
	assert.Equal(t, link, ShortPath(first))
	require.NoError(t, LinkLatest(second))
	assert.Equal(t, link, ShortPath(second))
	assert.Equal(t, first, ShortPath(first), "the link now leads elsewhere")

	// A user's own file of that name is kept.
	require.NoError(t, os.Remove(link))
	require.NoError(t, os.WriteFile(link, []byte("mine"), 0o600))
	require.ErrorContains(t, LinkLatest(first), "is not a symbolic link")
	entries, err := os.ReadDir(root)
	require.NoError(t, err)
	assert.Len(t, entries, 1)
	assert.Equal(t, first, ShortPath(first))
}
