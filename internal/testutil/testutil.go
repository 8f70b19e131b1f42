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

// Slow leaves a test that takes seconds to make check.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
}

// Context returns a context for a whole test. It ends after a minute, so that calls fail and don't hang.
func Context(t testing.TB) context.Context {
	t.Helper()
	return Within(t, time.Minute)
}

// Within returns a context that ends with the test, or after d.
func Within(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Eventually waits until ok returns true, which other goroutines bring about. After half a minute the test fails and
// tells what it has waited for.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	const patience = 30 * time.Second
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(2 * time.Millisecond) {
		require.False(t, time.Now().After(deadline), "still not so after %v: %s", patience, what)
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

// Heap returns the bytes of the live heap.
func Heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
