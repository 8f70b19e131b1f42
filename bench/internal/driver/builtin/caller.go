package builtin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"raftlab/bench/internal/load"
	"raftlab/internal/h2"
	"raftlab/internal/sharedfield"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// minSharedValueSize is the size in bytes from which calls=unary-raw doesn't copy a value into its
// request or out of its response.
const minSharedValueSize = 32 << 10

// Field numbers of PutRequest and GetResponse in kv.proto.
const (
	putKeyField   protowire.Number = 1
	putValueField protowire.Number = 2
	getValueField protowire.Number = 7
)

// unaryCaller makes the RPCs of one load client. It reuses its messages to avoid allocations,
// so it is not safe for concurrent use.
type unaryCaller struct {
	putReq  kvv1.PutRequest
	putResp kvv1.WriteResponse
	getReq  kvv1.GetRequest
	getResp kvv1.GetResponse
	read    client.ReadMode

	request  []byte      // the encoded request, except for the value of a put
	response h2.Response // the memory that a large value in getResp refers to
}

func newUnaryCaller(read client.ReadMode) *unaryCaller {
	c := &unaryCaller{read: read}
	c.getReq.Consistency = read.Consistency()
	return c
}

func (c *unaryCaller) call(ctx context.Context, conn *h2.Client, op *load.Op) load.Result {
	c.getResp.Value = nil
	c.response.Release()
	if op.Kind == load.Scan {
		return c.scan(ctx, conn, op)
	}
	if op.Kind == load.Get {
		c.getReq.Key = op.Key
		err := c.getWithoutCopy(ctx, conn)
		return getResult(&c.getResp, err)
	}
	if len(op.Value) >= minSharedValueSize {
		err := c.putWithoutCopy(ctx, conn, op)
		return load.Result{ModRevision: c.putResp.ModRevision, Err: err}
	}
	c.putReq.Key = op.Key
	c.putReq.Value = op.Value
	err := conn.Invoke(ctx, kvv1.KV_Put_FullMethodName, &c.putReq, &c.putResp)
	return load.Result{ModRevision: c.putResp.ModRevision, Err: err}
}

// getWithoutCopy sends c.getReq. A large value in c.getResp refers to c.response.
func (c *unaryCaller) getWithoutCopy(ctx context.Context, conn *h2.Client) (err error) {
	if c.request, err = (proto.MarshalOptions{}).MarshalAppend(c.request[:0], &c.getReq); err != nil {
		return codecError(err)
	}
	if c.response, err = conn.InvokeEncoded(ctx, kvv1.KV_Get_FullMethodName, c.request, nil); err != nil {
		return err
	}
	err = sharedfield.Unmarshal(c.response.Message, &c.getResp, getValueField, &c.getResp.Value, minSharedValueSize)
	if len(c.response.Message) < minSharedValueSize {
		c.response.Release() // its buffer may be large, and thousands of idle clients must not keep one each
	}
	return codecError(err)
}

// putWithoutCopy sends a put whose value is written from the memory of op.
func (c *unaryCaller) putWithoutCopy(ctx context.Context, conn *h2.Client, op *load.Op) error {
	c.request = protowire.AppendTag(c.request[:0], putKeyField, protowire.BytesType)
	c.request = protowire.AppendBytes(c.request, op.Key)
	c.request = protowire.AppendTag(c.request, putValueField, protowire.BytesType)
	c.request = protowire.AppendVarint(c.request, uint64(len(op.Value)))
	response, err := conn.InvokeEncoded(ctx, kvv1.KV_Put_FullMethodName, c.request, op.Value)
	if err != nil {
		return err
	}
	defer response.Release()
	return codecError(proto.Unmarshal(response.Message, &c.putResp))
}

// codecError gives an error in encoding or decoding the status that gRPC gives it. err may be nil.
func codecError(err error) error {
	if err == nil {
		return nil
	}
	return status.Error(codes.Internal, err.Error())
}

// leaderHint returns the leader that a follower named in its response to op, which must be the
// latest call. It returns nil if the response has no hint.
func (c *unaryCaller) leaderHint(op *load.Op) *kvv1.NotLeader {
	switch op.Kind {
	case load.Get:
		return c.getResp.GetLeader()
	case load.Put:
		return c.putResp.GetLeader()
	default:
		return nil
	}
}

// getResult converts the outcome of a get. The response may be nil if the get failed.
func getResult(resp *kvv1.GetResponse, err error) load.Result {
	return load.Result{ModRevision: resp.GetModRevision(), Found: resp.GetFound(), Value: resp.GetValue(), Err: err}
}
