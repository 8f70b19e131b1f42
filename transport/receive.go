package transport

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"raftlab/internal/recorder"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// sendHandler serves the Send RPC. It replaces the generated handler, so that the node's codec
// chooses the type of the request.
//
//nolint:revive // gRPC dictates the order of the parameters
func sendHandler(
	srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
) (any, error) {
	s := srv.(service)
	in := new(incomingFrame)
	defer in.release()
	disableResponseCompression(ctx)
	if err := s.codec.receiveFrame(decode, in); err != nil {
		return nil, err
	}

	handle := func(ctx context.Context, _ any) (any, error) { return s.receiveUnary(ctx, &in.frame) }
	if interceptor == nil {
		return handle(ctx, in)
	}
	info := &grpc.UnaryServerInfo{Server: srv, FullMethod: transportv1.RaftTransport_Send_FullMethodName}
	return interceptor(ctx, in, info, handle)
}

// receiveUnary processes the frame of one Send call.
func (t *Transport) receiveUnary(ctx context.Context, f *frame) (*transportv1.FrameAck, error) {
	if !t.tryAddGoroutine() {
		return nil, errStopping
	}
	defer t.wg.Done()

	clusterID, err := t.checkEnvelope(ctx, f)
	if err != nil {
		return nil, err
	}
	if err := t.deliver(clusterID, f, time.Now()); err != nil {
		return nil, t.reject(f.From, err)
	}
	if r := t.recorder(); r.IsOn() {
		r.Sent(recorder.Message{ID: f.id().ResponseID(), Type: typeFrameAck})
	}
	return new(transportv1.FrameAck), nil
}

// Channel serves the stream of one lane.
func (s service) Channel(stream grpc.BidiStreamingServer[transportv1.Frame, transportv1.Control]) error {
	// The stream's context is not used, so that the RPC ends with the error that receiveStream saw
	// even if the stream has already been canceled.
	return s.serveStream(context.Background(), func() error { return s.receiveStream(stream) })
}

// Acknowledgments are cumulative. The receiver sends one when a frame reaches any of these
// thresholds, and before it ends a stream.
const (
	ackAfterFrames = 64
	ackAfterBytes  = 1 << 20
	ackInterval    = 100 * time.Millisecond
)

// acker sends the acknowledgments of one stream.
type acker struct {
	stream grpc.ServerStream
	ack    transportv1.Control // reused

	delivered uint64 // sequence number of the last frame that was delivered
	acked     uint64 // sequence number of the last frame that was acknowledged
	frames    int    // delivered since the last acknowledgment
	bytes     int    // delivered since the last acknowledgment
	lastAck   time.Time
}

// onDelivered records the delivery of a frame, and sends an acknowledgment if one is due.
func (a *acker) onDelivered(f *frame, receivedAt time.Time) error {
	a.delivered = f.Sequence
	a.frames++
	a.bytes += f.encodedSize()
	if a.frames < ackAfterFrames && a.bytes < ackAfterBytes && receivedAt.Sub(a.lastAck) < ackInterval {
		return nil
	}
	a.lastAck = receivedAt
	return a.send(time.Since(receivedAt))
}

// send acknowledges all delivered frames. The sender subtracts delay from the round-trip time.
func (a *acker) send(delay time.Duration) error {
	a.ack.EchoSequence = a.delivered
	a.ack.HoldNanos = uint64(delay)
	a.acked = a.delivered
	a.frames = 0
	a.bytes = 0
	return a.stream.SendMsg(&a.ack)
}

