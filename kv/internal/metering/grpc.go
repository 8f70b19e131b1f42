package metering

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// BeginRPC is the tap handle for a gRPC server with inflight.Credentials. It rejects an RPC for
// which there is no room before grpc-go starts a goroutine for it.
func BeginRPC(ctx context.Context, info *tap.Info) (context.Context, error) {
	kind := inflight.Unary
	switch method := info.FullMethodName; {
	case method == kvv1.KV_Stream_FullMethodName:
		kind = inflight.Streaming
	case method == grpc_health_v1.Health_Watch_FullMethodName, strings.HasPrefix(method, "/grpc.reflection."):
		kind = inflight.Unmetered
	}
	ctx, err := inflight.BeginRPC(ctx, kind)
	if errors.Is(err, inflight.ErrOverloaded) {
		return ctx, rpcerror.OverloadedStatus()
	}
	return ctx, rpcerror.Status(err)
}

// WithReservations returns a copy of service whose unary methods wait for room for their request
// before they receive it, and for their response before they run. On the HTTP port, the request has
// already been received.
func WithReservations(service grpc.ServiceDesc, store *kv.Store) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			flight := inflight.FromContext(ctx)
			var reserved struct{ request, response inflight.Reservation } // one allocation for both
			request, response := &reserved.request, &reserved.response
			defer request.Release()
			reserveAndDecode := func(req any) (err error) {
				var decodeErr error // already a gRPC status
				*request, err = inflight.Receive(ctx, func() error {
					decodeErr = decode(req)
					return decodeErr
				})
				if decodeErr != nil {
					return decodeErr
				}
				if err == nil {
					request.Resize(inflight.UnlessSmall(RequestSize(req.(proto.Message))))
					*response, err = flight.ReserveResponse(ctx, inflight.UnlessSmall(EstimateResponseSize(req, store)))
				}
				return rpcerror.Status(err)
			}

			resp, err := method.Handler(srv, ctx, reserveAndDecode, interceptor)
			size := 0
			if err == nil {
				size = proto.Size(resp.(proto.Message))
			}
			if size > kvcodec.MaxCopiedValueSize {
				// A compressed copy wouldn't be counted. The call fails on the HTTP port, which doesn't
				// compress anyway.
				_ = grpc.SetSendCompressor(ctx, encoding.Identity)
			}
			response.Resize(inflight.UnlessSmall(int64(size)))
			flight.Send(*response)
			return resp, err
		}
	}
	return &service
}
