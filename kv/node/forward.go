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
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// leaderWait is how long a request on the client port waits for a leader that it can be forwarded to. This
	// covers a leadership transfer. During an election, a client does better to try another node.
	leaderWait = 100 * time.Millisecond
	// httpLeaderWait is the same for the HTTP port, whose clients rarely retry. It covers an election.
	httpLeaderWait = 5 * time.Second
	// forwardPause is the pause between two attempts to forward a request.
	forwardPause = 5 * time.Millisecond

	// forwardOverhead approximates the bytes that a forwarded RPC needs besides its request.
	forwardOverhead = 32 << 10
)

// forwardCounters count the requests that a node passes on to another.
type forwardCounters struct {
	Forwarded uint64 `counter:"forwarded_requests" usage:"RPCs and stream messages that this node forwarded to another"`
}

// forwarder sends requests that this node can't serve to the node that can, usually the leader. It guarantees:
//
//   - A request makes one hop at most, because a node never forwards a request with dial.NoForwardHeader.
//   - A request is sent again only if it certainly wasn't applied. Otherwise its outcome is unknown.
//   - The client's deadline and cancellation reach the other node.
//   - The other node grants the request no right that the client lacks.
//   - Unary requests in flight are limited by admission-bytes, and the messages of a stream by flow control.
//   - A client that doesn't read its responses holds up no other client.
//
// It is safe for concurrent use. A nil forwarder forwards nothing.
type forwarder struct {
	n *Node
	// receiving is a semaphore for reading responses, whose size gRPC reveals only afterward.
	receiving chan struct{}

	mu            sync.Mutex
	conns         map[route][]*forwardConn // nil after close
	inFlightBytes int64                    // of the unary RPCs in flight
	counters      forwardCounters
	// reign is canceled shortly after the current leader has lost its leadership, as far as this node knows.
	reign       context.Context
	endReign    context.CancelFunc
	gracePeriod time.Duration // between a change of the leader and the end of reign
}

func newForwarder(n *Node) *forwarder {
	f := &forwarder{n: n, conns: map[route][]*forwardConn{}}
	f.gracePeriod = n.cfg.Tick * time.Duration(n.cfg.ElectionTicks)
	f.receiving = make(chan struct{}, max(1, n.cfg.memoryLimit()/16/int64(n.cfg.MaxRequestSize)))
	f.beginReign()
	return f
}

func (f *forwarder) beginReign() {
	f.reign, f.endReign = context.WithCancel(context.Background()) //nolint:gosec // leaderChanged cancels it
}

// leaderChanged gives the former leader one election timeout to report the outcomes of the writes that were
// forwarded to it. A leader that is frozen or partitioned would otherwise hold them until their deadlines.
func (f *forwarder) leaderChanged() {
	f.mu.Lock()
	defer f.mu.Unlock()
	time.AfterFunc(f.gracePeriod, f.endReign)
	f.beginReign()
}

