package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
)

// fakeNode is the Handler of a transport in these tests.
type fakeNode struct {
	mu       sync.Mutex
	identity Identity
	stepped  []*pb.Message
	steps    int
	keep     bool // stepped messages
	down     map[uint64]int
	reports  []bool
	limits   []uint64
	refused  []error

	snapshot   []byte // returned by OpenSnapshot
	openErr    error
	taken      *bytes.Buffer // received by AcceptSnapshot
	accepts    int
	onTaken    func(step string, n int) // called on accept, write and commit with the number of bytes received
	onRead     func(offset int)         // called before the sender reads at this offset
	committed  []byte                   // of the last commit
	commits    int
	commitTerm uint64
	aborts     int
	needless   bool // result of !Needed
}

func newFakeNode(id uint64) *fakeNode {
	return &fakeNode{
		identity: Identity{ClusterID: 77, NodeID: id, Incarnation: 1000 + id}, keep: true,
		down: map[uint64]int{},
	}
}

func (n *fakeNode) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *fakeNode) Identity() Identity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.identity
}

func (n *fakeNode) Step(cluster uint64, m *pb.Message) (err error) {
	n.change(func() {
		if n.identity.ClusterID != 0 && cluster != n.identity.ClusterID {
			err = errWrongCluster(n.identity, cluster)
			return
		}
		n.steps++
		if n.keep {
			n.stepped = append(n.stepped, m)
		}
	})
	return err
}

func (n *fakeNode) ReportUnreachable(id uint64) { n.change(func() { n.down[id]++ }) }
func (n *fakeNode) ReportSnapshot(_ uint64, ok bool) {
	n.change(func() { n.reports = append(n.reports, ok) })
}

func (n *fakeNode) SetMaxEntrySize(bytes uint64) {
	n.change(func() { n.limits = append(n.limits, bytes) })
}

func (n *fakeNode) ReportRejected(err error) { n.change(func() { n.refused = append(n.refused, err) }) }

func (n *fakeNode) OpenSnapshot(*pb.Message) (io.ReadCloser, error) {
	if n.openErr != nil {
		return nil, n.openErr
	}
	return io.NopCloser(&hookedReader{node: n, left: n.snapshot}), nil
}

func (n *fakeNode) AcceptSnapshot(uint64, *pb.Message) (SnapshotWriter, error) {
	n.change(func() { n.taken, n.accepts = new(bytes.Buffer), n.accepts+1 })
	n.at("accept")
	return &fakeWriter{node: n}, nil
}

// hookedReader reports the sender's offset.
type hookedReader struct {
	node *fakeNode
	left []byte
}

func (r *hookedReader) Read(p []byte) (int, error) {
	if r.node.onRead != nil {
		r.node.onRead(len(r.node.snapshot) - len(r.left))
	}
	if len(r.left) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

func (n *fakeNode) at(step string) {
	if n.onTaken != nil {
		n.onTaken(step, n.taken.Len())
	}
}

type fakeWriter struct{ node *fakeNode }

func (w *fakeWriter) Write(p []byte) (int, error) {
	w.node.change(func() { w.node.taken.Write(p) })
	w.node.at("write")
	return len(p), nil
}

func (w *fakeWriter) Needed() bool {
	w.node.mu.Lock()
	defer w.node.mu.Unlock()
	return !w.node.needless
}

func (w *fakeWriter) Commit(m *pb.Message) error {
	var err error
	w.node.change(func() {
		w.node.commits++
		w.node.commitTerm = m.GetTerm()
		w.node.committed = bytes.Clone(w.node.taken.Bytes())
		if bytes.HasPrefix(w.node.taken.Bytes(), []byte("bad")) {
			err = errors.New("verification failed")
		}
	})
	w.node.at("commit")
	return err
}

func (w *fakeWriter) Abort() { w.node.change(func() { w.node.aborts++ }) }

// await waits until cond holds for the node.
func (n *fakeNode) await(t testing.TB, what string, cond func() bool) {
	t.Helper()
	testutil.Eventually(t, what, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return cond()
	})
}

// wireStats counts messages that arrive at a gRPC server.
type wireStats struct {
	mu      sync.Mutex
	largest int
	frames  int
}

func (*wireStats) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*wireStats) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*wireStats) HandleConn(context.Context, stats.ConnStats)                       {}
func (w *wireStats) HandleRPC(_ context.Context, s stats.RPCStats) {
	if in, ok := s.(*stats.InPayload); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.largest = max(w.largest, in.Length)
		if _, frame := in.Payload.(*incomingFrame); frame {
			w.frames++
		}
	}
}

func (w *wireStats) get() (frames, largest int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.frames, w.largest
}

// withDefaults sets the fields that a test leaves at zero.
func (c Config) withDefaults() Config {
	c.PeerTransport = cmp.Or(c.PeerTransport, PeerTransportStream)
	c.Lanes = cmp.Or(c.Lanes, LanesSplit)
	c.Chunking = cmp.Or(c.Chunking, ChunkingFragment)
	c.Codec = cmp.Or(c.Codec, CodecZeroCopy)
	c.Compression = cmp.Or(c.Compression, CompressionNone)
	c.MaxMessageSize = cmp.Or(c.MaxMessageSize, 4<<20)
	c.ChunkSize = cmp.Or(c.ChunkSize, min(1<<20, c.MaxMessageSize))
	c.MaxQueueBytes = cmp.Or(c.MaxQueueBytes, 128<<20)
	c.SnapshotTimeout = cmp.Or(c.SnapshotTimeout, 10*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}

// testServer is a transport on a real port.
type testServer struct {
	*fakeNode
	transport *Transport
	grpc      *grpc.Server
	address   string
	again     func() *testServer // starts it again, in memory
	wire      *wireStats
	logs      *logs
}

// logs stores all log lines, including debug.
type logs struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logs) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logs) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Count(l.b.Bytes(), []byte(text))
}

