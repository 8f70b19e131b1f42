package forward

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Relay forwards those messages of one client's stream that contain writes. It uses a dedicated
// stream to the leader, which keeps the writes in order and extends HTTP/2 flow control from the
// leader to the client. Only the goroutine that receives the client's messages may call
// [Relay.TryForward].
type Relay struct {
	forwarder            *Forwarder // nil if the stream may not be forwarded
	estimateResponseSize func(*kvv1.StreamRequest) int64
	maxWait              time.Duration
	responses            chan Response
	failed               chan error // capacity 1

	upstream *upstream // nil while nothing is being forwarded
	// mayHaveLocalWrites is set once this node may have proposed writes of the stream itself.
	mayHaveLocalWrites bool
}

// NewRelay returns the relay for the stream that ctx belongs to. If that stream may not be
// forwarded, the relay forwards nothing. estimateResponseSize returns the number of bytes to
// reserve for the response to a message. Writes wait for a new leader until maxWait after this node
// has lost the previous one.
func (f *Forwarder) NewRelay(
	ctx context.Context, estimateResponseSize func(*kvv1.StreamRequest) int64, maxWait time.Duration,
) *Relay {
	if !f.CanForward(ctx) {
		return &Relay{}
	}
	return &Relay{
		forwarder:            f,
		estimateResponseSize: estimateResponseSize,
		maxWait:              maxWait,
		responses:            make(chan Response),
		failed:               make(chan error, 1),
	}
}

// Responses returns the channel that delivers one response for each forwarded message.
func (r *Relay) Responses() <-chan Response { return r.responses }

// Failed returns the channel that reports that some forwarded messages will get no response. The
// caller must then end the client's stream with that error.
func (r *Relay) Failed() <-chan error { return r.failed }

// TryForward forwards a message if it contains writes and another node is the leader, and then
// takes over its reservation. If it returns false, the caller must serve the message locally, which
// rejects its writes unless this node leads.
func (r *Relay) TryForward(ctx context.Context, req *kvv1.StreamRequest, requestRoom inflight.Reservation) bool {
	if r.forwarder != nil && !r.forwarder.cfg.Cluster.IsLeader() && slices.ContainsFunc(req.GetOperations(), isWrite) {
		r.awaitElection(ctx)
	}
	if r.forwarder == nil || (r.forwarder.OtherLeader() == nil && r.upstream == nil) {
		r.mayHaveLocalWrites = r.mayHaveLocalWrites || slices.ContainsFunc(req.GetOperations(), isWrite)
		return false
	}
	if !slices.ContainsFunc(req.GetOperations(), isWrite) {
		return false
	}

	// gRPC reveals the size of the leader's response only after it has read all of it.
	responseRoom, err := inflight.FromContext(ctx).ReserveResponse(ctx, r.estimateResponseSize(req))
	if err != nil {
		return true // the client's stream has ended
	}
	if !r.forward(ctx, req, relayRoom{request: requestRoom, response: responseRoom}) {
		responseRoom.Release()
		r.mayHaveLocalWrites = true
		return false
	}
	return true
}

// awaitElection waits for a leader if this node has only just lost one, so that the client need not
// poll for it. The limit is shared by all messages, because those behind this one wait too, and
// they may be stale reads that need no leader.
func (r *Relay) awaitElection(ctx context.Context) {
	f := r.forwarder
	lostAt, changed := f.leaderChanges()
	wait := r.maxWait - time.Since(lostAt)
	if wait > 0 && f.cfg.Cluster.LeaderHint().GetLeaderId() == 0 && !f.stopping.Load() && !f.isRemoved() {
		sleepUntilChange(ctx, wait, changed)
	}
}

// relayRoom holds the reservations of a forwarded message until the leader has responded.
type relayRoom struct{ request, response inflight.Reservation }

// forward sends a message to the current leader, on a new stream if necessary. It returns false if
// it has sent nothing and the client's stream can continue.
func (r *Relay) forward(ctx context.Context, req *kvv1.StreamRequest, room relayRoom) bool {
	if u := r.upstream; u != nil {
		if u.leader.GetLeaderId() == r.forwarder.OtherLeader().GetLeaderId() && u.send(req, room) {
			r.forwarder.forwarded.Add(1)
			return true
		}
		// Drain the old stream first. Later writes must not overtake those in flight to the previous
		// leader.
		_ = u.rpc.CloseSend() // always nil
		<-u.done
		if len(u.pending) > 0 {
			return true // r.failed is about to end the client's stream
		}
	}

	r.upstream = r.openUpstream(ctx)
	if r.upstream == nil || !r.upstream.send(req, room) {
		return false
	}
	r.forwarder.forwarded.Add(1)
	return true
}

