package transport

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"raftlab/internal/instrument"
)

// Transport sends and receives the Raft messages of one node. All methods are safe for concurrent
// use.
type Transport struct {
	*localNode

	// logLimiter rate-limits the log lines that a remote caller can trigger at will.
	logLimiter rate.Sometimes

	reassembler *reassembler
	inbound     inboundSnapshots
	claim       clusterClaim
	foreignCall atomic.Pointer[foreignCall] // the latest one, or nil

	// peersMu guards the next three fields and serializes updates of peers.
	peersMu sync.Mutex
	members []Peer // as passed to SetPeers
	// discovered holds the nodes that have connected to this one but are not in members. A joining
	// node knows its leader only from the handshake until it has replayed enough of the log, and it
	// must be able to respond in the meantime.
	discovered []Peer
	dropped    map[uint64]droppedNode // the nodes that have left members

	// peers is copied on write, so that Send needs no lock.
	peers atomic.Pointer[map[uint64]*peer]

	droppedUnknownPeer atomic.Uint64

	maxEntryMu   sync.Mutex
	maxEntrySize uint64 // the last value passed to Handler.SetMaxEntrySize
}

// New returns a transport that has no peers yet. h is usually a [NodeHandler]. The caller must call
// [Transport.Register] to receive messages, and [Transport.Close] to release the transport's resources.
//
// New calls h.Identity to learn the node's ID, and h.SetMaxEntrySize with the initial limit. Like
// raft.StartNode, it panics if the ID or the configuration is invalid; see [Config.Validate].
func New(cfg Config, h Handler) *Transport {
	if err := cfg.Validate(); err != nil {
		panic(err)
	}
	if id := h.Identity().NodeID; isReservedID(id) {
		panic(fmt.Errorf("transport: the handler's node ID is %d, which Raft reserves: use the ID in raft.Config", id))
	}
	cfg = cfg.WithDefaults()
	t := &Transport{
		localNode:   newLocalNode(cfg, h),
		logLimiter:  rate.Sometimes{Interval: 10 * time.Second},
		reassembler: newReassembler(),
		dropped:     make(map[uint64]droppedNode),
		inbound:     inboundSnapshots{resumeWindow: cfg.SnapshotResumeWindow},
	}
	instrument.Of(t).Reassembly = t.reassembler.durations
	instrument.Of(t).Peer = t.peerHistograms
	t.peers.Store(&map[uint64]*peer{})
	t.updateMaxEntrySize()
	return t
}

// Config returns the transport's configuration, with its defaults.
func (t *Transport) Config() Config { return t.cfg }

// MaxProposalSize returns the most bytes that the data of an entry may have. That is 256 MiB, unless
// [Config.Chunking] names a strategy that can't cut entries; it then follows the peers' receive limits.
//
// Reject a larger proposal before you pass it to Raft. Once it is in the leader's log, no follower can receive it
// or any entry behind it.
func (t *Transport) MaxProposalSize() int {
	if t.chunking.CutsEntries {
		return maxEntryData
	}
	t.maxEntryMu.Lock()
	defer t.maxEntryMu.Unlock()
	return max(0, int(t.maxEntrySize)-maxEntryOverhead)
}

// Close stops sending and receiving, cancels the contexts of the calls to Step that are in progress, discards
// queued messages and partial snapshots, and waits for the transport's goroutines to exit. Call it before
// stopping the gRPC server gracefully, because the server waits for the transport's RPCs. It may be called more
// than once.
func (t *Transport) Close() {
	t.peersMu.Lock()
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.peersMu.Unlock() // before waiting, because a running goroutine may need it

	t.wg.Wait()
	t.inbound.close()
}

// setReceiveLimit records the receive limit that a peer announced.
func (t *Transport) setReceiveLimit(counters *peerCounters, limit uint64) {
	counters.ReceiveLimitBytes.Store(limit)
	t.updateMaxEntrySize()
}

// updateMaxEntrySize computes the largest entry that all nodes accept, and informs the handler if
// it has changed. This node's own limit counts too, because another node may become the leader.
func (t *Transport) updateMaxEntrySize() {
	t.maxEntryMu.Lock()
	defer t.maxEntryMu.Unlock()

	minLimit := uint64(max(MinReceiveLimit, t.cfg.MaxMessageSize))
	for _, p := range *t.peers.Load() {
		if limit := p.counters.ReceiveLimitBytes.Load(); limit > 0 {
			minLimit = min(minLimit, limit)
		}
	}

	size := MaxEntrySize(t.cfg.Chunking, t.usableSize(minLimit))
	if size != t.maxEntrySize {
		t.maxEntrySize = size
		t.handler.SetMaxEntrySize(size) // under the lock, so that updates arrive in order
	}
}
