package generator_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/generator"
)

func TestFileSystem(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux lists its mounts in /proc")
	}
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink("/proc/self", link))
	assert.Equal(t, "proc", generator.FileSystem(link))
	assert.NotContains(t, []string{"", "proc"}, generator.FileSystem("."))
	assert.Empty(t, generator.FileSystem(link+"-missing"))
}