func isWrite(op *kvv1.Operation) bool { return op.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET }

// openUpstream opens a stream to the leader. It returns nil if no other node is the leader or if
// the leader is unreachable.
func (r *Relay) openUpstream(ctx context.Context) *upstream {
	leaderCtx, cancel := r.forwarder.withLeaderCancel(ctx)
	leader := r.forwarder.OtherLeader()
	if leader == nil {
		cancel()
		return nil
	}
	rpc, err := r.forwarder.startRPC(leaderCtx, leader.GetLeaderId(), leader.GetLeaderAddress(),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, kvv1.KV_Stream_FullMethodName)
	if err != nil {
		cancel()
		return nil
	}

	u := &upstream{leader: leader, rpc: rpc, done: make(chan struct{})}
	mayHaveLocalWrites := r.mayHaveLocalWrites // if u fails, no later write is served
	go func() {
		defer close(u.done)
		defer cancel()
		defer rpc.release()
		err := u.receiveLoop(ctx, r.responses)

		u.mu.Lock()
		defer u.mu.Unlock()
		u.closed = true
		if dial.StreamUnprocessed(err, rpc) {
			err = errUnprocessed
		}
		if len(u.pending) > 0 {
			r.failed <- translateUpstreamError(leader.GetLeaderId(), err, mayHaveLocalWrites)
		}
	}()
	return u
}

// errUnprocessed stands in for the status of a stream that the leader has never seen.
var errUnprocessed = (&kvv1.OperationError{
	Code:    uint32(codes.Unavailable),
	Applied: kvv1.Applied_APPLIED_NO,
	Message: "the connection to the leader was closed before it accepted the forwarded writes",
}).Err()

// translateUpstreamError converts the error that ended a stream to the leader into the error for all
// writes of the client's stream that have no response.
func translateUpstreamError(leaderID uint64, err error, mayHaveLocalWrites bool) error {
	// A leader that is overloaded or stopping ends a stream after it has responded to every message
	// that it accepted.
	st := status.Convert(err)
	if !mayHaveLocalWrites && kvv1.OperationErrorOf(st).GetApplied() == kvv1.Applied_APPLIED_NO {
		return &rpcerror.Error{Code: st.Code(), Applied: kvv1.Applied_APPLIED_NO, Message: st.Message()}
	}
	return &rpcerror.Error{
		Code:    codes.Unavailable,
		Applied: kvv1.Applied_APPLIED_UNKNOWN,
		Message: fmt.Sprintf("writes without a response were forwarded to node %d and may have been applied: %s",
			leaderID, dial.DescribeError(err)),
	}
}

// upstream is a relay's stream to a leader.
type upstream struct {
	leader *kvv1.NotLeader
	rpc    *clientRPC
	done   chan struct{} // closed after closed is set

	mu      sync.Mutex
	pending []relayRoom // one for each message that is waiting for a response, oldest first
	closed  bool
}

// send sends a message to the leader. It returns false, without sending anything, if the stream has
// already ended.
func (u *upstream) send(req *kvv1.StreamRequest, room relayRoom) bool {
	u.mu.Lock()
	if u.closed {
		u.mu.Unlock()
		return false
	}
	u.pending = append(u.pending, room)
	u.mu.Unlock()

	_ = u.rpc.SendMsg(req) // an error ends the stream, and receiveLoop gets the reason
	return true
}

// receiveLoop passes on the leader's responses until the stream ends, and returns the reason.
func (u *upstream) receiveLoop(ctx context.Context, responses chan<- Response) error {
	for {
		resp := &kvv1.StreamResponse{}
		if err := u.rpc.RecvMsg(resp); err != nil {
			return err
		}
		for _, result := range resp.GetResults() {
			result.Leader = u.leader
		}

		// Responses may be out of order, but the reservations still add up to what is outstanding.
		u.mu.Lock()
		if len(u.pending) == 0 {
			u.mu.Unlock()
			return errors.New("the leader sent a response without a request")
		}
		room := u.pending[0]
		u.mu.Unlock()
		room.request.Release()
		room.response.Resize(int64(proto.Size(resp)))
		select {
		case responses <- Response{message: resp, room: room.response}:
		case <-ctx.Done():
			return ctx.Err()
		}

		u.mu.Lock()
		u.pending = u.pending[1:]
		u.mu.Unlock()
	}
}

// Response is a response from the leader.
type Response struct {
	message *kvv1.StreamResponse
	room    inflight.Reservation
}

// Send sends the response to the client, and passes on its reservation to the stream's call.
func (r Response) Send(stream grpc.ServerStream) error {
	inflight.FromContext(stream.Context()).Send(r.room)
	return stream.SendMsg(r.message)
}
