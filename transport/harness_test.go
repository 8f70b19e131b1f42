package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/host"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// fakeNode is a Handler that records what the transport reports to it.
type fakeNode struct {
	stepDelay atomic.Int64 // nanoseconds that Step takes
	links     *host.Links  // nil unless the node is from newLinkedNode

	mu       sync.Mutex
	identity Identity

	recordMessages  bool // whether Step appends to stepped
	stepped         []*pb.Message
	steps           int
	unreachable     map[uint64]int // calls of ReportUnreachable, by peer
	suspicions      int            // calls of SuspectCrash
	snapshotReports []bool
	maxEntrySizes   []uint64
	rejections      []error

	// The sending side of snapshots.
	snapshot []byte // returned by OpenSnapshot
	openErr  error
	onRead   func(offset int) // called before the sender reads at this offset

	// The receiving side of snapshots.
	received   *bytes.Buffer            // the data since the last AcceptSnapshot
	onReceive  func(step string, n int) // called on "accept", "write" and "commit" with the bytes so far
	caughtUp   bool                     // makes Needed return false
	committed  []byte                   // the data of the last commit
	commitTerm uint64
	accepts    int
	commits    int
	aborts     int
}

func newFakeNode(id uint64) *fakeNode {
	return &fakeNode{
		identity:       Identity{ClusterID: 77, NodeID: id, Incarnation: 1000 + id},
		recordMessages: true,
		unreachable:    map[uint64]int{},
	}
}

// newLinkedNode returns a node whose server dials over emulated links.
func newLinkedNode(id uint64, faults host.Faults) *fakeNode {
	n := newFakeNode(id)
	n.links = host.NewLinks(0, faults)
	return n
}

func (n *fakeNode) withLock(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *fakeNode) Identity() Identity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.identity
}

func (n *fakeNode) Step(_ context.Context, cluster uint64, m *pb.Message) (err error) {
	time.Sleep(time.Duration(n.stepDelay.Load()))
	n.withLock(func() {
		if n.identity.ClusterID != 0 && cluster != n.identity.ClusterID {
			err = errWrongCluster(n.identity, cluster)
			return
		}
		n.steps++
		if n.recordMessages {
			n.stepped = append(n.stepped, m)
		}
	})
	return err
}

func (n *fakeNode) ReportUnreachable(id uint64) { n.withLock(func() { n.unreachable[id]++ }) }

func (n *fakeNode) ReportAppendsLost(uint64, string) {}

func (n *fakeNode) SuspectCrash(uint64) { n.withLock(func() { n.suspicions++ }) }

func (n *fakeNode) ReportSnapshot(_ uint64, ok bool) {
	n.withLock(func() { n.snapshotReports = append(n.snapshotReports, ok) })
}

func (n *fakeNode) SetMaxEntrySize(bytes uint64) {
	n.withLock(func() { n.maxEntrySizes = append(n.maxEntrySizes, bytes) })
}

func (n *fakeNode) ReportRejected(err error) {
	n.withLock(func() { n.rejections = append(n.rejections, err) })
}

func (n *fakeNode) OpenSnapshot(*pb.Message, bool) (io.WriterTo, error) {
	if n.openErr != nil {
		return nil, n.openErr
	}
	return hookedSnapshot{node: n, data: n.snapshot}, nil
}

func (n *fakeNode) AcceptSnapshot(uint64, *pb.Message) (SnapshotWriter, error) {
	n.withLock(func() {
		n.received = new(bytes.Buffer)
		n.accepts++
	})
	n.notify("accept")
	return &fakeWriter{node: n}, nil
}

// hookedSnapshot writes a fakeNode's snapshot and calls its onRead hook.
type hookedSnapshot struct {
	node *fakeNode
	data []byte
}

// WriteTo reuses its buffer, as io.Writer allows, and its writes do not line up with chunks.
func (s hookedSnapshot) WriteTo(w io.Writer) (int64, error) {
	buf := make([]byte, 3001)
	offset := 0
	for offset < len(s.data) {
		if s.node.onRead != nil {
			s.node.onRead(offset)
		}
		n, err := w.Write(buf[:copy(buf, s.data[offset:])])
		offset += n
		if err != nil {
			return int64(offset), fmt.Errorf("fake snapshot: %w", err)
		}
	}
	return int64(offset), nil
}

