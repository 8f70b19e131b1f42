package metering

import (
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/scan"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// The approximate memory in bytes of an operation in a batch or on a stream, in addition to its
// keys and values.
const (
	OperationBytes = 512 // the operation, until it has a response
	ResultBytes    = 256 // its result
)

// multiOperationRequest is a BatchRequest or a StreamRequest.
type multiOperationRequest interface{ GetOperations() []*kvv1.Operation }

// RequestSize returns the approximate memory in bytes of a decoded request.
func RequestSize(req proto.Message) int64 {
	multi, ok := req.(multiOperationRequest)
	if !ok {
		return int64(proto.Size(req))
	}
	size := 0
	for _, op := range multi.GetOperations() {
		size += OperationBytes + len(op.GetKey()) + len(op.GetValue()) + len(op.GetExpect())
	}
	return int64(size)
}

// EstimateResponseSize estimates the size in bytes of the response to req from the values that are
// currently in the store, even if req will be forwarded. A response only references the store's
// large values, but they count in full, because it keeps them in memory after they are overwritten.
func EstimateResponseSize(req any, store *kv.Store) int64 {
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
			size += ResultBytes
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
