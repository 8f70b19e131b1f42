// Package testutil has what the tests of several packages share: waiting with a limit, ports, and a network in memory.
package testutil

import (
	"context"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// SkipIfShort leaves a test that takes seconds to make check.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
}

// Context returns a context for a whole test. It ends after a minute, so that calls fail and don't hang.
func Context(t testing.TB) context.Context {
	t.Helper()
	return ContextWithTimeout(t, time.Minute)
}

// ContextWithTimeout returns a context that ends with the test, or after d.
func ContextWithTimeout(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Eventually waits until ok returns true, which other goroutines bring about. After half a minute the test fails and
// tells what it has waited for.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	const timeout = 30 * time.Second
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(2 * time.Millisecond) {
		require.False(t, time.Now().After(deadline), "still not so after %v: %s", timeout, what)
	}
}

// Listen opens a free port, which the end of the test closes.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Connect connects to a port. The end of the test closes the connection.
func Connect(t testing.TB, address string) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// LiveHeap returns the bytes of the live heap.
func LiveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
