package client_test

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A proxiedClient is a client that reaches its cluster of one node through a proxy.
type proxiedClient struct {
	*client.Client

	cluster *clienttest.Cluster
	proxy   *testutil.FrameProxy
	session *client.Session
}

// newProxiedClient returns a client that has discovered its cluster, but has no stream yet.
func newProxiedClient(t *testing.T, cfg client.Config) proxiedClient {
	t.Helper()
	cluster := clienttest.Start(t, 1)
	proxy := testutil.StartFrameProxy(t, cluster.Node(1).Address)
	cfg.Endpoints = []string{proxy.Addr}
	cfg.EndpointsOnly = true
	cfg.RefreshInterval = -1
	c := newClientWithConfig(t, cfg)
	session, err := c.OpenSession(testutil.Context(t), time.Hour)
	require.NoError(t, err)
	return proxiedClient{Client: c, cluster: cluster, proxy: proxy, session: session}
}

// A node applies a request, and the proxy resets the RPC instead of passing on the response.
func TestProxyLosesTheResponse(t *testing.T) {
	key := []byte("k")
	for _, unary := range []bool{false, true} {
		for _, reset := range testutil.DeadBackendResets {
			t.Run(fmt.Sprintf("unary=%v/%v", unary, reset), func(t *testing.T) {
				c := newProxiedClient(t, client.Config{Unary: unary})
				ctx := testutil.Context(t)

				c.proxy.ResetNextResponse(reset)
				_, err := c.Put(ctx, key, nil)
				assert.Equal(t, 1, c.cluster.Node(1).CallCount(clienttest.Put), "a put is not repeated")
				requireFailure(t, err, codes.Unavailable, appliedUnknown)

				c.proxy.ResetNextResponse(reset)
				_, err = c.Get(ctx, key, linearizable)
				require.NoError(t, err, "a read is retried")

				c.proxy.ResetNextResponse(reset)
				_, err = c.session.Put(ctx, []byte("large"), make([]byte, 40_000))
				require.NoError(t, err, "a write in a session is retried")
				assert.Equal(t, 1, c.cluster.WriteCount("large"))

				c.proxy.ResetNextResponse(reset)
				_, err = c.TransferLeadership(ctx, 1)
				requireFailure(t, err, codes.Unavailable, appliedUnknown)
			})
		}
	}
}

// If its own first attempt is the reason why a membership change is rejected, the client must not
// report that the change was not applied.
func TestProxyLosesTheResponseToAMembershipChange(t *testing.T) {
	for _, reset := range testutil.DeadBackendResets {
		t.Run(reset.String(), func(t *testing.T) {
			c := newProxiedClient(t, client.Config{})
			busy := clienttest.Rejection(codes.FailedPrecondition, "another change is in progress")
			c.cluster.Node(1).Script(clienttest.RemoveNode, clienttest.Step{}, clienttest.Step{Err: busy})
			c.proxy.ResetNextResponse(reset)
			_, err := c.RemoveNode(testutil.Context(t), 2)
			assert.NoError(t, err)
		})
	}
}

// A proxy that recycles its connection costs no write, of whatever size.
func TestProxyExcludesTheRequest(t *testing.T) {
	for _, size := range []int{1, 40_000, 1 << 20} { // only the first is batched
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			c := newProxiedClient(t, client.Config{})
			c.proxy.GoAwayAtNextRequest()
			_, err := c.Put(testutil.Context(t), []byte("k"), make([]byte, size))
			require.NoError(t, err)
			assert.Equal(t, 1, c.cluster.WriteCount("k"))
		})
	}
}

// A proxy's limit on the size of a response looks like a node's limit on the size of a request.
func TestProxyRejectsTheResponse(t *testing.T) {
	cluster := clienttest.Start(t, 1)
	tooLarge := status.Error(codes.ResourceExhausted, "grpc: received message larger than max")
	cluster.Node(1).Script(clienttest.Batch, clienttest.Step{Err: tooLarge, Apply: true})
	_, err := newClient(t, cluster).Batch(testutil.Context(t), []*kvv1.Operation{put("k", "v")})
	require.Equal(t, 1, cluster.WriteCount("k"))
	requireFailure(t, err, codes.ResourceExhausted, appliedUnknown)
}

// endedStream is a stream that has ended just before a message is sent.
type endedStream struct{ grpc.ClientStream }

func (endedStream) SendMsg(any) error { return io.EOF }

// A batch that gRPC did not accept has never left the client, so its writes are retried.
func TestUnsentBatchIsRetried(t *testing.T) {
	var streams atomic.Int64
	endFirstStream := func(
		ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
		options ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		stream, err := open(ctx, desc, conn, method, options...)
		if streams.Add(1) == 1 {
			stream = endedStream{stream}
		}
		return stream, err
	}
	c := newProxiedClient(t, client.Config{DialOptions: []grpc.DialOption{grpc.WithStreamInterceptor(endFirstStream)}})
	_, err := c.Put(testutil.Context(t), []byte("k"), nil)
	require.NoError(t, err)
	assert.Equal(t, 1, c.cluster.WriteCount("k"))
}
