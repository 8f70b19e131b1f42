package node

import (
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	"raftlab/kv"
)

// fastPathCall is the state of an RPC on the fast path. It is reused along with its h2.Call.
type fastPathCall struct {
	*call

	rpc               *h2.Call
	service           *kvService
	forwardedResponse proto.Message // set if the RPC was forwarded to the leader
	reservation       *reservation  // set if the response is large
}

func newFastPathCall(rpc *h2.Call) *fastPathCall {
	c := &fastPathCall{rpc: rpc}
	c.call = newCall(func() {
		c.holdValue(&c.service.budget.swaps, &c.result, rpc)
		if c.err != nil && isNotLeaderRejection(c.err) {
			go c.forward()
			return
		}
		rpc.Finish()
	})
	return c
}

// forward forwards an RPC that this node rejected because it isn't the leader, and then finishes
// it. It is the fast path's counterpart to kvService.serve.
func (c *fastPathCall) forward() {
	defer c.rpc.Finish()
	s := c.service
	ctx := c.rpc.Context()
	if !s.forwarder.canForward(ctx) {
		return
	}

	method := fastPathMethods[c.rpc.Method]
	req := method.newRequest()
	if c.err = decodeRequest(c.rpc.Request, req); c.err != nil {
		return
	}
	c.readKey = nil // the forwarded response is complete, even for a get
	if c.reservation, c.err = s.budget.acquire(ctx, estimateResponseSize(req, s.store, nil)); c.err != nil {
		return
	}

	c.forwardedResponse = method.newResponse()
	c.err = s.forward(ctx, c.rpc.Method, req, c.forwardedResponse, (*kvService).handleOperation)
	size := int64(proto.Size(c.forwardedResponse))
	if c.reservation = s.budget.acquireNow(ctx, c.reservation, size); c.reservation != nil {
		c.reservation.startSending(size)
	}
}

// waitForBudget reserves size bytes for the response and then finishes the RPC again, which
// makes the server retry Respond.
func (c *fastPathCall) waitForBudget(size int64) {
	defer c.rpc.Finish()
	c.reservation, c.err = c.service.budget.acquire(c.rpc.Context(), size)
	if c.reservation != nil {
		c.reservation.startSending(size) // start the clock now: the connection may already be stalled
	}
}

// Progress implements h2.Observer.
func (c *fastPathCall) Progress() { c.reservation.Progress() }

// Release implements h2.Observer. It resets c for its next use.
func (c *fastPathCall) Release() {
	c.reservation.Release()
	c.reservation = nil
	c.heldValue = nil // the cache drops the value when the RPC's context ends
	c.forwardedResponse = nil
	c.result = kv.Result{}
	c.readKey = nil
}
