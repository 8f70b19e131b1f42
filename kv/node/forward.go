package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"raftlab/internal/dial"
	"raftlab/internal/timer"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// grpcLeaderWait is how long a request on the client port waits for a leader that it can be
	// forwarded to. It is long enough for a leadership transfer. During an election, the client is
	// better off trying another node.
	grpcLeaderWait = 100 * time.Millisecond
	// httpLeaderWait is the equivalent for the HTTP port. It is long enough for an election, because
	// HTTP clients rarely retry.
	httpLeaderWait = 5 * time.Second
	// forwardRetryInterval is the delay between attempts to forward a request.
	forwardRetryInterval = 5 * time.Millisecond
)

// forwardedBytes is the approximate memory in bytes of the RPC that forwards a unary request.
const forwardedBytes = 32 << 10

// forwardCounters holds the forwarder's metrics.
type forwardCounters struct {
	Forwarded uint64 `counter:"forwarded_requests" usage:"number of RPCs and stream messages forwarded to another node"`
}

// forwarder sends requests that this node can't serve to a node that can, usually the leader. It
// guarantees the following:
//
//   - A request makes at most one hop, because forwarded requests carry dial.NoForwardHeader.
//   - A request is retried only if it certainly wasn't applied. Otherwise its outcome is unknown.
//   - The client's deadline and cancellation propagate to the other node.
//   - Forwarding gives a request no privileges that its client lacks.
//   - Forwarded requests and their responses count against this node's limit on memory in flight.
//   - A client that doesn't read its responses blocks no other client.
//
// A forwarder is safe for concurrent use. A nil forwarder forwards nothing.
type forwarder struct {
	n *Node

	mu       sync.Mutex
	conns    map[connKey][]*forwardConn // nil after close
	counters forwardCounters
	// leaderCtx is canceled gracePeriod after this node learns that the current leader has lost its
	// leadership.
	leaderCtx       context.Context
	cancelLeaderCtx context.CancelFunc
	gracePeriod     time.Duration
}

func newForwarder(n *Node) *forwarder {
	f := &forwarder{
		n:           n,
		conns:       map[connKey][]*forwardConn{},
		gracePeriod: n.cfg.electionTimeout(),
	}
	f.resetLeaderCtx()
	return f
}

func (f *forwarder) resetLeaderCtx() {
	f.leaderCtx, f.cancelLeaderCtx = context.WithCancel(context.Background())
}

// onLeaderChange gives the previous leader one election timeout to report the outcome of the writes
// that were forwarded to it, and then cancels them. A leader that is frozen or partitioned would
// otherwise hold them until their deadlines.
func (f *forwarder) onLeaderChange() {
	f.mu.Lock()
	defer f.mu.Unlock()
	time.AfterFunc(f.gracePeriod, f.cancelLeaderCtx)
	f.resetLeaderCtx()
}

