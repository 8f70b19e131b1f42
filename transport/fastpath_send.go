package transport

import (
	"context"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// fastPathHeader is a metadata key with two uses. In the response to Hello, it announces that the
// node serves the fast path, and thus processes Send calls in order. In a Send call, it allows the
// receiver to delay the response. Its value is part of the wire protocol.
const fastPathHeader = "raftlab-direct"

// fastPathSender sends small frames as pipelined Send calls, on a second connection that bypasses
// grpc-go. The goroutine that has a frame writes it to the socket itself. The sender shares its
// lifetime and its acknowledgments with the lane's stream.
type fastPathSender struct {
	*streamSender

	h2Conn *h2.Conn
	buf    []byte // the encoded frame; reused
}

// newFastPathSender opens a second connection to the address that s is connected to. If either the
// connection or s fails, so does the other.
func newFastPathSender(s *streamSender) (*fastPathSender, error) {
	ctx, cancel := context.WithTimeout(s.ctx, handshakeTimeout)
	defer cancel()

	address := s.conn.address
	rawConn, err := s.conn.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn, _, err := s.conn.credentials().ClientHandshake(ctx, address, rawConn)
	if err != nil {
		_ = rawConn.Close()
		return nil, err
	}

	h2Conn := h2.NewConn(conn, address, hpack.HeaderField{Name: fastPathHeader})
	context.AfterFunc(s.ctx, func() { _ = h2Conn.Close() })
	s.conn.wg.Go(func() {
		<-h2Conn.Done()
		s.cancel(status.Error(codes.Unavailable, "the peer closed the connection"))
	})

	// The connection has no flow-control window until the peer's SETTINGS frame arrives. The first
	// messages would fall back to the stream, and later ones would have to follow them there.
	if err := h2Conn.AwaitSettings(ctx); err != nil {
		return nil, err
	}
	return &fastPathSender{streamSender: s, h2Conn: h2Conn}, nil
}

// send implements frameSender. It never blocks.
func (s *fastPathSender) send(f *frame) error {
	sentAt := time.Now()
	sequence := f.Sequence
	s.lastSent.Store(sequence)
	if err := s.encode(f); err != nil {
		return err
	}

	s.h2Conn.Send(transportv1.RaftTransport_Send_FullMethodName, s.buf, func(err error) {
		if err != nil {
			s.cancel(err)
			return
		}
		s.markAcked(sequence)
		// The peer batches its responses, so only the latest frame gives a true round-trip time.
		if sequence == s.lastSent.Load() {
			s.conn.counters.RoundTrips.Record(int64(time.Since(sentAt)))
		}
	})
	return nil
}

// encode encodes f into s.buf with the configured codec.
func (s *fastPathSender) encode(f *frame) (err error) {
	if s.conn.cfg.Codec == CodecProto {
		s.buf, err = proto.Marshal(toProtoFrame(f))
		return err
	}
	s.buf = appendFrame(s.buf[:0], f)
	return nil
}

// senderFor chooses between the fast path and the lane's regular sender. Small messages take the
// fast path, unless they could overtake an unacknowledged message on the stream. The receiver
// prevents overtaking in the opposite direction; see laneOrder.
func (l *lane) senderFor(queued queuedMessage) frameSender {
	stream, _ := l.sender.(*streamSender)
	if stream == nil || stream.fastPath == nil || l.isKeepWarmHeartbeat(queued.message) {
		return l.sender
	}
	couldOvertake := stream.acked.Load() < stream.barrier
	if couldOvertake || !l.fitsFastPath(queued.size, stream.fastPath.h2Conn.Available()) {
		return l.sender
	}
	return stream.fastPath
}

// fitsFastPath reports whether a message of size bytes is small enough for the fast path, and can
// be sent without blocking when window bytes of flow-control window are available.
func (l *lane) fitsFastPath(size, window int) bool {
	largestFrame := min(size, l.maxFrameSize())
	// Only chunking=reactive builds frames above the announced limit. They must go through grpc-go,
	// from whose rejection the lane learns the limit.
	if size > h2.MaxRequestSize || largestFrame > l.announcedLimit {
		return false
	}
	if size > largestFrame {
		size *= 2 // even at the smallest limit, splitting less than doubles the size
	}
	return size <= window
}

// isKeepWarmHeartbeat reports whether m is the copy of a heartbeat that keeps the TCP congestion
// window of the log lane's stream open. The original travels on the control lane, so the copy is
// exempt from ordering.
func (l *lane) isKeepWarmHeartbeat(m *pb.Message) bool {
	return l.name == logLane && m.GetType() == pb.MsgHeartbeat
}
