package testutil

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// BreakFsyncs points the files that this process has open below dir at /dev/null. The kernel then
// accepts their writes but fails their fsyncs with EINVAL, which shows whether an fsync reaches it.
func BreakFsyncs(tb testing.TB, dir string) {
	tb.Helper()
	SkipWithoutProc(tb)
	dir, err := filepath.EvalSymlinks(dir)
	require.NoError(tb, err)
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	require.NoError(tb, err)
	defer func() { require.NoError(tb, null.Close()) }()

	links, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(tb, err)
	broken := 0
	for _, link := range links {
		if path, _ := os.Readlink(link); strings.HasPrefix(path, dir+"/") { // it may have been closed since
			fd, err := strconv.Atoi(filepath.Base(link))
			require.NoError(tb, err)
			require.NoError(tb, unix.Dup3(int(null.Fd()), fd, unix.O_CLOEXEC))
			broken++
		}
	}
	require.NotZero(tb, broken, "open files in %s", dir)
}
