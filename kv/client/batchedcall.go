package client

import (
	"context"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// maxBatchedCallSize is the size in bytes above which an operation gets a unary RPC. The cost of
	// such an operation is dominated by its bytes, so batching gains little, and on the stream it
	// would block the small operations behind it.
	maxBatchedCallSize = 32 << 10

	// operationOverhead approximates the encoded size of an operation without its key and values.
	operationOverhead = 32

	// numClasses is the number of values that classOf can return.
	numClasses = 4
)

// A batchedCall is one attempt at a call that is sent on a stream.
type batchedCall struct {
	operation kvv1.Operation // refers to the caller's buffers
	class     int            // see classOf
	size      int            // approximate encoded size of operation
	resp      proto.Message  // receives the result

	// claimed resolves the race between a caller that gives up and the stream that completes the call.
	// Whichever sets it first wins.
	claimed   atomic.Bool
	delivered delivery
	err       error
	done      chan struct{} // has capacity 1; signaled by complete
}

// newBatchedCall returns a batchedCall for req, or nil if req needs a unary RPC.
func (c *Client) newBatchedCall(m method, req, resp proto.Message) *batchedCall {
	if m.forceUnary || c.cfg.Unary {
		return nil
	}
	call := c.callPool.Get().(*batchedCall)
	op := &call.operation
	op.Reset()
	isOperation := op.FromRequest(req)
	call.size = len(op.GetKey()) + len(op.GetValue()) + len(op.GetExpect()) + operationOverhead
	if !isOperation || call.size > min(maxBatchedCallSize, c.cluster.Load().maxRequestSize/2) {
		c.release(call)
		return nil
	}

	call.class = classOf(op)
	call.resp = resp
	call.claimed.Store(false)
	return call
}

// release returns the call to the pool. Nothing else may still refer to it.
func (c *Client) release(call *batchedCall) {
	call.operation.Reset()
	call.resp = nil
	call.err = nil
	c.callPool.Put(call)
}

// classOf returns the class of an operation, which is 0 for a write and the consistency level for a
// read. Only operations of the same class share a batch. This avoids head-of-line blocking: a read
// does not wait for the fsync of a write, and a stale read does not wait for a quorum.
func classOf(op *kvv1.Operation) int {
	if op.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET {
		return 0
	}
	return int(op.GetConsistency())
}

// sendBatched enqueues a call on a stream to n and waits for its result. It takes ownership of
// call.
func (c *Client) sendBatched(ctx context.Context, n *node, call *batchedCall) (delivery, error) {
	if err := ctx.Err(); err != nil {
		return notDelivered, err
	}
	s := c.streamTo(n)
	for !s.enqueue(call) {
		if c.ctx.Err() != nil {
			return notDelivered, errStatusClosed
		}
		s = c.streamTo(n)
	}

	select {
	case <-call.done:
	case <-ctx.Done():
		if delivered, abandoned := s.abandon(call); abandoned {
			// A batch in flight may still refer to the call, so it cannot go back to the pool.
			return delivered, ctx.Err()
		}
		<-call.done
	}
	defer c.release(call)
	return call.delivered, call.err
}

// complete passes a result or an error to the caller, unless the caller has abandoned the call.
func (call *batchedCall) complete(delivered delivery, result *kvv1.Result, err error) {
	if !call.claimed.CompareAndSwap(false, true) {
		return
	}
	call.delivered = delivered
	call.err = err
	if err == nil {
		result.CopyToResponse(call.resp)
	}
	call.done <- struct{}{}
}
