package node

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
	"raftlab/kv/internal/scan"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// The approximate memory in bytes of what is in flight, in addition to keys and values.
const (
	fastPathCallBytes = 3 << 10  // an RPC on the fast path, with a request or response of up to 1 KiB
	forwardedBytes    = 32 << 10 // the RPC that forwards a unary request
	operationBytes    = 512      // an operation in a batch or on a stream, until it has a response
	resultBytes       = 256      // its result
)

// newLimiter returns the limiter for requests and responses in flight. They get an eighth of the
// memory, which leaves room for the copies that a request has while it is decoded and proposed.
func newLimiter(cfg Config) *inflight.Limiter {
	window := cfg.clientStreamWindow()
	if window == 0 {
		window = maxEstimatedWindow
	}
	return inflight.New(inflight.Config{
		Limit:          cfg.memoryLimit() / 8,
		StreamWindow:   window,
		MaxRequestSize: int64(cfg.MaxRequestSize),
	})
}

// maxEstimatedWindow is the size in bytes up to which grpc-go grows a window with grpc-window=0.
const maxEstimatedWindow = 16 << 20

// clientStreamWindow returns the flow-control window of a stream on the client port in bytes, or 0
// if gRPC estimates it. A request that waits for memory buffers up to one window, so the window is
// small enough for a few hundred of them to fit into the limit. gRPC ignores one below 64 KiB.
func (c Config) clientStreamWindow() int64 {
	return min(int64(c.GRPCWindow), max(c.memoryLimit()/4096, 64<<10))
}

// beginRPC is the tap handle of the client port. It rejects an RPC for which there is no room before
// grpc-go starts a goroutine for it.
func beginRPC(ctx context.Context, info *tap.Info) (context.Context, error) {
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

// withReservations returns a copy of service whose unary methods wait for room for their request
// before they receive it, and for their response before they run. On the HTTP port, the request has
// already been received.
func withReservations(service grpc.ServiceDesc, store *kv.Store) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			flight := inflight.FromContext(ctx)
			var request, response inflight.Reservation
			defer request.Release()
			reserveAndDecode := func(req any) (err error) {
				var decodeErr error // already a gRPC status
				request, err = inflight.Receive(ctx, func() error {
					decodeErr = decode(req)
					return decodeErr
				})
				if decodeErr != nil {
					return decodeErr
				}
				if err == nil {
					request.Resize(unlessSmall(requestSize(req.(proto.Message))))
					response, err = flight.ReserveResponse(ctx, unlessSmall(estimateResponseSize(req, store)))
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
			response.Resize(unlessSmall(int64(size)))
			flight.Send(response)
			return resp, err
		}
	}
	return &service
}

// unlessSmall returns the number of bytes to reserve for a message of a unary call. A small message
// is included in the state of its call, so it never waits.
func unlessSmall(size int64) int64 {
	if size <= inflight.SmallSize {
		return 0
	}
	return size
}

// multiOperationRequest is a BatchRequest or a StreamRequest.
type multiOperationRequest interface{ GetOperations() []*kvv1.Operation }

// requestSize returns the approximate memory in bytes of a decoded request.
func requestSize(req proto.Message) int64 {
	multi, ok := req.(multiOperationRequest)
	if !ok {
		return int64(proto.Size(req))
	}
	size := 0
	for _, op := range multi.GetOperations() {
		size += operationBytes + len(op.GetKey()) + len(op.GetValue()) + len(op.GetExpect())
	}
	return int64(size)
}

// estimateResponseSize estimates the size in bytes of the response to req from the values that are
// currently in the store, even if req will be forwarded. A response only references the store's
// large values, but they count in full, because it keeps them in memory after they are overwritten.
func estimateResponseSize(req any, store *kv.Store) int64 {
	switch req := req.(type) {
	case *kvv1.GetRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.CompareAndSwapRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.ScanRequest:
		return scan.MaxPageBytes
	case multiOperationRequest:
		size := 0
		written := map[string]int{} // the large values that earlier operations may have written
		for _, op := range req.GetOperations() {
			size += resultBytes
			if returnsValue(op.GetKind()) {
				size += max(store.ValueSize(op.GetKey()), written[string(op.GetKey())])
			}
			if len(op.GetValue()) > kvcodec.MaxCopiedValueSize {
				written[string(op.GetKey())] = len(op.GetValue())
			}
		}
		return int64(size)
	}
	return 0
}

func returnsValue(kind kvv1.OperationKind) bool {
	return kind == kvv1.OperationKind_OPERATION_KIND_GET || kind == kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP
}