func (n *fakeNode) notify(step string) {
	if n.onReceive != nil {
		n.onReceive(step, n.received.Len())
	}
}

type fakeWriter struct{ node *fakeNode }

func (w *fakeWriter) Write(p []byte) (int, error) {
	w.node.withLock(func() { w.node.received.Write(p) })
	w.node.notify("write")
	return len(p), nil
}

func (w *fakeWriter) Needed() bool {
	w.node.mu.Lock()
	defer w.node.mu.Unlock()
	return !w.node.caughtUp
}

func (w *fakeWriter) Commit(m *pb.Message) error {
	var err error
	w.node.withLock(func() {
		w.node.commits++
		w.node.commitTerm = m.GetTerm()
		w.node.committed = bytes.Clone(w.node.received.Bytes())
		if bytes.HasPrefix(w.node.received.Bytes(), []byte("bad")) {
			err = errors.New("verification failed")
		}
	})
	w.node.notify("commit")
	return err
}

func (w *fakeWriter) Abort() { w.node.withLock(func() { w.node.aborts++ }) }

// waitFor waits until cond, which runs under the node's lock, returns true.
func (n *fakeNode) waitFor(t testing.TB, what string, cond func() bool) {
	t.Helper()
	testutil.Eventually(t, what, func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return cond()
	})
}

// wireStats counts the frames that a server receives through grpc-go, and records the size of the
// largest message.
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
		switch in.Payload.(type) {
		case *incomingFrame, *transportv1.Frame:
			w.frames++
		}
	}
}

func (w *wireStats) get() (frames, largest int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.frames, w.largest
}

// testServer is a transport with its own gRPC server.
type testServer struct {
	*fakeNode
	transport *Transport
	grpc      *grpc.Server
	address   string
	restart   func() *testServer // only for servers from startPairInMemory
	network   *simnet.Network    // likewise
	wire      *wireStats
	logs      *testutil.LogBuffer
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
	s := &testServer{fakeNode: node, address: l.Addr().String(), wire: new(wireStats), logs: new(testutil.LogBuffer)}
	cfg.Logger = slog.New(slog.NewTextHandler(s.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	cfg.Dial = node.links.PeerPortDialer(dial.OrTCP(cfg.Dial))
	s.transport = New(cfg, node)
	options := append(s.transport.ServerOptions(), grpc.StatsHandler(s.wire))
	if cfg.GRPCWindow == 0 { // with the default, few tests would ever fill the window
		options = append(options, grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20))
	}
	s.grpc = grpc.NewServer(options...)
	s.transport.Register(s.grpc)
	serving := make(chan struct{})
	go func() {
		defer close(serving)
		s.grpc.Serve(l) //nolint:errcheck // returns when the server stops
	}()
	t.Cleanup(func() {
		s.stop()
		<-serving
	})
	return s
}

func (s *testServer) stop() {
	s.links.Close()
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
		s.waitFor(t, "connection", func() bool { return s.transport.PeerStats()[0].Connected })
	}
}

func (s *testServer) peerStats() PeerStats { return s.transport.PeerStats()[0] }

// dropped returns the number of messages to the peer that were dropped.
func (c *Counters) dropped() uint64 {
	return c.DroppedQueueFull.Load() + c.DroppedDisconnected.Load() +
		c.DroppedConnectionLost.Load() + c.DroppedTooLarge.Load()
}

// traffic holds the counters of a peer that tests compare.
type traffic struct {
	messages, dropped, rejected, unreachable uint64

	problem string
}

// drainedTraffic waits until the queues for a peer are empty, and returns its counters.
func (s *testServer) drainedTraffic(t testing.TB, id uint64) traffic {
	t.Helper()
	s.waitFor(t, "an empty queue", func() bool { return s.peerStatsFor(id).QueueBytes == 0 })
	p := s.peerStatsFor(id)
	var unreachable int
	s.withLock(func() { unreachable = s.unreachable[id] }) // another peer may be reported meanwhile
	return traffic{
		messages:    p.MessagesSent.Load(),
		dropped:     p.dropped(),
		rejected:    p.RejectedTooLarge.Load(),
		unreachable: uint64(unreachable),
		problem:     p.Problem,
	}
}

