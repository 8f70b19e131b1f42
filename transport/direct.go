package transport

import (
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// directHeader is in the answer to Hello of a node that takes small frames in order, each in a call of its own. In such
// a call it allows a late answer.
const directHeader = "raftlab-direct"

// fastPathSender carries the small frames of a lane, each in a call of Send, over a connection without grpc-go. The goroutine
// that has a frame writes it to the socket, and the peer's goroutine that reads the connection passes it to raft.
type fastPathSender struct {
	*streamSender

	h2Conn  *h2.Conn
	encoded []byte
}

// openDirect connects to the node that s has reached. The connection ends with s, and s with it.
func openDirect(s *streamSender) (*fastPathSender, error) {
	ctx, cancel := context.WithTimeout(s.ctx, helloTimeout)
	defer cancel()
	raw, err := s.conn.dial(ctx, s.conn.address)
	if err != nil {
		return nil, err
	}
	conn, _, err := s.conn.credentials().ClientHandshake(ctx, s.conn.address, raw)
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	d := &fastPathSender{streamSender: s, h2Conn: h2.NewConn(conn, s.conn.address, hpack.HeaderField{Name: directHeader})}
	context.AfterFunc(s.ctx, func() { _ = d.h2Conn.Close() })
	s.conn.running.Go(func() {
		<-d.h2Conn.Done()
		s.cancel(status.Error(codes.Unavailable, "the peer closed the connection"))
	})
	// Until then the first messages would take the stream, and later ones would follow them there.
	if err := d.h2Conn.AwaitSettings(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

// send implements carrier.
func (d *fastPathSender) send(f *Frame) error {
	sent, sequence := time.Now(), f.Sequence
	d.newest.Store(sequence)
	if err := d.encode(f); err != nil {
		return err
	}
	d.h2Conn.Send(transportv1.RaftTransport_Send_FullMethodName, d.encoded, func(err error) {
		if err != nil {
			d.cancel(err)
			return
		}
		d.acknowledge(sequence)
		if sequence == d.newest.Load() { // the answers to others were held
			d.conn.counters.RoundTrips.Record(int64(time.Since(sent)))
		}
	})
	return nil
}

// encode encodes a frame into d.encoded with the configured codec.
func (d *fastPathSender) encode(f *Frame) (err error) {
	if d.conn.cfg.Codec == CodecProto {
		d.encoded, err = proto.Marshal(toProtoFrame(f))
		return err
	}
	d.encoded = appendFrame(d.encoded[:0], f)
	return nil
}

// carrierOf returns the carrier for a message. Small messages take the fast path, but they follow earlier messages
// over the stream until the peer has acknowledged those. The receiver keeps the order in the other direction; see
// laneOrder.
func (l *lane) carrierOf(q queuedMessage) frameSender {
	s, _ := l.sender.(*streamSender)
	if s == nil || s.fastPath == nil || l.keepsWarm(q.message) {
		return l.sender
	}
	wouldOvertake := s.known.Load() < s.fence
	if wouldOvertake || !l.fitsFastPath(q.size, s.fastPath.h2Conn.Available()) {
		return l.sender
	}
	return s.fastPath
}

// fitsFastPath reports whether a message of size bytes is small, and can be sent within a flow-control window of room
// bytes without blocking.
func (l *lane) fitsFastPath(size, room int) bool {
	largestFrame := min(size, l.frameLimit())
	if size > h2.MaxRequestSize || largestFrame > l.limit { // chunking=reactive learns the limit from grpc-go's rejection
		return false
	}
	if size > largestFrame {
		size *= 2 // even at the smallest limit, the headers of the frames add less than that
	}
	return size <= room
}

// keepsWarm reports whether m is the copy of a heartbeat that keeps the congestion window of the log lane's stream
// open. The original travels on the control lane, so the copy has no place in the order.
func (l *lane) keepsWarm(m *pb.Message) bool {
	return l.name == "log" && m.GetType() == pb.MsgHeartbeat
}

// FastPathCredentials returns credentials for the server of the peer port. It then takes the small frames of peers with
// Config.FastPath without grpc-go. headerBytes and streams repeat the server's grpc.MaxHeaderListSize and
// grpc.MaxConcurrentStreams, or are 0 if it has no such option. The limit on messages is Config.MaxMessageSize.
func (t *Transport) FastPathCredentials(
	inner credentials.TransportCredentials, headerBytes, streams int,
) credentials.TransportCredentials {
	limits := h2.Limits{MaxRecvMsgSize: t.cfg.MaxMessageSize, MaxHeaderListSize: headerBytes, MaxConcurrentStreams: streams}
	return h2.Credentials(inner, &t.arrivals, limits)
}

// arrivals takes frames. It holds the answers back, to send many together.
type arrivals struct {
	h2.Handlers
	*Transport

	mu       sync.Mutex
	held     []*h2.Call
	answered time.Time
}

// Ordered implements h2.Ordered.
func (*arrivals) Ordered() {}

// Begin implements h2.Service.
func (a *arrivals) Begin(calls []*h2.Call) {
	late := false
	for _, c := range calls {
		ctx := grpcpeer.NewContext(a.ctx, &grpcpeer.Peer{AuthInfo: c.Client})
		_, err := a.receiveOne(ctx, &incomingFrame{src: c.Request})
		c.State, late = err, late || err != nil || len(c.Metadata) == 0 // others wait for it
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.held = append(a.held, calls...)
	if late || len(a.held) >= ackAfterFrames || time.Since(a.answered) >= controlEvery {
		a.answer()
	}
}

// answer answers all calls.
func (a *arrivals) answer() {
	for _, c := range a.held {
		c.Finish()
	}
	a.held, a.answered = slices.Delete(a.held, 0, len(a.held)), time.Now()
}

// Respond implements h2.Service.
func (a *arrivals) Respond(c *h2.Call, head []byte) (message, tail []byte, err error) {
	err, _ = c.State.(error)
	return head, nil, err
}
