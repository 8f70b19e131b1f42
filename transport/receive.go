package transport

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport/auth"
)

func (t service) Hello(ctx context.Context, r *transportv1.HelloRequest) (*transportv1.HelloResponse, error) {
	if err := t.checkCaller(ctx, r.GetFrom()); err != nil {
		return nil, err
	}
	self := t.handler.Identity()
	known := t.member(r.GetFrom())
	fatal, err := checkHello(self, known, r)
	if fatal {
		t.handler.ReportRejected(err)
	}
	if err != nil {
		return nil, t.refuse(r.GetFrom(), err)
	}
	from := Peer{
		ClusterID: r.GetClusterId(), ID: r.GetFrom(), Incarnation: r.GetFromIncarnation(),
		Address: r.GetFromAddress(),
	}
	if t.handshakes.add(from, r.GetEpoch()) {
		t.reassembler.forget(r.GetFrom())
	}
	if known.ID == 0 {
		t.learn(from)
	} else if p := (*t.peers.Load())[from.ID]; p != nil {
		t.updateLimit(p.counters, r.GetReceiveLimitBytes())
	}
	if t.cfg.FastPath {
		t.order.track(laneID{from.ID, r.GetEpoch()})
		_ = grpc.SetHeader(ctx, metadata.Pairs(directHeader, "")) // without it the peer uses grpc-go
	}
	return &transportv1.HelloResponse{
		Protocol: ProtocolVersion, ClusterId: self.ClusterID, Node: self.NodeID, Incarnation: self.Incarnation,
		ReceiveLimitBytes: uint64(t.cfg.MaxMessageSize),
	}, nil
}

// checkCaller returns an error if a node claims an id that differs from its certificate's.
func (t *Transport) checkCaller(ctx context.Context, from uint64) error {
	if t.cfg.Certificate == nil {
		return nil
	}
	if caller := auth.IdentityFromContext(ctx); !caller.CanActAs(from) {
		return t.refuse(from, deniedf("%s speaks for node %d", caller, from))
	}
	return nil
}

// sendHandler replaces the generated handler, to decode a frame without the generated
// message.
//
//nolint:revive // gRPC requires this order
func sendHandler(
	srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
) (any, error) {
	in := new(incomingFrame)
	defer in.release()
	disableCompression(ctx)
	if err := decode(in); err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, _ any) (any, error) { return srv.(service).receiveOne(ctx, in) }
	if interceptor == nil {
		return handle(ctx, in)
	}
	return interceptor(ctx, in, &grpc.UnaryServerInfo{
		Server:     srv,
		FullMethod: transportv1.RaftTransport_Send_FullMethodName,
	}, handle)
}

func (t *Transport) receiveOne(ctx context.Context, in *incomingFrame) (*transportv1.FrameAck, error) {
	if !t.enter() {
		return nil, errStopping
	}
	defer t.running.Done()
	var f Frame
	if err := decodeFrame(in.src, in.rest, &f); err != nil {
		return nil, malformed(err)
	}
	cluster, err := t.checkFrame(ctx, &f)
	if err != nil {
		return nil, err
	}
	if err := t.accept(cluster, &f, time.Now()); err != nil {
		return nil, t.refuse(f.From, err)
	}
	t.order.markDelivered(&f)
	return new(transportv1.FrameAck), nil
}

// disableCompression turns off compression for acknowledgements, which are too short to benefit.
func disableCompression(ctx context.Context) {
	grpc.SetSendCompressor(ctx, encoding.Identity) //nolint:errcheck,gosec // fails only outside an RPC, as in tests
}

var errStopping = status.Error(codes.Unavailable, "node is stopping")

// refuse logs the reason for refusing a caller and returns it.
func (t *Transport) refuse(from uint64, err error) error {
	t.provoked.Do(func() { t.log.Warn("refused a caller", "from", from, "error", status.Convert(err).Message()) })
	return err
}

// serve runs handle on its own goroutine and returns when ctx or the transport ends. The
// end of the RPC then unblocks a pending receive in handle.
func (t *Transport) serve(ctx context.Context, handle func() error) error {
	if !t.enter() {
		return errStopping
	}
	ended := make(chan error, 1)
	go func() {
		defer t.running.Done()
		ended <- handle()
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.ctx.Done():
		return errStopping
	}
}

