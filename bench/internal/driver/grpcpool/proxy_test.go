package grpcpool

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/internal/testutil"
)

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
			p, err := New(proxy.Addr, 1)
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, p.Close()) })

			tc.inject(proxy)
			req := wrapperspb.Bytes(make([]byte, 1<<20)) // more than gRPC's own retry buffers by default
			err = p.Next().Invoke(testutil.Context(t), "/a.B/C", req, new(wrapperspb.BytesValue))
			assert.Equal(t, tc.want, status.Code(err), "%v", err)
			assert.EqualValues(t, 1, executed.Load())
		})
	}
}
