package transport

import (
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/instrument"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// maxUnorderedCalls bounds the RPCs of one lane for which it does not wait.
const maxUnorderedCalls = 64

// isUnordered reports whether later messages may overtake m at no cost. Raft keeps the highest
// commit index, acknowledged index and ReadIndex round that it has seen, in whatever order they come.
//
// These are also the messages that do not occupy a real system's replication RPC: it returns
// responses in that RPC's own response, and sends heartbeats beside it.
func isUnordered(m *pb.Message) bool {
	t := m.GetType()
	isEmptyAppend := t == pb.MsgApp && len(m.Entries) == 0
	return isEmptyAppend || t == pb.MsgAppResp || t == pb.MsgHeartbeat || t == pb.MsgHeartbeatResp
}

// unarySender sends each frame in its own RPC. gRPC does not order concurrent RPCs, so it waits for
// the response before it sends the next frame, unless the frame is unordered. Such a frame may
// therefore be overtaken, but never overtakes entries.
//
// No RPC is open between two frames, so it also keeps an idle stream, whose end tells either node
// that the other is gone. Otherwise an idle lane would not notice that its peer has restarted: gRPC
// would silently reconnect for the next frame, and the peer would reject that frame for lack of a
// handshake.
type unarySender struct {
	*streamSender

	slots       chan struct{} // has one element for each unordered call in progress
	calls       sync.WaitGroup
	callFailure atomic.Pointer[error] // of the first call that failed without being canceled
}

func newUnarySender(idle *streamSender) *unarySender {
	return &unarySender{streamSender: idle, slots: make(chan struct{}, maxUnorderedCalls)}
}

func (u *unarySender) send(f *frame) error {
	conn, err := u.conn.clientConn()
	if err != nil {
		return err
	}
	if f.unordered {
		own := *f // the lane reuses f
		err = u.startCall(func() error { return u.call(conn, &own) })
	} else {
		err = u.call(conn, f)
	}
	if err != nil {
		return u.cause(err)
	}
	u.acked.Store(f.Sequence) // an unordered frame is not worth a retransmission
	return nil
}

// startCall makes a call in the background. If that fails, so does the sender.
func (u *unarySender) startCall(call func() error) error {
	select {
	case <-u.stopped: // a lane with a backlog does not watch done
		return u.failure
	default:
	}
	u.slots <- struct{}{} // calls end when the connection fails or the sender is canceled
	u.calls.Go(func() {
		defer func() { <-u.slots }()
		if call() != nil {
			u.cancel()
		}
	})
	return nil
}

// call sends f and waits for the response.
func (u *unarySender) call(conn *grpc.ClientConn, f *frame) error {
	req := u.conn.codec.frameMessage(f)
	start := instrument.Of(u.conn).UnaryRPCs.Begin()
	err := u.invoke(conn, transportv1.RaftTransport_Send_FullMethodName, req, new(transportv1.FrameAck))
	instrument.Of(u.conn).UnaryRPCs.End(start, err)
	if r := u.conn.recorder(); r.IsOn() && err == nil {
		r.Received(f.id().ResponseID())
	}
	return err
}

// invoke makes one RPC, and records its round-trip time or its failure.
//
// Like a stream, the RPC has no deadline, and fails when its connection does. With any deadline, an
// append that needs longer on a slow link would be retried forever.
func (u *unarySender) invoke(conn *grpc.ClientConn, method string, req, resp any) error {
	start := time.Now()
	err := conn.Invoke(u.ctx, method, req, resp, grpc.StaticMethod())
	if err != nil {
		if status.Code(err) != codes.Canceled {
			u.callFailure.CompareAndSwap(nil, new(err))
		}
		if status.Code(err) == codes.Unavailable {
			u.conn.reset()
		}
		return err
	}
	u.conn.counters.RoundTrips.Record(int64(time.Since(start)))
	return nil
}

// cause returns why an RPC was canceled, which happens to all of them when one fails. It returns any
// other error unchanged.
func (u *unarySender) cause(err error) error {
	if status.Code(err) != codes.Canceled {
		return err
	}
	u.streamSender.close()
	if first := u.callFailure.Load(); first != nil {
		return *first
	}
	return u.failure
}

func (u *unarySender) err() error { return u.cause(u.failure) }

func (u *unarySender) close() {
	u.streamSender.close()
	u.calls.Wait()
}
