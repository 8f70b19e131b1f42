package transport

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/h2"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// Transport carries raft messages between the nodes of one cluster. All methods are safe
// for concurrent use.
type Transport struct {
	*localNode

	provoked rate.Sometimes // limits log lines that a caller can cause at will

	ctx  context.Context // lifetime of the transport
	stop context.CancelFunc

	reassembler *reassembler
	inbound     inboundSnapshots
	arrivals    arrivals
	order       laneOrder

	setting sync.Mutex // serialises changes of peers and faults
	// A joining node knows its leader only from Hello, also while it receives the log from
	// its start. Therefore callers that are not members are peers, too.
	members, callers []Peer
	faults           Faults // of future peers
	peers            atomic.Pointer[map[uint64]*peer]

	unknownDropped atomic.Uint64

	limiting sync.Mutex
	limit    uint64 // last value reported to the handler
}

// New returns a transport over gRPC. It asks h.Identity for the node's id, which never
// changes.
func New(cfg Config, h Handler) *Transport {
	t := &Transport{
		localNode: newLocal(cfg, h), provoked: rate.Sometimes{Interval: 10 * time.Second}, reassembler: newReassembler(),
		inbound: inboundSnapshots{resumeWindow: cfg.SnapshotResumeWindow, active: make(map[uint64]*activeStream)},
		faults:  cfg.Faults,
	}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.arrivals.Transport = t
	t.arrivals.Handlers = h2.Handlers{transportv1.RaftTransport_Send_FullMethodName: nil}
	t.peers.Store(&map[uint64]*peer{})
	t.updateLimit(nil, 0)
	return t
}

// NodeStats returns counters that don't belong to a peer.
func (t *Transport) NodeStats() NodeStats {
	return NodeStats{Reassembly: t.reassembler.durations, DroppedUnknownPeer: t.unknownDropped.Load()}
}

// Close stops sending and receiving and waits for all goroutines.
func (t *Transport) Close() {
	t.setting.Lock()
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.setting.Unlock() // a goroutine that is still running may change the peers
	t.stop()
	t.running.Wait()
	t.arrivals.mu.Lock()
	t.arrivals.answer() // a server that stops waits for it
	t.arrivals.mu.Unlock()
	t.inbound.close()
}

// updateLimit stores a peer's receive limit. It reports the largest entry that all peers
// accept to the handler.
func (t *Transport) updateLimit(c *peerCounters, limit uint64) {
	t.limiting.Lock()
	defer t.limiting.Unlock()
	if c != nil {
		c.ReceiveLimitBytes.Store(limit)
	}
	least := uint64(max(MinReceiveLimit, t.cfg.MaxMessageSize))
	for _, p := range *t.peers.Load() {
		if told := p.counters.ReceiveLimitBytes.Load(); told > 0 {
			least = min(least, told)
		}
	}
	if entry := MaxEntrySize(t.cfg.Chunking, MaxFrameSize(t.cfg.Compression, int(least))); entry != t.limit {
		t.limit = entry
		t.handler.SetMaxEntrySize(entry) // under the lock, to keep the order
	}
}

// Register adds the RaftTransport service to the server of the peer port. The server must
// have the receive limit Config.MaxMessageSize and be forced to use ServerCodec.
func (t *Transport) Register(r grpc.ServiceRegistrar) {
	d := transportv1.RaftTransport_ServiceDesc
	d.Methods = slices.Clone(d.Methods)
	for i := range d.Methods {
		if d.Methods[i].MethodName == "Send" {
			d.Methods[i].Handler = sendHandler
		}
	}
	r.RegisterService(&d, service{Transport: t})
}

// service has the RPCs of the peer port.
type service struct {
	transportv1.UnsafeRaftTransportServer
	*Transport
}

// Send is never called: Register replaces its handler by sendHandler.
func (s service) Send(context.Context, *transportv1.Frame) (*transportv1.FrameAck, error) {
	return nil, status.Error(codes.Unimplemented, "Register replaces this handler")
}