// receiveStream processes the frames of one stream until the stream ends.
func (t *Transport) receiveStream(stream grpc.ServerStream) error {
	defer t.watchStream(stream.Context())()
	disableResponseCompression(stream.Context())
	// Until a gRPC client receives the response header, it buffers everything it sends for a retry.
	if err := stream.SendHeader(nil); err != nil {
		return err
	}

	// The first frame binds the stream to one sender, epoch and cluster.
	var from, epoch, clusterID uint64
	acks := &acker{stream: stream}
	recv := stream.RecvMsg
	in := new(incomingFrame)
	defer in.release()
	defer func() { t.reassembler.endEpoch(from, epoch) }()

	for {
		err := t.codec.receiveFrame(recv, in)
		if err != nil {
			if acks.delivered != acks.acked {
				// If the stream still works, this tells the sender which frame was rejected.
				_ = acks.send(0)
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		receivedAt := time.Now()
		f := &in.frame

		if from == 0 {
			if clusterID, err = t.checkEnvelope(stream.Context(), f); err != nil {
				return err
			}
			from = f.From
			epoch = f.Epoch
		}
		if f.From != from || f.Epoch != epoch || f.To != t.selfID {
			return deniedf("frame from node %d, epoch %d, arrived on the stream of node %d, epoch %d",
				f.From, f.Epoch, from, epoch)
		}
		if t.handshakes.clusterID(from, epoch) == 0 {
			return deniedf("the handshake of node %d, epoch %d, is no longer valid", from, epoch)
		}

		if err := t.deliver(clusterID, f, receivedAt); err != nil {
			return t.reject(f.From, err)
		}
		if err := acks.onDelivered(f, receivedAt); err != nil {
			return err
		}
	}
}

// checkEnvelope verifies that a frame is addressed to this node, and that its sender is authentic
// and has completed a handshake. It returns the cluster that the handshake named.
func (t *Transport) checkEnvelope(ctx context.Context, f *frame) (clusterID uint64, err error) {
	if err := t.authenticate(ctx, f.From); err != nil {
		return 0, err
	}
	if f.To != t.selfID {
		return 0, deniedf("frame for node %d arrived at node %d", f.To, t.selfID)
	}
	clusterID = t.handshakes.clusterID(f.From, f.Epoch)
	if clusterID == 0 {
		return 0, deniedf("frame from node %d, epoch %d, arrived without a handshake", f.From, f.Epoch)
	}
	// This node may have joined another cluster since the handshake.
	if self := t.handler.Identity(); self.ClusterID != 0 && clusterID != self.ClusterID {
		return 0, errWrongCluster(self, clusterID)
	}
	return clusterID, nil
}

// deliver passes a frame's message to the handler, once the message is complete and has been
// validated. The caller must have checked the envelope. The message does not refer to pooled
// memory.
func (t *Transport) deliver(clusterID uint64, f *frame, now time.Time) error {
	if err := t.checkNotShutOut(clusterID, f.From); err != nil {
		return err
	}
	if r := t.recorder(); r.IsOn() && !f.isFiller() {
		r.Received(f.id())
	}
	m, err := decodeHeader(f)
	if err != nil {
		return invalidArgument(err)
	}
	if f.Fragment.Total > 0 {
		m, err = t.reassembler.addFragment(f, m, now)
		if m == nil {
			return err // nil if more fragments follow
		}
	} else if m != nil {
		m.Entries = f.Entries
	}

	if err := validateMessage(m, t.selfID, f.From); err != nil {
		return err
	}
	if t.isForeignRequest(m, f.From) {
		// An error would close the stream, which may be that of a leader.
		_ = t.reject(f.From, deniedf("%s involves a node that SetPeers has not named", m.GetType()))
		return nil
	}
	if err := t.handler.Step(t.ctx, clusterID, m); err != nil {
		return err
	}
	if p := (*t.peers.Load())[f.From]; p != nil {
		p.crashes.onMessage()
	}
	return nil
}

// disableResponseCompression stops gRPC from compressing acknowledgments, which are too short to
// benefit.
func disableResponseCompression(ctx context.Context) {
	_ = grpc.SetSendCompressor(ctx, encoding.Identity) // fails only outside an RPC, as in tests
}

// invalidArgument converts a decoding error to a status error.
func invalidArgument(err error) error { return status.Error(codes.InvalidArgument, err.Error()) }
