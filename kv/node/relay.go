package node

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// relay forwards the messages of one client's stream that contain writes, over a stream of its own to the leader.
// That keeps the writes in order, and HTTP/2 flow control extends from the leader to the client. Only the goroutine
// that receives the client's messages calls its methods.
type relay struct {
	forwarder *forwarder
	responses chan relayed // one for each forwarded message
	broken    chan error   // capacity 1; the reason why some forwarded messages get no response

	upstream *upstream // nil while nothing is forwarded
}

// upstream is a stream to a leader.
type upstream struct {
	leader *kvv1.NotLeader
	rpc    *linkRPC
	done   chan struct{} // closed after ended is set

	mu      sync.Mutex
	pending int // messages without a response
	ended   bool
}

// relayed is a response of the leader. It counts in backlog until it has room in the budget for responses.
type relayed struct {
	response *kvv1.StreamResponse
	size     int64
	backlog  *backlog
}

// send waits for room and sends the response to the client.
func (r relayed) send(budget *responseBudget, stream operationStream) error {
	room, err := budget.acquire(stream.Context(), r.size)
	r.backlog.add(-r.size)
	if err != nil {
		return err
	}
	return stream.SendMsg(room.attach(r.response, r.size))
}

// newRelay returns the relay for the stream of a context. It takes no messages if they must not be forwarded.
func (f *forwarder) newRelay(ctx context.Context) *relay {
	if !f.permits(ctx) {
		return &relay{}
	}
	return &relay{forwarder: f, responses: make(chan relayed), broken: make(chan error, 1)}
}

// take reports whether the relay takes over a message. If it doesn't, this node serves the message, and rejects its
// writes unless it leads.
func (r *relay) take(ctx context.Context, req *kvv1.StreamRequest) bool {
	leader := r.forwarder.otherLeader()
	if leader == nil && r.upstream == nil || !slices.ContainsFunc(req.GetOperations(), isWrite) {
		return false
	}
	if u := r.upstream; u != nil {
		if u.leader.GetLeaderId() == leader.GetLeaderId() && u.send(req) {
			r.forwarder.count()
			return true
		}
		// Later writes must not overtake those that are on their way to the former leader.
		_ = u.rpc.CloseSend() // always nil
		<-u.done
		if u.pending > 0 {
			return true // the client's stream is ending
		}
		r.upstream = nil
	}
	if r.upstream = r.open(ctx); r.upstream == nil || !r.upstream.send(req) {
		return false
	}
	r.forwarder.count()
	return true
}

func isWrite(op *kvv1.Operation) bool { return op.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET }

// open opens a stream to the leader. It returns nil if no other node leads or the leader can't be reached.
func (r *relay) open(ctx context.Context) *upstream {
	reign, cancel := r.forwarder.duringReign(ctx)
	leader := r.forwarder.otherLeader()
	if leader == nil {
		cancel()
		return nil
	}
	rpc, err := r.forwarder.open(reign, leader.GetLeaderId(), leader.GetLeaderAddress(),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, kvv1.KV_Stream_FullMethodName)
	if err != nil {
		cancel()
		return nil
	}
	u := &upstream{leader: leader, rpc: rpc, done: make(chan struct{})}
	go func() {
		defer close(u.done)
		defer cancel()
		defer rpc.release()
		err := u.receive(ctx, r.responses)
		u.mu.Lock()
		defer u.mu.Unlock()
		u.ended = true
		if u.pending > 0 {
			r.broken <- &clientError{
				code: codes.Unavailable, applied: kvv1.Applied_APPLIED_UNKNOWN,
				text: fmt.Sprintf("writes without a response were forwarded to node %d and may have been applied: %s",
					leader.GetLeaderId(), dial.DescribeError(err)),
			}
		}
	}()
	return u
}

// send sends a message. It returns false if the stream had already ended, so that nothing was sent.
func (u *upstream) send(req *kvv1.StreamRequest) bool {
	u.mu.Lock()
	if u.ended {
		u.mu.Unlock()
		return false
	}
	u.pending++
	u.mu.Unlock()
	_ = u.rpc.SendMsg(req) // an error ends the stream, and receive learns the reason
	return true
}

// receive passes on the leader's responses until the stream ends, and returns the reason.
func (u *upstream) receive(ctx context.Context, responses chan<- relayed) error {
	for {
		resp := &kvv1.StreamResponse{}
		if err := u.rpc.RecvMsg(resp); err != nil {
			return err
		}
		for _, result := range resp.GetResults() {
			result.Leader = u.leader
		}
		r := relayed{response: resp, size: int64(proto.Size(resp)), backlog: u.rpc.backlog}
		r.backlog.add(r.size)
		select {
		case responses <- r:
		case <-ctx.Done():
			r.backlog.add(-r.size)
			return ctx.Err()
		}
		u.mu.Lock()
		u.pending--
		u.mu.Unlock()
	}
}