func startServer(t testing.TB, id uint64, cfg Config) *testServer {
	t.Helper()
	return startServerAt(t, newFakeNode(id), cfg, "127.0.0.1:0")
}

func startServerAt(t testing.TB, node *fakeNode, cfg Config, address string) *testServer {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	require.NoError(t, err)
	return startServerOn(t, node, cfg, l)
}

func startServerOn(t testing.TB, node *fakeNode, cfg Config, l net.Listener) *testServer {
	t.Helper()
	s := &testServer{fakeNode: node, address: l.Addr().String(), wire: new(wireStats), logs: new(logs)}
	cfg = cfg.withDefaults()
	cfg.Logger = slog.New(slog.NewTextHandler(s.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	window := int32(cmp.Or(cfg.GRPCWindow, 1<<20))
	s.transport = New(cfg, node)
	creds := insecure.NewCredentials()
	if cfg.FastPath {
		creds = s.transport.FastPathCredentials(creds, 0, 0)
	}
	s.grpc = grpc.NewServer(grpc.Creds(creds), grpc.MaxRecvMsgSize(cfg.MaxMessageSize), grpc.StatsHandler(s.wire), experimental.BufferPool(bufferPool),
		grpc.ForceServerCodecV2(ServerCodec()),
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}))
	s.transport.Register(s.grpc)
	serving := make(chan struct{})
	go func() {
		defer close(serving)
		s.grpc.Serve(l) //nolint:errcheck // ends with Stop
	}()
	t.Cleanup(func() {
		s.stop()
		<-serving
	})
	return s
}

func (s *testServer) stop() {
	s.transport.Close()
	s.grpc.Stop()
}

func (s *testServer) peer() Peer {
	id := s.Identity()
	return Peer{ClusterID: 77, ID: id.NodeID, Incarnation: id.Incarnation, Address: s.address}
}

// connect makes two nodes peers of each other and waits for the connections.
func connect(t testing.TB, a, b *testServer) {
	t.Helper()
	for _, pair := range [][2]*testServer{{a, b}, {b, a}} {
		pair[0].transport.SetPeers([]Peer{pair[1].peer()})
	}
	for _, s := range []*testServer{a, b} {
		s.await(t, "connection", func() bool { return s.transport.PeerStats()[0].Connected })
	}
}

func (s *testServer) stat() PeerStats { return s.transport.PeerStats()[0] }

// dropped returns the number of messages to the peer that were dropped.
func (c *Counters) dropped() uint64 {
	return c.DroppedQueueFull.Load() + c.DroppedDisconnected.Load() + c.DroppedConnectionLost.Load() + c.DroppedTooLarge.Load()
}

// traffic has the counters of a peer that tests compare.
type traffic struct {
	messages, dropped, refusals, reports uint64

	problem string
}

// traffic returns the counters of a peer, once nothing is queued for it.
func (s *testServer) traffic(t testing.TB, id uint64) traffic {
	t.Helper()
	s.await(t, "an empty queue", func() bool { return s.statOf(id).QueueBytes == 0 })
	p := s.statOf(id)
	return traffic{p.MessagesSent.Load(), p.dropped(), p.RejectedTooLarge.Load(), uint64(s.down[id]), p.Problem}
}

// receives waits for all entries of some messages. They come in order and as they were sent, and perhaps twice.
func (n *fakeNode) receives(t testing.TB, sent ...*pb.Message) {
	t.Helper()
	var want, got []*pb.Entry
	for _, m := range sent {
		want = append(want, m.Entries...)
	}
	n.await(t, "all entries", func() bool {
		got = got[:0]
		for _, m := range n.stepped {
			for _, e := range m.Entries {
				if len(got) < len(want) && e.GetIndex() == want[len(got)].GetIndex() {
					got = append(got, e)
				}
			}
		}
		return len(got) == len(want)
	})
	for i := range want {
		require.True(t, proto.Equal(want[i], got[i]), "entry %d, of %d bytes, is another", i, len(want[i].Data))
	}
}

func pair(t testing.TB, cfg Config) (a, b *testServer) {
	t.Helper()
	a, b = startServer(t, 1, cfg), startServer(t, 2, cfg)
	connect(t, a, b)
	return a, b
}

// pairInMemory is pair without sockets, for synctest, which detects a missing report at
// once.
func pairInMemory(t *testing.T, cfg Config) (a, b *testServer) {
	t.Helper()
	var listeners sync.Map // by address
	dialing := make(chan struct{}, 1)
	cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		l, _ := listeners.Load(address)
		dialing <- struct{}{} // two at once can crash Go 1.26's race detector, by timers that fire at once
		defer func() { <-dialing }()
		return l.(*bufconn.Listener).DialContext(ctx)
	}
	var start func(node *fakeNode) *testServer
	start = func(node *fakeNode) *testServer {
		l := bufconn.Listen(1 << 16)
		s := startServerOn(t, node, cfg, l)
		s.address, s.again = fmt.Sprintf("node%d:1", node.identity.NodeID), func() *testServer { return start(node) }
		listeners.Store(s.address, l)
		return s
	}
	a, b = start(newFakeNode(1)), start(newFakeNode(2))
	connect(t, a, b)
	return a, b
}

// heartbeat returns one that asks for a read, which is sent only once.
func heartbeat(from, to uint64) *pb.Message {
	return &pb.Message{
		Type: pb.MsgHeartbeat.Enum(), To: new(to), From: new(from), Term: new(uint64(3)), Commit: new(uint64(1)),
		Context: make([]byte, 8),
	}
}
