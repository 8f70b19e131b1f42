package builtin

import (
	"context"

	"google.golang.org/grpc"

	"raftlab/bench/internal/load"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// unaryConn is a connection that makes unary RPCs: a *grpc.ClientConn or an *h2.Client.
type unaryConn interface {
	grpc.ClientConnInterface
	Close() error
}

// unaryCaller makes the RPCs of one load client. It reuses its messages and call options to avoid
// allocations, so it is not safe for concurrent use.
type unaryCaller struct {
	putReq  kvv1.PutRequest
	putResp kvv1.WriteResponse
	getReq  kvv1.GetRequest
	getResp kvv1.GetResponse
	options []grpc.CallOption
}

func newUnaryCaller(cfg ClientConfig) *unaryCaller {
	maxRequestSize := int(cfg.Node.MaxRequestSize)
	c := &unaryCaller{options: []grpc.CallOption{
		grpc.StaticMethod(),
		grpc.MaxCallRecvMsgSize(maxRequestSize + 1<<20),
		grpc.MaxCallSendMsgSize(maxRequestSize),
	}}
	c.getReq.Consistency = cfg.Read.Consistency()
	return c
}

func (c *unaryCaller) call(ctx context.Context, conn unaryConn, op *load.Op) load.Result {
	if op.Kind == load.Get {
		c.getReq.Key = op.Key
		err := conn.Invoke(ctx, kvv1.KV_Get_FullMethodName, &c.getReq, &c.getResp, c.options...)
		return getResult(&c.getResp, err)
	}
	c.putReq.Key = op.Key
	c.putReq.Value = op.Value
	err := conn.Invoke(ctx, kvv1.KV_Put_FullMethodName, &c.putReq, &c.putResp, c.options...)
	return load.Result{ModRevision: c.putResp.ModRevision, Err: err}
}

// leaderHint returns the leader that a follower named in its response to op, which must be the
// latest call. It returns nil if the response has no hint.
func (c *unaryCaller) leaderHint(op *load.Op) *kvv1.NotLeader {
	if op.Kind == load.Get {
		return c.getResp.GetLeader()
	}
	return c.putResp.GetLeader()
}

// getResult converts the outcome of a get. The response may be nil if the get failed.
func getResult(resp *kvv1.GetResponse, err error) load.Result {
	return load.Result{ModRevision: resp.GetModRevision(), Found: resp.GetFound(), Value: resp.GetValue(), Err: err}
}
