package node

import (
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
)

// hotCall is the state of a call on the fast path. It is reused along with its h2.Call.
type hotCall struct {
	*call

	remote    *h2.Call
	service   *kvService
	forwarded proto.Message // the response, if the call was forwarded
	room      *reservation  // of a large response
}

func newHotCall(remote *h2.Call) *hotCall {
	c := &hotCall{remote: remote}
	c.call = newCall(func() {
		c.holdValue(&c.service.budget.swaps, &c.result, remote)
		if c.err != nil && rejectedByFollower(c.err) {
			go c.forward()
			return
		}
		remote.Finish()
	})
	return c
}

// forward finishes a call that this node rejected because it doesn't lead, as the methods of kvService do.
func (c *hotCall) forward() {
	defer c.remote.Finish()
	ctx := c.remote.Context()
	if !c.service.forwarder.permits(ctx) {
		return
	}
	method := fastPathMethods[c.remote.Method]
	req := method.request.ProtoReflect().New().Interface()
	if c.err = decode(c.remote.Request, req); c.err != nil {
		return
	}
	c.key = nil // the response is complete, even for a get
	if c.room, c.err = c.service.budget.acquire(ctx, expectedSize(req, c.service.store, nil)); c.err != nil {
		return
	}
	c.forwarded = method.response.ProtoReflect().New().Interface()
	c.err = c.service.forward(ctx, c.remote.Method, req, c.forwarded, (*kvService).operation)
	size := int64(proto.Size(c.forwarded))
	if c.room = c.service.budget.acquireNow(ctx, c.room, size); c.room != nil {
		c.room.startSending(size)
	}
}
