package node

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

// fastPathService is a kvService for calls of one operation without gRPC. It implements h2.Service.
type fastPathService struct{ *kvService }

// fastPathMethods are the methods of a fastPathService, with empty messages, and the field of a value in the response.
var fastPathMethods = map[string]struct {
	request, response proto.Message
	value             protowire.Number
}{
	kvv1.KV_Put_FullMethodName:            {&kvv1.PutRequest{}, &kvv1.WriteResponse{}, 0},
	kvv1.KV_Get_FullMethodName:            {&kvv1.GetRequest{}, &kvv1.GetResponse{}, 7},
	kvv1.KV_Delete_FullMethodName:         {&kvv1.DeleteRequest{}, &kvv1.DeleteResponse{}, 0},
	kvv1.KV_CompareAndSwap_FullMethodName: {&kvv1.CompareAndSwapRequest{}, &kvv1.CompareAndSwapResponse{}, 8},
}

// Methods implements h2.Service.
func (s fastPathService) Methods(client credentials.AuthInfo) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(fastPathMethods)), func(method string) bool {
		return authorize(auth.IdentityFromAuthInfo(client), method, nil) != nil
	})
}

// Begin implements h2.Service.
func (s fastPathService) Begin(calls []*h2.Call) {
	b, arrived := batch{writes: make([]replica.Write, 0, len(calls))}, time.Now()
	for _, remote := range calls {
		c, _ := remote.State.(*hotCall)
		if c == nil {
			c = newHotCall(remote)
			remote.State = c
		}
		c.service = s.kvService
		remote.Observer = c
		c.arrived = arrived
		var op kvv1.Operation
		if err := s.decode(remote, &op); err != nil {
			c.done(kv.Result{}, err)
		} else {
			b.operation(&c.job, &op)
		}
	}
	b.submit(s.replica)
}

// decode decodes a call for this node's cluster.
func (s fastPathService) decode(call *h2.Call, op *kvv1.Operation) error {
	for _, f := range call.Metadata {
		if f.Name != dial.ClusterHeader {
			continue
		}
		if err := s.errors.checkNamed(f.Value); err != nil {
			return err
		}
		break // like checkCluster
	}
	req := fastPathMethods[call.Method].request.ProtoReflect().New().Interface()
	if err := decode(call.Request, req); err != nil {
		return invalidf("the request is not valid: %v", err)
	}
	op.FromRequest(req)
	return nil
}

// Respond implements h2.Service. It doesn't copy large values.
func (s fastPathService) Respond(remote *h2.Call, head []byte) (message, tail []byte, err error) {
	c := remote.State.(*hotCall)
	if c.room == nil && c.err == nil && s.budget.mayWait() {
		if size := c.valueSize(s.store); size > s.budget.small {
			go c.awaitRoom(size)
			return head, nil, h2.ErrDeferred
		}
	}
	r, err := c.takeResult(s.kvService)
	if err != nil {
		return head, nil, s.errors.toStatus(err)
	}
	method := fastPathMethods[remote.Method]
	resp := c.forwarded
	if resp == nil {
		resp = method.response.ProtoReflect().New().Interface()
		respond(resp, &r, s.leaderFor(c.lease))
	}
	value := new([]byte)
	if method.value != 0 {
		value = valuesOf(resp)[0]
	}
	size := int64(len(*value))
	if c.room == nil && size > s.budget.small {
		c.room = s.budget.newAnswer(remote.RemoteAddr())
	}
	if c.room != nil {
		c.room.startSending(size)
	}
	e := valueEncoder{copied: head}
	err = e.add(resp, method.value, value)
	if len(e.done) == 0 {
		return e.copied, nil, err
	}
	return e.done[0].ReadOnlyData(), e.done[1].ReadOnlyData(), err
}

// awaitRoom finishes a call again once the budget has room for its response.
func (c *hotCall) awaitRoom(size int64) {
	defer c.remote.Finish()
	if c.room, c.err = c.service.budget.acquire(c.remote.Context(), size); c.room != nil {
		c.room.startSending(size) // the connection may already be stalled
	}
}

// Progress implements h2.Observer.
func (c *hotCall) Progress() { c.room.Progress() }

// Release implements h2.Observer. It prepares c for its next use.
func (c *hotCall) Release() {
	c.room.Release()
	c.room = nil
	c.held = nil // it is dropped with the call's context
	c.forwarded = nil
	c.result = kv.Result{}
	c.key = nil
}
