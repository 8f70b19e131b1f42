package kvservice

import (
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	"raftlab/kv"
	"raftlab/kv/internal/forward"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/metering"
)

// inlineCall is the state of an inline RPC. It is reused along with its h2.Call.
type inlineCall struct {
	*call

	rpc               *h2.Call
	service           *Service
	forwardedResponse proto.Message // set if the RPC was forwarded to the leader

	scratch       inlineMethod // see scratchMessages
	scratchMethod string

	flight     inflight.Call
	response   inflight.Reservation // for a large value
	isReserved bool                 // whether response has been reserved
}

func newInlineCall(rpc *h2.Call) *inlineCall {
	c := &inlineCall{rpc: rpc}
	c.call = newCall(func() {
		c.holdValue(&c.flight, &c.result)
		if c.err != nil && forward.IsNotLeaderRejection(c.err) {
			go c.forward()
			return
		}
		c.respond()
	})
	return c
}

// respond makes the server call Respond. The response is up to the client from now on, because the
// server doesn't get to it while the connection is stalled.
func (c *inlineCall) respond() {
	c.flight.Send(inflight.Reservation{})
	c.rpc.Finish()
}

// forward forwards an RPC that this node rejected because it isn't the leader, and then finishes
// it. It is the inline server's counterpart to Service.serve.
func (c *inlineCall) forward() {
	defer c.respond()
	s := c.service
	ctx := inflight.NewContext(c.rpc.Context(), &c.flight)
	if !s.forwarder.CanForward(ctx) {
		return
	}

	method := inlineMethods[c.rpc.Method]
	req := method.newRequest()
	if c.err = kvcodec.DecodeRequest(c.rpc.Request, req); c.err != nil {
		return
	}
	c.readKey = nil // the forwarded response is complete, even for a get
	if c.reserve(inflight.UnlessSmall(metering.EstimateResponseSize(req, s.store))); c.err != nil {
		return
	}

	c.forwardedResponse = method.newResponse()
	c.err = s.forward(ctx, c.rpc.Method, req, c.forwardedResponse, (*Service).handleOperation)
}

// tryReserve reports whether the response has room for a value of size bytes without waiting.
func (c *inlineCall) tryReserve(size int64) bool {
	if !c.isReserved {
		c.response, c.isReserved = c.flight.TryReserveResponse(size)
	}
	return c.isReserved
}

// reserve waits for room for a value of size bytes, and sets c.err if the RPC ends first.
func (c *inlineCall) reserve(size int64) {
	c.response, c.err = c.flight.ReserveResponse(c.rpc.Context(), size)
	c.isReserved = true
}

// waitForRoom reserves size bytes for the response, and then makes the server retry Respond.
func (c *inlineCall) waitForRoom(size int64) {
	c.reserve(size)
	c.respond()
}

// Progress implements h2.Observer.
func (c *inlineCall) Progress() { c.flight.Sent() }

// Release implements h2.Observer. It resets c for its next use.
func (c *inlineCall) Release() {
	c.flight.End()
	c.response = inflight.Reservation{}
	c.isReserved = false
	c.heldValue = nil
	c.forwardedResponse = nil
	c.result = kv.Result{}
	c.readKey = nil
}

// scratchMessages returns an empty request and response for the RPC's method, which the caller must
// reset after use. They are kept for the next RPC, because creating them takes a tenth of the CPU
// time of a get.
func (c *inlineCall) scratchMessages() inlineMethod {
	if c.scratchMethod != c.rpc.Method {
		method := inlineMethods[c.rpc.Method]
		c.scratch = inlineMethod{request: method.newRequest(), response: method.newResponse()}
		c.scratchMethod = c.rpc.Method
	}
	return c.scratch
}
