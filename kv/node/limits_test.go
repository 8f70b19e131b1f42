package node

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"raftlab/internal/testutil"
)

// The kernel takes little for a client that reads nothing. So a slow client is seen to read on.
func TestLimitUnsentBytes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other kernels may lack TCP_NOTSENT_LOWAT")
	}
	bound, err := listen(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	l := testListener(bound, speaksGRPC)
	defer l.Close() //nolint:errcheck // the test is over
	client := testutil.Connect(t, l.Addr().String())
	require.NoError(t, client.(*net.TCPConn).SetReadBuffer(1))
	_, err = client.Write([]byte(http2Greeting))
	require.NoError(t, err)
	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // the test is over
	conn.RemoteAddr().(clientAddr).conn.showProgress()
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(time.Second/5)))
	written := 0
	for err == nil {
		var n int
		n, err = conn.Write(make([]byte, responseChunkSize))
		written += n
	}
	assert.Less(t, written, 1<<20)
}

// A client gets in before connections that came first and say nothing.
func TestIdleConnectionsDoNotDelayAccept(t *testing.T) {
	l, err := listen(t.Context(), "127.0.0.1:0")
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

// If a process may open only a few files, connections leave half of them free.
func TestLowFileLimit(t *testing.T) {
	bound := testutil.Listen(t)
	number, _ := descriptor(testutil.Connect(t, bound.Addr().String()))
	var usual syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual))
	few := syscall.Rlimit{Cur: 2*number + 20, Max: usual.Max}
	if few.Cur >= spareOfClients {
		t.Skipf("%d files are open already", number)
	}
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few))
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual) //nolint:errcheck // it was allowed before
	l := testListener(bound, speaksGRPC)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			defer conn.Close() //nolint:errcheck // the test is over
		}
	}()
	rejected := false
	for range 8 { // each takes two files
		caller := testutil.Connect(t, bound.Addr().String())
		_, _ = caller.Write([]byte(http2Greeting)) // it may be closed already
		require.NoError(t, caller.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
		_, err := caller.Read(make([]byte, 1))
		rejected = rejected || !errors.Is(err, os.ErrDeadlineExceeded)
	}
	assert.True(t, rejected, "no connection is refused, with %d files allowed", few.Cur)
	_ = l.Close()
	<-ended
}

// refusalsIn counts log lines about refused connections.
type refusalsIn struct{ atomic.Int64 }

func (r *refusalsIn) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("refused connections")) {
		r.Add(1)
	}
	return len(line), nil
}

// A hostile client of the debug port can't fill the log.
func TestBrokenHTTP2IsLoggedOnce(t *testing.T) {
	var logged refusalsIn
	m := startNode(t, 1, func(o *Options) {
		o.Config.DebugAddr, o.Logger = "127.0.0.1:0", slog.New(slog.NewTextHandler(&logged, nil))
	})
	var clients []*http2.Framer
	for range 3 {
		framer := dialHTTP2(t, m.DebugAddr())
		clients = append(clients, framer)
		if err := framer.WriteRawFrame(http2.FrameData, 0, 0, nil); err != nil { // of no stream
			t.Fatal(err)
		}
	}
	for _, framer := range clients { // each is sent away
		for err := error(nil); err == nil; {
			_, err = framer.ReadFrame()
		}
	}
	n := logged.Load()
	assert.EqualValues(t, 1, n, "%d lines in the log, want 1", n)
}