// waitForEntries waits until all entries of the messages have arrived, intact and in order. It
// tolerates duplicates.
func (n *fakeNode) waitForEntries(t testing.TB, sent ...*pb.Message) {
	t.Helper()
	var want, got []*pb.Entry
	for _, m := range sent {
		want = append(want, m.Entries...)
	}
	n.waitFor(t, "all entries", func() bool {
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
		require.True(t, proto.Equal(want[i], got[i]), "entry %d (%d bytes) differs", i, len(want[i].Data))
	}
}

// startPair starts nodes 1 and 2 and connects them.
func startPair(t testing.TB, cfg Config) (a, b *testServer) {
	t.Helper()
	a = startServer(t, 1, cfg)
	b = startServer(t, 2, cfg)
	connect(t, a, b)
	return a, b
}

// startLinkedPair is like startPair, with the same faults on the links in both directions.
func startLinkedPair(t testing.TB, cfg Config, faults host.Faults) (a, b *testServer) {
	t.Helper()
	a = startServerAt(t, newLinkedNode(1, faults), cfg, "127.0.0.1:0")
	b = startServerAt(t, newLinkedNode(2, faults), cfg, "127.0.0.1:0")
	connect(t, a, b)
	return a, b
}

// startPairInMemory is like startPair but uses no sockets, so it works under synctest, which
// detects a missing report without waiting for a timeout.
func startPairInMemory(t *testing.T, cfg Config) (a, b *testServer) {
	t.Helper()
	return startMixedPairInMemory(t, cfg, cfg)
}

// startMixedPairInMemory is like startPairInMemory, with a configuration for each node.
func startMixedPairInMemory(t *testing.T, cfgA, cfgB Config) (a, b *testServer) {
	t.Helper()
	return startNodesInMemory(t, newFakeNode(1), newFakeNode(2), cfgA, cfgB)
}

// startLinkedPairInMemory is like startMixedPairInMemory, with the same faults on the links in both directions.
func startLinkedPairInMemory(t *testing.T, cfgA, cfgB Config, faults host.Faults) (a, b *testServer) {
	t.Helper()
	return startNodesInMemory(t, newLinkedNode(1, faults), newLinkedNode(2, faults), cfgA, cfgB)
}

func startNodesInMemory(t *testing.T, nodeA, nodeB *fakeNode, cfgA, cfgB Config) (a, b *testServer) {
	t.Helper()
	network := simnet.New(1)
	var start func(node *fakeNode, cfg Config) *testServer
	start = func(node *fakeNode, cfg Config) *testServer {
		host := fmt.Sprint("node", node.identity.NodeID)
		cfg.Dial = network.Dialer(host)
		s := startServerOn(t, node, cfg, network.Listen(host+":1"))
		s.network = network
		s.restart = func() *testServer { return start(node, cfg) }
		return s
	}
	a = start(nodeA, cfgA)
	b = start(nodeB, cfgB)
	connect(t, a, b)
	return a, b
}

// settle lets a pair in memory connect and deliver what has been sent.
func settle() {
	time.Sleep(20 * simnet.MaxHopDelay)
	synctest.Wait()
}

// heartbeat returns a heartbeat with a read context, which the transport sends on one lane only.
func heartbeat(from, to uint64) *pb.Message {
	return &pb.Message{
		Type: pb.MsgHeartbeat.Enum(), To: new(to), From: new(from), Term: new(uint64(3)), Commit: new(uint64(1)),
		Context: make([]byte, 8),
	}
}

// steppingNode is a Node that passes each message to a function.
type steppingNode struct {
	step func(context.Context, *pb.Message) error
}

func (n steppingNode) Step(ctx context.Context, m *pb.Message) error { return n.step(ctx, m) }
func (steppingNode) ReportUnreachable(uint64)                        {}
func (steppingNode) ReportSnapshot(uint64, raft.SnapshotStatus)      {}

// startInPlaceOf stops a server in memory, and serves a transport with the zero Config at its address.
func startInPlaceOf(t *testing.T, s *testServer, h Handler) *Transport {
	t.Helper()
	s.stop()
	replacement := New(Config{Logger: slog.New(slog.DiscardHandler)}, h)
	server := grpc.NewServer(replacement.ServerOptions()...)
	replacement.Register(server)
	listener := s.network.Listen(s.address)
	go server.Serve(listener) //nolint:errcheck // returns when the server stops
	t.Cleanup(func() {
		replacement.Close()
		server.Stop()
	})
	return replacement
}
