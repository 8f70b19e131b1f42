package forward

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// startBehindProxy returns a forwarder whose leader is behind a proxy, and the number of writes that
// the leader has applied. The leader responds to the first message of each RPC, and then ends it.
func startBehindProxy(t *testing.T) (*Forwarder, *testutil.FrameProxy, *atomic.Int64) {
	t.Helper()
	applied := new(atomic.Int64)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, rpc grpc.ServerStream) error {
		if err := rpc.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		applied.Add(1)
		return rpc.SendMsg(&emptypb.Empty{})
	}))
	l := testutil.Listen(t)
	go server.Serve(l) //nolint:errcheck // ends with Stop
	t.Cleanup(server.Stop)
	proxy := testutil.StartFrameProxy(t, l.Addr().String())
	f := New(Config{
		NodeID:      2,
		Cluster:     followerOf(proxy.Addr),
		DialOptions: func(uint64) []grpc.DialOption { return nil },
	})
	t.Cleanup(f.Close)
	return f, proxy, applied
}

// awaitStatus forwards a put and returns the status that its client would get.
func awaitStatus(t *testing.T, put putFunc, f *Forwarder) error {
	t.Helper()
	ctx := testutil.Context(t)
	select {
	case err := <-put(ctx, f):
		return rpcerror.Status(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// However a proxy reports that the leader has died, the write isn't repeated, and the client gets
// the code after which it retries a write in a session.
func TestProxyLosesTheResponse(t *testing.T) {
	for kind, put := range map[string]putFunc{"unary": unaryPut, "stream": streamPut} {
		for _, reset := range testutil.DeadBackendResets {
			t.Run(kind+"/"+reset.String(), func(t *testing.T) {
				f, proxy, applied := startBehindProxy(t)
				proxy.ResetNextResponse(reset)
				err := awaitStatus(t, put, f)
				assert.EqualValues(t, 1, applied.Load())
				kvtest.RequireStatus(t, err, codes.Unavailable, kvv1.Applied_APPLIED_UNKNOWN, "forwarded to node 1")
			})
		}
	}
}

// A write that a GOAWAY frame has excluded is retried by this node, or can be retried by the client.
func TestProxyExcludesTheRequest(t *testing.T) {
	t.Run("unary", func(t *testing.T) {
		f, proxy, applied := startBehindProxy(t)
		proxy.GoAwayAtNextRequest()
		require.NoError(t, awaitStatus(t, unaryPut, f))
		assert.EqualValues(t, 1, applied.Load())
	})
	t.Run("stream", func(t *testing.T) {
		f, proxy, applied := startBehindProxy(t)
		proxy.GoAwayAtNextRequest()
		err := awaitStatus(t, streamPut, f)
		kvtest.RequireStatus(t, err, codes.Unavailable, kvv1.Applied_APPLIED_NO, "before it accepted")
		assert.Zero(t, applied.Load())
	})
}
