// Package testutil holds helpers that the tests of several packages share: waiting with a timeout,
// free ports, proxies and an in-memory network.
//
// # When a test runs
//
// A test says for itself when it runs, and how large it is:
//
//   - With -short, as in make test, [SkipIfShort], [FewIfShort] and [OnlyIfShort] leave out what is slow.
//   - With -race, as in make race, [SkipIfRace] and [SkipPackageIfRace] leave out what the race
//     detector would only slow down.
//   - With RAFTLAB_SOAK=1, as in make soak, [SoakSize] returns the larger size, [SkipUnlessSoak] lets
//     a test run, and [ForSeeds] tries many new seeds instead of its fixed ones.
//   - With RAFTLAB_SEED=N, [ForSeeds] tries only that seed. In a soak, it begins with that seed
//     instead of a random one.
package testutil

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// HasProc reports whether the system describes its processes in /proc, which macOS does not.
func HasProc() bool {
	_, err := os.Stat("/proc/self/stat")
	return err == nil
}

// SkipWithoutProc skips a test unless [HasProc] is true.
func SkipWithoutProc(t testing.TB) {
	t.Helper()
	if !HasProc() {
		t.Skip("skipped because it needs /proc")
	}
}

// SkipWithOneLoopbackAddress skips a test if it cannot listen on 127.0.0.2, as on macOS.
func SkipWithOneLoopbackAddress(t testing.TB) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:0")
	if err != nil {
		t.Skipf("skipped because it needs several loopback addresses: %v", err)
	}
	require.NoError(t, l.Close())
}

// CollectGarbageRarely suits the Go runtime to a test binary that mostly computes, such as one that
// simulates clusters or renders reports. Such tests have a small heap and much garbage, so by default
// they spend up to half of their time on collecting it.
func CollectGarbageRarely() { debug.SetGCPercent(800) }

// Build builds main packages into dir. It leaves out the debug information, which takes the linker
// longer than the program itself. Stack traces and profiles don't need it. Flags of go build may
// precede the packages.
func Build(ctx context.Context, dir string, packages ...string) error {
	args := append([]string{"build", "-ldflags=-s -w", "-o", dir}, packages...)
	if out, err := exec.CommandContext(ctx, "go", args...).CombinedOutput(); err != nil { //nolint:gosec // tests name them
		return fmt.Errorf("build %s: %w\n%s", packages, err, out)
	}
	return nil
}

// Context returns a context for a whole test. It times out after a minute, so that calls fail
// instead of hanging.
func Context(t testing.TB) context.Context {
	t.Helper()
	return ContextWithTimeout(t, time.Minute)
}

// ContextWithTimeout returns a context that is canceled when the test ends or after d.
func ContextWithTimeout(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Eventually polls until ok returns true. After 30 seconds it fails the test with what, which
// describes the expected condition.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	const timeout = 30 * time.Second
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(2 * time.Millisecond) {
		require.False(t, time.Now().After(deadline), "timed out after %v waiting for: %s", timeout, what)
	}
}

// Listen listens on a free loopback port until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Connect opens a TCP connection that is closed when the test ends.
func Connect(t testing.TB, address string) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// LiveHeap runs a garbage collection and returns the size of the live heap in bytes.
func LiveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
