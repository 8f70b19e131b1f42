package listener

import (
	"errors"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// The kernel buffers little data for a client that reads nothing, so the progress of a slow client
// is visible.
func TestLimitUnsentBytes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other kernels may lack TCP_NOTSENT_LOWAT")
	}
	bound, err := ListenTCP(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	l := newTestListener(bound, GRPC)
	defer l.Close() //nolint:errcheck // the test is over
	client := testutil.Connect(t, l.Addr().String())
	require.NoError(t, client.(*net.TCPConn).SetReadBuffer(1))
	_, err = client.Write([]byte(http2Preface))
	require.NoError(t, err)
	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // the test is over
	conn.RemoteAddr().(Addr).LimitUnsentBytes()
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(time.Second/5)))
	written := 0
	for err == nil {
		var n int
		n, err = conn.Write(make([]byte, 48<<10))
		written += n
	}
	assert.Less(t, written, 1<<20)
}

// A client is accepted ahead of earlier connections that have sent nothing.
func TestIdleConnectionsDoNotDelayAccept(t *testing.T) {
	l, err := ListenTCP(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close() //nolint:errcheck // the test is over
	for range 3 {
		testutil.Connect(t, l.Addr().String())
	}
	client := testutil.Connect(t, l.Addr().String())
	_, err = client.Write([]byte{1})
	require.NoError(t, err)
	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // the test is over
	assert.Equal(t, client.LocalAddr().String(), conn.RemoteAddr().String())
}

// If the limit on open files is low, connections leave half of the descriptors unused.
func TestLowFileLimit(t *testing.T) {
	bound := testutil.Listen(t)
	number, _ := fileDescriptor(testutil.Connect(t, bound.Addr().String()))
	var original syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &original))
	few := syscall.Rlimit{Cur: 2*number + 20, Max: original.Max}
	if few.Cur >= testFileReserve {
		t.Skipf("%d files are open already", number)
	}
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few))
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &original) //nolint:errcheck // restores the original limit
	l := newTestListener(bound, GRPC)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			defer conn.Close() //nolint:errcheck // the test is over
		}
	}()
	rejected := false
	for range 8 { // each connection uses two descriptors
		caller := testutil.Connect(t, bound.Addr().String())
		_, _ = caller.Write([]byte(http2Preface)) // it may be closed already
		require.NoError(t, caller.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
		_, err := caller.Read(make([]byte, 1))
		rejected = rejected || !errors.Is(err, os.ErrDeadlineExceeded)
	}
	assert.True(t, rejected, "no connection was rejected, with %d files allowed", few.Cur)
	_ = l.Close()
	<-ended
}
