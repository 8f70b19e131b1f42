package dial_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/internal/dial"
	"raftlab/internal/testutil"
)

// stalledSender holds SendMsg up just after it has written its message, until an attempt of the RPC
// has ended.
type stalledSender struct {
	ended chan struct{}
	once  sync.Once
}

func (*stalledSender) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*stalledSender) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*stalledSender) HandleConn(context.Context, stats.ConnStats)                       {}

func (s *stalledSender) HandleRPC(_ context.Context, event stats.RPCStats) {
	switch event.(type) {
	case *stats.OutPayload:
		<-s.ended
	case *stats.End:
		s.once.Do(func() { close(s.ended) })
	}
}

// A stream isn't repeated even if it is refused before SendMsg has returned.
func TestStreamIsRefusedDuringSend(t *testing.T) {
	var executed atomic.Int64
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, rpc grpc.ServerStream) error {
		if err := rpc.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		executed.Add(1)
		return rpc.SendMsg(&emptypb.Empty{})
	}))
	listener := testutil.Listen(t)
	go server.Serve(listener) //nolint:errcheck // ends with Stop
	t.Cleanup(server.Stop)
	proxy := testutil.StartFrameProxy(t, listener.Addr().String())
	proxy.ResetNextResponse(http2.ErrCodeRefusedStream)

	stall := grpc.WithStatsHandler(&stalledSender{ended: make(chan struct{})})
	conn, err := dial.To(proxy.Addr, append(dial.AtMostOnce(), stall)...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, conn.Close()) })
	desc := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := conn.NewStream(testutil.Context(t), desc, "/a.B/C")
	require.NoError(t, err)

	var sender sync.WaitGroup
	sender.Go(func() { assert.NoError(t, stream.SendMsg(&emptypb.Empty{})) })
	err = stream.RecvMsg(&emptypb.Empty{})
	sender.Wait()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.EqualValues(t, 1, executed.Load())
}

func TestNormalizeError(t *testing.T) {
	for _, code := range []codes.Code{codes.Internal, codes.Canceled, codes.Unknown} {
		err := status.Error(code, "reset")
		assert.Equal(t, codes.Unavailable, status.Code(dial.NormalizeError(t.Context(), err)))

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		assert.Same(t, err, dial.NormalizeError(canceled, err), "the caller has given up")

		detailed, err := status.New(code, "from a node").WithDetails(&emptypb.Empty{})
		require.NoError(t, err)
		assert.Equal(t, code, status.Code(dial.NormalizeError(t.Context(), detailed.Err())))
	}
	for _, err := range []error{nil, errors.New("not from gRPC"), status.Error(codes.PermissionDenied, "no")} {
		assert.Equal(t, err, dial.NormalizeError(t.Context(), err))
	}
}

// trailerStream counts how often its trailers are read.
type trailerStream struct {
	grpc.ClientStream

	trailers metadata.MD
	reads    int
}

func (s *trailerStream) Trailer() metadata.MD {
	s.reads++
	return s.trailers
}

func TestStreamUnprocessed(t *testing.T) {
	stream := &trailerStream{}
	assert.False(t, dial.StreamUnprocessed(context.Canceled, stream))
	assert.Zero(t, stream.reads, "reading the trailers of a stream that has not ended is a data race")

	draining := status.Error(codes.Unavailable, "the connection is draining")
	assert.True(t, dial.StreamUnprocessed(draining, stream))
	stream.trailers = metadata.Pairs("content-type", "application/grpc")
	assert.False(t, dial.StreamUnprocessed(draining, stream))
}

func TestCallsAreExecutedOnce(t *testing.T) {
	for _, tc := range []struct {
		name      string
		inject    func(*testutil.FrameProxy)
		serverErr error
		want      codes.Code
	}{
		{
			name:   "the proxy refuses a call that was executed",
			inject: func(p *testutil.FrameProxy) { p.ResetNextResponse(http2.ErrCodeRefusedStream) },
			want:   codes.Unavailable,
		},
		{
			name:   "the proxy recycles its connection",
			inject: (*testutil.FrameProxy).GoAwayAtNextRequest,
			want:   codes.OK,
		},
		{
			name:      "the server passes on the error of a call of its own",
			inject:    func(*testutil.FrameProxy) {},
			serverErr: status.Error(codes.Unavailable, "the connection is draining"),
			want:      codes.Unavailable,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var executed atomic.Int64
			server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, rpc grpc.ServerStream) error {
				if err := rpc.RecvMsg(new(wrapperspb.BytesValue)); err != nil {
					return err
				}
				executed.Add(1)
				if tc.serverErr != nil {
					return tc.serverErr
				}
				return rpc.SendMsg(new(wrapperspb.BytesValue))
			}))
			listener := testutil.Listen(t)
			go server.Serve(listener) //nolint:errcheck // ends with Stop
			t.Cleanup(server.Stop)
			proxy := testutil.StartFrameProxy(t, listener.Addr().String())
			conn, err := dial.To(proxy.Addr, dial.AtMostOnce()...)
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, conn.Close()) })

			tc.inject(proxy)
			req := wrapperspb.Bytes(make([]byte, 1<<20)) // more than gRPC's own retry buffers by default
			err = conn.Invoke(testutil.Context(t), "/a.B/C", req, new(wrapperspb.BytesValue))
			assert.Equal(t, tc.want, status.Code(err), "%v", err)
			assert.EqualValues(t, 1, executed.Load())
		})
	}
}
