package client

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// reach tells how far an unanswered request got.
type reach uint8

const (
	nowhere reach = iota // there was no connection
	queued               // no node handles it
	sent                 // possibly sent
)

// streamCall is an attempt at a call that uses a stream.
type streamCall struct {
	operation kvv1.Operation
	class     int
	size      int // approximate size of operation
	resp      proto.Message

	// Set by the caller to leave, or by the receiver to answer. Only one of them succeeds.
	claimed atomic.Bool
	reached reach
	err     error
	done    chan struct{} // capacity 1
}

var streamCalls = sync.Pool{New: func() any { return &streamCall{done: make(chan struct{}, 1)} }}

// newStreamCall returns an attempt for a request that can use a stream, or nil if the request
// needs its own RPC. The attempt refers to the request's bytes.
func (c *Client) newStreamCall(m method, req, resp proto.Message) *streamCall {
	if m.alone || c.cfg.Unary {
		return nil
	}
	x := streamCalls.Get().(*streamCall)
	op := &x.operation
	op.Reset()
	known := op.FromRequest(req)
	x.size = len(op.GetKey()) + len(op.GetValue()) + len(op.GetExpect()) + gatherOverhead
	if !known || x.size > min(gatherLargest, c.cluster.Load().maxRequest/2) {
		x.release()
		return nil
	}
	x.class, x.resp = class(op), resp
	x.claimed.Store(false)
	return x
}

// release returns an attempt to the pool. Nothing else may refer to it.
func (x *streamCall) release() {
	x.operation.Reset()
	x.resp, x.err = nil, nil
	streamCalls.Put(x)
}

// class returns the class of an operation: a write, or a read of one consistency. Only
// operations of the same class share messages. So a read doesn't wait until writes are on
// disk, nor a stale read for a quorum.
func class(op *kvv1.Operation) int {
	if op.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET {
		return 0
	}
	return int(op.GetConsistency())
}

// callStream sends an attempt on a stream to a node and waits for the answer.
func (c *Client) callStream(ctx context.Context, n *node, x *streamCall) (reach, error) {
	if err := ctx.Err(); err != nil {
		return queued, err
	}
	s := c.stream(n)
	for !s.add(x) {
		if c.ctx.Err() != nil {
			return queued, statusClosed
		}
		s = c.stream(n)
	}
	select {
	case <-x.done:
	case <-ctx.Done():
		if reached, left := s.withdraw(x); left {
			return reached, ctx.Err()
		}
		<-x.done
	}
	defer x.release()
	return x.reached, x.err
}

// end ends an attempt, unless its caller has left.
func (x *streamCall) end(reached reach, r *kvv1.Result, err error) {
	if !x.claimed.CompareAndSwap(false, true) {
		return
	}
	if x.reached, x.err = reached, err; err == nil {
		r.CopyToResponse(x.resp)
	}
	x.done <- struct{}{}
}
