package node

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// resultOverhead is the approximate size in bytes of a result without its value.
const resultOverhead = 256

// wrapService returns a copy of service whose unary methods reserve budget for their response
// before they run. forwardedBytes returns the maximum size of the values that the response to a
// batch may bring from another node.
func (b *responseBudget) wrapService(
	service grpc.ServiceDesc, store *kv.Store, forwardedBytes func() int64,
) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			var reserved *reservation
			decodeAndReserve := func(req any) error {
				err := decode(req)
				if err != nil {
					return err
				}
				reserved, err = b.acquire(ctx, estimateResponseSize(req, store, forwardedBytes))
				return errorTranslator{}.toStatus(err)
			}
			resp, err := method.Handler(srv, ctx, decodeAndReserve, interceptor)
			if err != nil {
				reserved.Release()
				return nil, err
			}

			message := resp.(proto.Message)
			size := int64(proto.Size(message))
			if size > maxCopiedValueSize {
				// A compressed copy would escape the budget. The call fails on the HTTP port, which
				// doesn't compress anyway.
				_ = grpc.SetSendCompressor(ctx, encoding.Identity)
			}
			return b.acquireNow(ctx, reserved, size).attach(message, size), nil
		}
	}
	return &service
}

// estimateResponseSize estimates the size in bytes of the response to req from the values that are
// currently in the store. It calls forwardedBytes only for a batch.
func estimateResponseSize(req any, store *kv.Store, forwardedBytes func() int64) int64 {
	switch req := req.(type) {
	case *kvv1.GetRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.CompareAndSwapRequest:
		return int64(store.ValueSize(req.GetKey()))
	case *kvv1.BatchRequest:
		size := maxCopiedBytes(req.GetOperations(), forwardedBytes())
		for _, op := range req.GetOperations() {
			if returnsValue(op.GetKind()) {
				size += int64(store.ValueSize(op.GetKey()))
			}
		}
		return size
	case *kvv1.ScanRequest:
		return maxPageBytes
	}
	return 0
}

func returnsValue(kind kvv1.OperationKind) bool {
	return kind == kvv1.OperationKind_OPERATION_KIND_GET || kind == kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP
}

// maxCopiedBytes returns an upper bound on the bytes that the response to operations copies, as
// opposed to referencing them in the store. It includes forwardedBytes if any operation returns a
// value.
func maxCopiedBytes[O interface{ GetKind() kvv1.OperationKind }](operations []O, forwardedBytes int64) int64 {
	var total int64
	for _, op := range operations {
		total += resultOverhead
		if returnsValue(op.GetKind()) {
			total += maxCopiedValueSize + forwardedBytes
			forwardedBytes = 0 // counts only once
		}
	}
	return total
}