// duringReign returns a context that also ends shortly after the next change of the leader.
func (f *forwarder) duringReign(ctx context.Context) (context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(f.reign, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// close closes all connections, which ends the RPCs in flight.
func (f *forwarder) close() {
	f.mu.Lock()
	all := f.conns
	f.conns = nil
	f.mu.Unlock()
	for _, links := range all {
		for _, l := range links {
			_ = l.conn.Close() // fails only if it is already closed
		}
	}
}

func (f *forwarder) stats() forwardCounters {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counters
}

func (f *forwarder) count() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counters.Forwarded++
}

// otherLeader returns the leader if one is known and it isn't this node, and otherwise nil.
func (f *forwarder) otherLeader() *kvv1.NotLeader {
	if f == nil || f.n.replica.Leader() == f.n.ID() {
		return nil
	}
	leader := f.n.notLeader()
	if leader.GetLeaderId() == f.n.ID() || leader.GetLeaderAddress() == "" {
		return nil
	}
	return leader
}

// permits reports whether the request of a context may be forwarded.
func (f *forwarder) permits(ctx context.Context) bool {
	return f != nil && f.n.clusterID() != 0 && len(metadata.ValueFromIncomingContext(ctx, dial.NoForwardHeader)) == 0
}

// takesOver reports whether a request that failed on this node with err should be forwarded to the leader.
func (f *forwarder) takesOver(ctx context.Context, err error) bool {
	return rejectedByFollower(err) && f.permits(ctx)
}

// rejectedByFollower reports whether a request certainly wasn't applied, and only because the node doesn't lead.
func rejectedByFollower(err error) bool {
	return errors.Is(err, replica.ErrNotLeader) && !errors.Is(err, replica.ErrUnknownOutcome)
}

// forwarded is a unary request on its way to another node.
type forwarded struct {
	method    string
	req, resp proto.Message
	// local serves the request on this node and fills in resp. It is called if this node becomes the leader.
	local func() error
	// changesLeader is set for requests that may outlast the leader's reign because they end it.
	changesLeader bool
}

// toLeader forwards a request to the leader, fills in the response and names the leader in it. It waits for up to
// patience for a leader that accepts the request.
func (f *forwarder) toLeader(ctx context.Context, r forwarded, patience time.Duration) error {
	giveUp := time.Now().Add(patience)
	for {
		err := f.tryLeader(ctx, r)
		if !rejectedByFollower(err) || time.Now().After(giveUp) {
			return err
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*forwardPause {
			return err // it explains more than a timeout would
		}
		if timer.Sleep(ctx, forwardPause) != nil || f.n.life.Err() != nil {
			return err
		}
	}
}

// tryLeader makes one attempt. It returns replica.ErrNotLeader if another attempt is safe and may help.
func (f *forwarder) tryLeader(ctx context.Context, r forwarded) error {
	if f.n.replica.Leader() == f.n.ID() {
		return r.local()
	}
	attempt := ctx
	if !r.changesLeader {
		var cancel context.CancelFunc
		attempt, cancel = f.duringReign(ctx)
		defer cancel()
	}
	leader := f.otherLeader()
	if leader == nil {
		return replica.ErrNotLeader
	}
	sent, err := f.invoke(attempt, leader.GetLeaderId(), leader.GetLeaderAddress(), r)
	switch {
	case err == nil:
		resp := r.resp.ProtoReflect()
		resp.Set(resp.Descriptor().Fields().ByName("leader"), protoreflect.ValueOfMessage(leader.ProtoReflect()))
		return nil
	case sent:
		return forwardingError(ctx, leader.GetLeaderId(), err)
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, replica.ErrOverloaded):
		return err
	}
	return fmt.Errorf("%w, and can't forward to it: %s", replica.ErrNotLeader, dial.DescribeError(err))
}

// forwardingError converts the error of an RPC that may have reached a node. Only that node can tell that the
// request wasn't applied.
func forwardingError(ctx context.Context, node uint64, err error) error {
	st := status.Convert(err)
	e := &clientError{code: st.Code(), text: st.Message()}
	notLeader := false
	for _, detail := range st.Details() {
		switch detail := detail.(type) {
		case *kvv1.Outcome:
			e.applied = detail.GetApplied()
		case *kvv1.SessionRejected:
			e.session = detail
		case *kvv1.NotLeader:
			notLeader = true
		}
	}
	switch {
	case e.applied == kvv1.Applied_APPLIED_NO && (notLeader || e.code == codes.Unavailable):
		return fmt.Errorf("%w, and node %d rejected the forwarded request: %s", replica.ErrNotLeader, node, e.text)
	case e.applied != kvv1.Applied_APPLIED_UNSPECIFIED:
		return e
	case ctx.Err() != nil:
		note := fmt.Sprintf("the request was forwarded to node %d and may still be applied", node)
		return interruptedError(ctx.Err(), note)
	case e.code == codes.Canceled: // by duringReign or close
		e.code = codes.Unavailable
		e.text = "the leader changed, or this node stopped"
	}
	e.applied = kvv1.Applied_APPLIED_UNKNOWN
	e.text = fmt.Sprintf("the request was forwarded to node %d, which didn't respond: %s", node, e.text)
	return e
}

// invoke makes a unary RPC. If sent is false, no part of the request has left this node.
func (f *forwarder) invoke(ctx context.Context, node uint64, address string, r forwarded) (sent bool, err error) {
	release, err := f.admit(proto.Size(r.req))
	if err != nil {
		return false, err
	}
	defer release()
	rpc, err := f.open(ctx, node, address, &grpc.StreamDesc{}, r.method)
	if err != nil {
		return false, err
	}
	defer rpc.release()
	f.count()
	if err := rpc.SendMsg(r.req); err != nil {
		return true, err
	}
	if mayReturnValues(r.req) {
		_, _ = rpc.Header() // waits until the response begins; RecvMsg reports any error
		select {
		case f.receiving <- struct{}{}:
			defer func() { <-f.receiving }()
		case <-ctx.Done():
			return true, status.FromContextError(ctx.Err()).Err()
		}
	}
	return true, rpc.RecvMsg(r.resp)
}

// mayReturnValues reports whether the response to a request can be large.
func mayReturnValues(req proto.Message) bool {
	switch req.(type) {
	case *kvv1.CompareAndSwapRequest, *kvv1.BatchRequest, *kvv1.ScanRequest:
		return true
	}
	return false
}

// admit counts a unary request of this many bytes against admission-bytes, until the caller calls release.
func (f *forwarder) admit(size int) (release func(), err error) {
	cost := int64(forwardOverhead + size)
	f.mu.Lock()
	defer f.mu.Unlock()
	if limit := int64(f.n.cfg.AdmissionBytes); f.inFlightBytes > 0 && f.inFlightBytes+cost > limit {
		return nil, fmt.Errorf("%w: forwarded requests of %d bytes are in flight, and admission-bytes is %d: "+
			"send fewer at a time, or send them to the leader", replica.ErrOverloaded, f.inFlightBytes, limit)
	}
	f.inFlightBytes += cost
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.inFlightBytes -= cost
	}, nil
}

// forwardedValues returns the maximum number of bytes of values that a response brings from another node.
func (n *Node) forwardedValues() int64 {
	if n.leadsSince.Load() != nil {
		return 0
	}
	return int64(n.cfg.MaxRequestSize)
}