func (t service) Channel(rpc grpc.BidiStreamingServer[transportv1.Frame, transportv1.Control]) error {
	// The caller gets the reason for the end even if it has left.
	return t.serve(context.Background(), func() error { return t.receive(rpc) })
}

// A Control is sent after this many frames or bytes, after this time, and before the stream
// ends.
const (
	ackAfterFrames = 64
	controlBytes   = 1 << 20
	controlEvery   = 100 * time.Millisecond
)

// receive handles the frames of one stream until it ends.
func (t *Transport) receive(rpc grpc.ServerStream) error {
	disableCompression(rpc.Context())
	// The caller's gRPC keeps sent messages in memory until it receives a header.
	if err := rpc.SendHeader(nil); err != nil {
		return err
	}
	in := new(incomingFrame)
	defer in.release()
	var (
		f               Frame
		from, epoch     uint64
		cluster         uint64
		frames, bytes   int
		answered        time.Time
		last, lastAcked uint64
		control         transportv1.Control
	)
	defer func() { t.reassembler.endEpoch(from, epoch) }()
	answer := func(held time.Duration) error {
		control.EchoSequence, control.HoldNanos = last, uint64(held)
		frames, bytes, lastAcked = 0, 0, last
		return rpc.SendMsg(&control)
	}
	for {
		in.release()
		err := rpc.RecvMsg(in)
		if err != nil {
			if last != lastAcked {
				answer(0) //nolint:errcheck,gosec // reports the refused frame, if the stream still works
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		now := time.Now()
		if err := decodeFrame(in.src, in.rest, &f); err != nil {
			return malformed(err)
		}
		if from == 0 {
			if cluster, err = t.checkFrame(rpc.Context(), &f); err != nil {
				return err
			}
			from, epoch = f.From, f.Epoch
		}
		if f.From != from || f.Epoch != epoch || f.To != t.self {
			return deniedf("frame from node %d, epoch %d, on a stream of node %d, epoch %d", f.From, f.Epoch, from, epoch)
		}
		if t.cfg.FastPath && f.Sequence > last+1 { // the frames in between took the fast path
			if err := t.order.waitForPredecessor(rpc.Context(), &f); err != nil {
				return err
			}
		}
		if err := t.accept(cluster, &f, now); err != nil {
			return t.refuse(f.From, err)
		}
		last = f.Sequence
		frames++
		bytes += f.size
		if frames >= ackAfterFrames || bytes >= controlBytes || now.Sub(answered) >= controlEvery {
			answered = now
			if err := answer(time.Since(now)); err != nil {
				return err
			}
		}
	}
}

// checkFrame wants a frame for this node, from a node that said Hello. It returns the cluster of the
// connection.
func (t *Transport) checkFrame(ctx context.Context, f *Frame) (cluster uint64, err error) {
	if err := t.checkCaller(ctx, f.From); err != nil {
		return 0, err
	}
	if f.To != t.self {
		return 0, deniedf("frame for node %d at node %d", f.To, t.self)
	}
	if cluster = t.handshakes.clusterID(f.From, f.Epoch); cluster == 0 {
		return 0, deniedf("frame from node %d, epoch %d, before its Hello", f.From, f.Epoch)
	}
	if self := t.handler.Identity(); self.ClusterID != 0 && cluster != self.ClusterID { // joined since
		return 0, errWrongCluster(self, cluster)
	}
	return cluster, nil
}

// accept handles a frame after its sender was checked. It passes on nothing that refers to
// pooled memory.
func (t *Transport) accept(cluster uint64, f *Frame, now time.Time) error {
	m, err := decodeHeader(f)
	if err != nil {
		return malformed(err)
	}
	if f.Fragment.Total > 0 {
		if m, err = t.reassembler.addFragment(f, m, now); m == nil {
			return err
		}
	} else if m != nil {
		m.Entries = f.Entries
	}
	if err := validateMessage(m, t.self, f.From); err != nil {
		return err
	}
	return t.handler.Step(cluster, m)
}

// malformed returns the error for bytes that are not a frame.
func malformed(err error) error { return status.Error(codes.InvalidArgument, err.Error()) }
