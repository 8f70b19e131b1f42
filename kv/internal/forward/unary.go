package forward

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"raftlab/internal/dial"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// retryInterval is the delay between attempts to forward a request, unless the leader changes.
const retryInterval = 5 * time.Millisecond

// rpcBytes is the approximate memory in bytes of the RPC that forwards a unary request.
const rpcBytes = 32 << 10

// Call is a unary RPC to be forwarded to another node.
type Call struct {
	Method            string // the full name of the gRPC method
	Request, Response proto.Message
	// ServeLocally serves the request on this node and fills in Response. ToLeader calls it if this
	// node becomes the leader in the meantime.
	ServeLocally func() error
	// MayChangeLeader marks a request that can itself cause a leader change, and therefore must not be
	// canceled by one.
	MayChangeLeader bool
}

// ToLeader forwards a call to the leader, fills in the response and sets its leader field. It
// retries for up to maxWait until a leader accepts the request. The caller converts the error with
// a rpcerror.Translator.
func (f *Forwarder) ToLeader(ctx context.Context, call Call, maxWait time.Duration) error {
	retryUntil := time.Now().Add(maxWait)
	for {
		_, changed := f.leaderChanges()
		err := f.tryLeader(ctx, call)
		if !isNotLeaderRejection(err) || time.Now().After(retryUntil) || f.isRemoved() {
			return err
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*retryInterval {
			return err // more informative than the timeout that would follow
		}
		sleepUntilChange(ctx, retryInterval, changed)
		if ctx.Err() != nil || f.stopping.Load() {
			return err
		}
	}
}

// tryLeader makes one attempt to forward a call. The error matches replica.ErrNotLeader if a retry
// is safe and may succeed.
func (f *Forwarder) tryLeader(ctx context.Context, call Call) error {
	if f.cfg.Cluster.IsLeader() {
		return call.ServeLocally()
	}
	attemptCtx := ctx
	if !call.MayChangeLeader {
		var cancel context.CancelFunc
		attemptCtx, cancel = f.withLeaderCancel(ctx)
		defer cancel()
	}
	leader := f.OtherLeader()
	if leader == nil {
		return replica.ErrNotLeader
	}

	sent, err := f.invoke(attemptCtx, leader.GetLeaderId(), leader.GetLeaderAddress(), call)
	switch {
	case err == nil:
		resp := call.Response.ProtoReflect()
		resp.Set(resp.Descriptor().Fields().ByName("leader"), protoreflect.ValueOfMessage(leader.ProtoReflect()))
		return nil
	case sent:
		return translateUnaryError(ctx, leader.GetLeaderId(), err)
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, inflight.ErrOverloaded):
		return err
	}
	return fmt.Errorf("%w, and forwarding to the leader failed: %s", replica.ErrNotLeader, dial.DescribeError(err))
}

// translateUnaryError converts the error of a forwarded RPC that may have reached the other node.
// The outcome is unknown unless that node itself reported one.
func translateUnaryError(ctx context.Context, nodeID uint64, err error) error {
	// A request that this node has accepted can still be too large: the other node may have a lower
	// limit, and the limit of the HTTP API applies to the body alone.
	if limit, isTooLarge := dial.ParseSizeRejection(err); isTooLarge {
		return rpcerror.Invalidf("the forwarded request exceeds max-request-size=%d of node %d: send less data",
			limit, nodeID)
	}

	st := status.Convert(err)
	reported := kvv1.OperationErrorOf(st)
	e := &rpcerror.Error{
		Code:    st.Code(),
		Applied: reported.GetApplied(),
		Message: dial.DescribeError(err),
		Session: reported.GetSessionRejected(),
	}

	retryable := e.Applied == kvv1.Applied_APPLIED_NO && (reported.GetNotLeader() != nil || e.Code == codes.Unavailable)
	switch {
	case retryable:
		return fmt.Errorf("%w, and node %d rejected the forwarded request: %s", replica.ErrNotLeader, nodeID, e.Message)
	case e.Applied != kvv1.Applied_APPLIED_UNSPECIFIED:
		return e
	case ctx.Err() != nil:
		explanation := fmt.Sprintf("the request was forwarded to node %d and may still be applied", nodeID)
		return rpcerror.Interrupted(ctx.Err(), explanation)
	case e.Code == codes.Canceled: // by withLeaderCancel
		e.Code = codes.Unavailable
		e.Message = "the leader changed, or this node stopped"
	}
	e.Applied = kvv1.Applied_APPLIED_UNKNOWN
	e.Message = fmt.Sprintf("the request was forwarded to node %d, which didn't respond: %s", nodeID, e.Message)
	return e
}

// ToMember makes one attempt to forward a read to member, and fills in call.Response. The error is
// the RPC's status, unless this node is overloaded or has stopped.
func (f *Forwarder) ToMember(ctx context.Context, member *kvv1.Member, call Call) error {
	_, err := f.invoke(ctx, member.GetId(), member.GetAddress(), call)
	return err
}

// invoke makes a unary RPC to another node. If sent is false, that node has certainly not processed
// the request.
func (f *Forwarder) invoke(ctx context.Context, nodeID uint64, address string, call Call) (sent bool, err error) {
	room, err := inflight.FromContext(ctx).Admit(rpcBytes)
	if err != nil {
		return false, err
	}
	defer room.Release()
	rpc, err := f.startRPC(ctx, nodeID, address, &grpc.StreamDesc{}, call.Method)
	if err != nil {
		return false, err
	}
	defer rpc.release()

	f.forwarded.Add(1)
	if err := rpc.SendMsg(call.Request); err != nil {
		return true, err
	}
	if err := rpc.RecvMsg(call.Response); err != nil {
		return !dial.StreamUnprocessed(err, rpc), dial.NormalizeError(ctx, err)
	}
	return true, nil
}
