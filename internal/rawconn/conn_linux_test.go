//go:build !race

package rawconn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/nettest"

	"raftlab/internal/testutil"
)

// connect returns both ends of a new connection.
func connect(t *testing.T) (near, far *conn) {
	t.Helper()
	l := Listener{Listener: testutil.Listen(t)}
	dialed, err := Wrap(new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()))
	require.NoError(t, err)
	accepted, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = dialed.Close(), accepted.Close() })
	return dialed.(*conn), accepted.(*conn)
}

func TestConformance(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		near, far := connect(t)
		return near, far, func() { _, _ = near.Close(), far.Close() }, nil
	})
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	read := func(c net.Conn) (int, error) { return c.Read(make([]byte, 1)) }
	write := func(c net.Conn) (int, error) { return c.Write(make([]byte, 1)) }
	closeNear := func(near, _ *conn) error { return near.Close() }
	closeFar := func(_, far *conn) error { return far.Close() }
	expire := func(near, _ *conn) error { return near.SetDeadline(time.Unix(1, 0)) }

	for name, test := range map[string]struct {
		fault func(near, far *conn) error
		call  func(net.Conn) (int, error)
		want  error
	}{
		"end of stream":         {fault: closeFar, call: read, want: io.EOF},
		"read after close":      {fault: closeNear, call: read, want: net.ErrClosed},
		"write after close":     {fault: closeNear, call: write, want: net.ErrClosed},
		"read after deadline":   {fault: expire, call: read, want: os.ErrDeadlineExceeded},
		"write after deadline":  {fault: expire, call: write, want: os.ErrDeadlineExceeded},
		"empty read is not EOF": {fault: closeFar, call: func(c net.Conn) (int, error) { return c.Read(nil) }},
		"empty write":           {fault: closeFar, call: func(c net.Conn) (int, error) { return c.Write(nil) }},
		"reset": {
			fault: func(_, far *conn) error { return errors.Join(far.SetLinger(0), far.Close()) },
			call:  read, want: syscall.ECONNRESET,
		},
		"broken pipe": {fault: func(near, _ *conn) error { return near.CloseWrite() }, call: write, want: syscall.EPIPE},
	} {
		t.Run(name, func(t *testing.T) {
			ours, far := connect(t)
			require.NoError(t, test.fault(ours, far))
			n, err := test.call(ours)
			assert.Zero(t, n)
			require.ErrorIs(t, err, test.want)

			// The kernel reports a reset only once, so package net gets a connection of its own.
			stock, far := connect(t)
			require.NoError(t, test.fault(stock, far))
			_, want := test.call(stock.NetConn())
			if opErr, ok := errors.AsType[*net.OpError](want); ok {
				opErr.Source = ours.LocalAddr()
				opErr.Addr = ours.RemoteAddr()
			}
			assert.Equal(t, want, err)
		})
	}
}

func TestWrapLeavesOtherResultsAlone(t *testing.T) {
	pipe, _ := net.Pipe()
	got, err := Wrap(pipe, nil)
	require.NoError(t, err)
	assert.Same(t, pipe, got)

	got, err = Wrap(nil, syscall.ECONNREFUSED)
	assert.Nil(t, got)
	assert.Equal(t, syscall.ECONNREFUSED, err)
}

func TestWriteCountsTheBytesBeforeItsDeadline(t *testing.T) {
	near, far := connect(t)
	require.NoError(t, near.SetWriteBuffer(maxWrite/4))
	require.NoError(t, near.SetWriteDeadline(time.Now().Add(50*time.Millisecond)))
	var written int64
	var err error
	for err == nil {
		var n int
		n, err = near.Write(make([]byte, maxWrite-1))
		written += int64(n)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, near.CloseWrite())

	received, err := io.Copy(io.Discard, far)
	require.NoError(t, err)
	assert.Equal(t, written, received)
}

// The small buffer makes each write wait halfway. The sizes lie on both sides of maxWrite.
func TestConcurrentWritesArriveWhole(t *testing.T) {
	const writes = 20
	near, far := connect(t)
	require.NoError(t, near.SetWriteBuffer(maxWrite/2))
	messages := map[byte]string{
		'a': strings.Repeat("a", maxWrite-1),
		'b': strings.Repeat("b", maxWrite),
		'c': strings.Repeat("c", maxWrite+1),
	}
	var writers sync.WaitGroup
	defer writers.Wait()
	defer func() { _ = near.Close() }() // releases the writers after a failure
	for _, message := range messages {
		writers.Go(func() {
			for range writes {
				n, err := near.Write([]byte(message))
				assert.NoError(t, err)
				assert.Equal(t, len(message), n)
			}
		})
	}

	buffer := make([]byte, maxWrite+1)
	for range writes * len(messages) {
		_, err := io.ReadFull(far, buffer[:1])
		require.NoError(t, err)
		want := messages[buffer[0]]
		_, err = io.ReadFull(far, buffer[1:len(want)])
		require.NoError(t, err)
		require.Equal(t, len(want), bytes.Count(buffer[:len(want)], buffer[:1]))
	}
	writers.Wait()
}

func TestLargeReadsAreCutShort(t *testing.T) {
	near, far := connect(t)
	sent := make([]byte, 16*maxRead)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() { _, _ = near.Write(sent) }() // the reads notice a failure

	received := make([]byte, len(sent))
	for rest := received; len(rest) > 0; {
		n, err := far.Read(rest)
		require.NoError(t, err)
		require.LessOrEqual(t, n, maxRead)
		rest = rest[n:]
	}
	assert.True(t, bytes.Equal(sent, received))
}

func TestTransfersDoNotAllocate(t *testing.T) {
	near, far := connect(t)
	buffer := make([]byte, 1)
	var writeErr, readErr error
	assert.Zero(t, testing.AllocsPerRun(100, func() {
		_, writeErr = near.Write(buffer)
		_, readErr = far.Read(buffer)
	}))
	assert.NoError(t, errors.Join(writeErr, readErr))
}
