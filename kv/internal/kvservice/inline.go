package kvservice

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/kv"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// inlineCallBytes is the approximate memory in bytes of an inline RPC, with a request
// or response of up to 1 KiB.
const inlineCallBytes = 3 << 10

// InlineServer serves the unary RPCs that carry a single operation without grpc-go, and without a
// goroutine per call. It implements h2.Limited.
//
// The inline server bypasses grpc-go's interceptors and the wrappers around the service's methods,
// so it repeats their work: authorization, the cluster check and the limit on memory in flight.
type InlineServer struct {
	service *Service
	mayCall func(client credentials.AuthInfo, method string) bool
}

// NewInlineServer returns the inline server of s. mayCall reports whether a client is authorized to
// call a method; the other calls are left to grpc-go.
func NewInlineServer(s *Service, mayCall func(client credentials.AuthInfo, method string) bool) *InlineServer {
	return &InlineServer{service: s, mayCall: mayCall}
}

// inlineMethod describes an RPC method that the inline server serves.
type inlineMethod struct {
	request, response proto.Message // empty messages of the method's types
}

var inlineMethods = map[string]inlineMethod{
	kvv1.KV_Put_FullMethodName: {
		request:  &kvv1.PutRequest{},
		response: &kvv1.WriteResponse{},
	},
	kvv1.KV_Get_FullMethodName: {
		request:  &kvv1.GetRequest{},
		response: &kvv1.GetResponse{},
	},
	kvv1.KV_Delete_FullMethodName: {
		request:  &kvv1.DeleteRequest{},
		response: &kvv1.DeleteResponse{},
	},
	kvv1.KV_CompareAndSwap_FullMethodName: {
		request:  &kvv1.CompareAndSwapRequest{},
		response: &kvv1.CompareAndSwapResponse{},
	},
}

func (m inlineMethod) newRequest() proto.Message { return m.request.ProtoReflect().New().Interface() }

func (m inlineMethod) newResponse() proto.Message {
	return m.response.ProtoReflect().New().Interface()
}

// Methods implements h2.Service. It returns the methods that the client is authorized to call.
func (p *InlineServer) Methods(client credentials.AuthInfo) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(inlineMethods)), func(method string) bool {
		return !p.mayCall(client, method)
	})
}

// The server finds the methods of h2.Limited with a type assertion.
var _ h2.Limited = (*InlineServer)(nil)

// Admit implements h2.Limited.
func (p *InlineServer) Admit(rpc *h2.Call, headerSize int) bool {
	c, _ := rpc.State.(*inlineCall)
	if c == nil {
		c = newInlineCall(rpc)
		rpc.State = c
	}
	rpc.Observer = c
	c.service = p.service
	err := c.flight.Begin(inflight.ConnOf(rpc.RemoteAddr()), inlineCallBytes+int64(headerSize))
	c.flight.AwaitRequest()
	return err == nil
}

// Rejection implements h2.Limited.
func (*InlineServer) Rejection() error { return rpcerror.OverloadedStatus() }

// Begin implements h2.Service. It submits all calls to the replica as one batch.
func (p *InlineServer) Begin(rpcs []*h2.Call) {
	b := batch{writes: make([]replica.Write, 0, len(rpcs))}
	now := time.Now()
	for _, rpc := range rpcs {
		c := rpc.State.(*inlineCall)
		c.flight.RequestArrived()
		c.arrived = now

		var op kvv1.Operation
		var err error
		if size := len(rpc.Request); size > kvcodec.MaxCopiedValueSize {
			_, err = c.flight.Admit(int64(size)) // held until the call ends
		}
		if err == nil {
			err = p.decode(c, &op)
		}
		if err != nil {
			c.done(kv.Result{}, err)
		} else {
			b.addOperation(&c.job, &op)
		}
	}
	b.submit(p.service.replica)
}

// decode checks that an RPC is meant for this node's cluster, and decodes its request into op.
func (p *InlineServer) decode(c *inlineCall, op *kvv1.Operation) error {
	rpc := c.rpc
	for _, header := range rpc.Metadata {
		if header.Name != dial.ClusterHeader {
			continue
		}
		if err := p.service.errors.CheckClusterHeader(header.Value); err != nil {
			return err
		}
		break // only the first value counts, as in CheckCluster
	}
	req := c.scratchMessages().request
	defer proto.Reset(req)
	if err := kvcodec.DecodeRequest(rpc.Request, req); err != nil {
		return rpcerror.Invalidf("invalid request: %v", err)
	}
	op.FromRequest(req)
	return nil
}

// Respond implements h2.Service. It appends the encoded response to head, except for a large value,
// which it returns as tail without copying it.
func (p *InlineServer) Respond(rpc *h2.Call, head []byte) (message, tail []byte, err error) {
	c := rpc.State.(*inlineCall)
	result := c.readResult(p.service)
	if size := int64(len(result.Value)); size > kvcodec.MaxCopiedValueSize && !c.tryReserve(size) {
		c.flight.CancelSend()
		go c.waitForRoom(size) // this method must not block
		return head, nil, h2.ErrDeferred
	}
	c.finish(p.service)
	if c.err != nil {
		return head, nil, p.service.errors.Status(c.err)
	}
	resp := c.forwardedResponse
	if resp == nil {
		resp = c.scratchMessages().response
		defer proto.Reset(resp)
		fillResponse(resp, &result, p.service.leaderHintFor(c.isLeaseRead))
	}
	c.response.Resize(valueSize(resp))
	return kvcodec.AppendResponse(head, resp)
}

// valueSize returns the size in bytes of the value in the response to a single operation.
func valueSize(resp proto.Message) int64 {
	switch resp := resp.(type) {
	case *kvv1.GetResponse:
		return int64(len(resp.GetValue()))
	case *kvv1.CompareAndSwapResponse:
		return int64(len(resp.GetValue()))
	}
	return 0
}
