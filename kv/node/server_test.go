package node

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A connection carries up to maxStreams concurrent RPCs. The next one waits.
func TestStreamsAreLimited(t *testing.T) {
	assert.EqualValues(t, maxStreams, client.MaxCallsPerConn, "clients assume a limit of %d", client.MaxCallsPerConn)
	m := startNode(t, 1, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i := range maxStreams {
		stream, err := m.kv.Stream(ctx)
		require.NoError(t, err, "stream %d", i)
		if i == maxStreams-1 { // the last one is served like the first
			require.NoError(t, stream.Send(&kvv1.StreamRequest{}))
			_, err := stream.Recv()
			require.NoError(t, err)
		}
	}
	_, err := m.kv.Get(testutil.ContextWithTimeout(t, 100*time.Millisecond),
		&kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
	assert.Equal(t, codes.DeadlineExceeded, status.Code(err), "one more RPC: %v", err)
	cancel()
	_, err = m.kv.Get(testutil.Context(t), &kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
	assert.NoError(t, err, "once the others are gone")
}

func TestHeadersAreLimited(t *testing.T) {
	m := startNode(t, 1, nil)
	ctx := metadata.AppendToOutgoingContext(testutil.Context(t), "long", strings.Repeat("x", maxHeaderBytes))
	_, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: []byte("k"), Consistency: stale})
	require.Error(t, err, "headers over the limit")
	require.Contains(t, err.Error(), "16384", "headers over the limit")
}

// A connection that stalls within its preface is closed.
func TestSilentConnection(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	conn := testutil.Connect(t, startNode(t, 1, nil).Addr())
	_, err := io.WriteString(conn, http2.ClientPreface[:1])
	require.NoError(t, err)
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(4*handshakeTimeout)))
	_, err = io.Copy(io.Discard, conn)
	if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
		t.Error("the connection is still open")
	}
}

func dialHTTP2(t *testing.T, addr string) *http2.Framer {
	t.Helper()
	conn := testutil.Connect(t, addr)
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err := io.WriteString(conn, http2.ClientPreface)
	require.NoError(t, err)
	framer := http2.NewFramer(conn, conn)
	require.NoError(t, framer.WriteSettings())
	return framer
}
