package transport

import (
	"context"
	"errors"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// frameSender sends the frames of one lane and one epoch. Only done and lastAcked may be called
// concurrently with other methods.
type frameSender interface {
	// send returns when gRPC has accepted the frame (stream) or the peer has acknowledged it (unary).
	// It never waits for the acknowledgment of an unordered frame.
	send(f *frame) error
	// done returns a channel that is closed when the sender has failed.
	done() <-chan struct{}
	// err returns the cause of the failure once done is closed.
	err() error
	// lastAcked returns the highest sequence number that the peer has acknowledged.
	lastAcked() uint64
	// close stops the sender but leaves its gRPC connection open.
	close()
}

// newFrameSender returns the sender that Config.PeerTransport selects. It stops when ctx is
// canceled.
func newFrameSender(ctx context.Context, c *connection) (frameSender, error) {
	stream, err := newStreamSender(ctx, c)
	if err != nil {
		return nil, err
	}
	if c.cfg.PeerTransport == PeerTransportUnary {
		return newUnarySender(stream), nil
	}
	return stream, nil
}

// sendTimeSlots is the number of recent frames whose send time a streamSender remembers.
const sendTimeSlots = 256

// streamSender pipelines frames on one Channel RPC. A separate goroutine reads the peer's
// cumulative acknowledgments.
type streamSender struct {
	conn   *connection
	stream grpc.ClientStream
	ctx    context.Context
	cancel context.CancelFunc

	stopped chan struct{}
	failure error // valid once stopped is closed
	acked   atomic.Uint64

	// These fields measure round-trip times. sendTimes is a ring buffer, indexed by sequence number,
	// of the nanoseconds since start.
	lastSent  atomic.Uint64
	sendTimes [sendTimeSlots]atomic.Int64
	start     time.Time
}

func newStreamSender(ctx context.Context, c *connection) (*streamSender, error) {
	conn, err := c.clientConn()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	streamCtx := metadata.AppendToOutgoingContext(ctx, senderHeader, strconv.FormatUint(c.selfID, 10))
	stream, err := conn.NewStream(streamCtx, &transportv1.RaftTransport_ServiceDesc.Streams[0],
		transportv1.RaftTransport_Channel_FullMethodName, grpc.StaticMethod())
	if err != nil {
		cancel()
		return nil, err
	}

	s := &streamSender{
		conn:    c,
		stream:  stream,
		ctx:     ctx,
		cancel:  cancel,
		stopped: make(chan struct{}),
		start:   time.Now(),
	}
	c.wg.Go(s.readAcks)
	return s, nil
}

func (s *streamSender) send(f *frame) error {
	s.sendTimes[f.Sequence%sendTimeSlots].Store(int64(time.Since(s.start)))
	s.lastSent.Store(f.Sequence)

	err := s.stream.SendMsg(s.conn.codec.frameMessage(f))
	if errors.Is(err, io.EOF) {
		// The stream has failed, and gRPC reports the cause only to the receiving side.
		<-s.stopped
		return s.failure
	}
	return err
}

// readAcks processes acknowledgments until the stream fails.
func (s *streamSender) readAcks() {
	defer close(s.stopped)
	var ack transportv1.Control
	for {
		if err := s.stream.RecvMsg(&ack); err != nil {
			s.recordFailure(err)
			return
		}
		s.acked.Store(ack.GetEchoSequence())
		s.recordRoundTrip(ack.GetEchoSequence(), time.Duration(ack.GetHoldNanos()))
	}
}

func (s *streamSender) recordFailure(err error) {
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the peer closed the stream")
	}
	s.failure = err
	if status.Code(err) == codes.Unavailable {
		s.conn.reset()
	}
}

// recordRoundTrip records the round-trip time of a frame that has just been acknowledged. ackDelay
// is the time that the peer spent between receiving and acknowledging it.
func (s *streamSender) recordRoundTrip(sequence uint64, ackDelay time.Duration) {
	if lastSent := s.lastSent.Load(); sequence > lastSent || lastSent-sequence >= sendTimeSlots {
		return // a later frame has overwritten the send time
	}
	sentAt := time.Duration(s.sendTimes[sequence%sendTimeSlots].Load())
	if roundTrip := time.Since(s.start) - sentAt - ackDelay; roundTrip > 0 {
		s.conn.counters.RoundTrips.Record(int64(roundTrip))
	}
}

func (s *streamSender) done() <-chan struct{} { return s.stopped }

func (s *streamSender) err() error { return s.failure }

func (s *streamSender) lastAcked() uint64 { return s.acked.Load() }

func (s *streamSender) close() {
	s.cancel()
	<-s.stopped
}