// withLeaderCancel returns a copy of ctx that is also canceled shortly after the next leader
// change.
func (f *forwarder) withLeaderCancel(ctx context.Context) (context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(f.leaderCtx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// close closes all connections, which aborts the RPCs in flight.
func (f *forwarder) close() {
	f.mu.Lock()
	all := f.conns
	f.conns = nil
	f.mu.Unlock()

	for _, conns := range all {
		for _, conn := range conns {
			_ = conn.Close() // fails only if it is already closed
		}
	}
}

func (f *forwarder) stats() forwardCounters {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counters
}

func (f *forwarder) countRequest() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counters.Forwarded++
}

// otherLeader returns the leader, or nil if the leader is unknown or is this node.
func (f *forwarder) otherLeader() *kvv1.NotLeader {
	if f == nil || f.n.member.IsLeader() {
		return nil
	}
	leader := f.n.member.LeaderHint()
	if leader.GetLeaderId() == f.n.ID() || leader.GetLeaderAddress() == "" {
		return nil
	}
	return leader
}

// canForward reports whether the request that ctx belongs to may be forwarded.
func (f *forwarder) canForward(ctx context.Context) bool {
	if f == nil || f.n.member.ClusterID() == 0 {
		return false
	}
	return len(metadata.ValueFromIncomingContext(ctx, dial.NoForwardHeader)) == 0
}

// shouldForward reports whether a request that failed locally with err should go to the leader.
func (f *forwarder) shouldForward(ctx context.Context, err error) bool {
	return isNotLeaderRejection(err) && f.canForward(ctx)
}

// isNotLeaderRejection reports whether err means that a request certainly wasn't applied, and only
// because the node isn't the leader.
func isNotLeaderRejection(err error) bool {
	return errors.Is(err, replica.ErrNotLeader) && !errors.Is(err, replica.ErrUnknownOutcome)
}

// forwardedCall is a unary RPC to be forwarded to another node.
type forwardedCall struct {
	method    string
	req, resp proto.Message
	// serveLocally serves the request on this node and fills in resp. It is called if this node
	// becomes the leader in the meantime.
	serveLocally func() error
	// mayChangeLeader marks a request that can itself cause a leader change, and therefore must not be
	// canceled by one.
	mayChangeLeader bool
}

// forwardToLeader forwards a call to the leader, fills in the response and sets its leader field.
// It retries for up to maxWait until a leader accepts the request.
func (f *forwarder) forwardToLeader(ctx context.Context, call forwardedCall, maxWait time.Duration) error {
	retryUntil := time.Now().Add(maxWait)
	for {
		err := f.tryLeader(ctx, call)
		if !isNotLeaderRejection(err) || time.Now().After(retryUntil) {
			return err
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*forwardRetryInterval {
			return err // more informative than the timeout that would follow
		}
		if timer.Sleep(ctx, forwardRetryInterval) != nil || f.n.ctx.Err() != nil {
			return err
		}
	}
}

// tryLeader makes one attempt to forward a call. The error matches replica.ErrNotLeader if a retry
// is safe and may succeed.
func (f *forwarder) tryLeader(ctx context.Context, call forwardedCall) error {
	if f.n.member.IsLeader() {
		return call.serveLocally()
	}
	attemptCtx := ctx
	if !call.mayChangeLeader {
		var cancel context.CancelFunc
		attemptCtx, cancel = f.withLeaderCancel(ctx)
		defer cancel()
	}
	leader := f.otherLeader()
	if leader == nil {
		return replica.ErrNotLeader
	}

	sent, err := f.invoke(attemptCtx, leader.GetLeaderId(), leader.GetLeaderAddress(), call)
	switch {
	case err == nil:
		resp := call.resp.ProtoReflect()
		resp.Set(resp.Descriptor().Fields().ByName("leader"), protoreflect.ValueOfMessage(leader.ProtoReflect()))
		return nil
	case sent:
		return translateForwardError(ctx, leader.GetLeaderId(), err)
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, inflight.ErrOverloaded):
		return err
	}
	return fmt.Errorf("%w, and forwarding to the leader failed: %s", replica.ErrNotLeader, dial.DescribeError(err))
}

// translateForwardError converts the error of a forwarded RPC that may have reached the other node.
// The outcome is unknown unless that node itself reported one.
func translateForwardError(ctx context.Context, nodeID uint64, err error) error {
	st := status.Convert(err)
	e := &rpcerror.Error{Code: st.Code(), Message: st.Message()}
	notLeader := false
	for _, detail := range st.Details() {
		switch detail := detail.(type) {
		case *kvv1.Outcome:
			e.Applied = detail.GetApplied()
		case *kvv1.SessionRejected:
			e.Session = detail
		case *kvv1.NotLeader:
			notLeader = true
		}
	}

	retryable := e.Applied == kvv1.Applied_APPLIED_NO && (notLeader || e.Code == codes.Unavailable)
	switch {
	case retryable:
		return fmt.Errorf("%w, and node %d rejected the forwarded request: %s", replica.ErrNotLeader, nodeID, e.Message)
	case e.Applied != kvv1.Applied_APPLIED_UNSPECIFIED:
		return e
	case ctx.Err() != nil:
		explanation := fmt.Sprintf("the request was forwarded to node %d and may still be applied", nodeID)
		return rpcerror.Interrupted(ctx.Err(), explanation)
	case e.Code == codes.Canceled: // by withLeaderCancel or close
		e.Code = codes.Unavailable
		e.Message = "the leader changed, or this node stopped"
	}
	e.Applied = kvv1.Applied_APPLIED_UNKNOWN
	e.Message = fmt.Sprintf("the request was forwarded to node %d, which didn't respond: %s", nodeID, e.Message)
	return e
}

// invoke makes a unary RPC to another node. If sent is false, no part of the request has left this
// node.
func (f *forwarder) invoke(
	ctx context.Context, nodeID uint64, address string, call forwardedCall,
) (sent bool, err error) {
	room, err := inflight.FromContext(ctx).Admit(forwardedBytes)
	if err != nil {
		return false, err
	}
	defer room.Release()
	rpc, err := f.startRPC(ctx, nodeID, address, &grpc.StreamDesc{}, call.method)
	if err != nil {
		return false, err
	}
	defer rpc.release()

	f.countRequest()
	if err := rpc.SendMsg(call.req); err != nil {
		return true, err
	}
	return true, rpc.RecvMsg(call.resp)
}
