package transport

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// localNode is this node, as all parts of the transport use it.
type localNode struct {
	self       uint64
	cfg        Config
	handler    Handler
	log        *slog.Logger
	lastEpoch  atomic.Uint64 // the last one given to a connection
	handshakes handshakeTable
	throttle   throttle // for all snapshots sent

	running sync.WaitGroup
	mu      sync.Mutex
	closed  bool
}

func newLocal(cfg Config, h Handler) *localNode {
	n := &localNode{
		self: h.Identity().NodeID, cfg: cfg, handler: h, log: cfg.Logger,
		handshakes: handshakeTable{byNode: make(map[uint64]handshake)}, throttle: newSnapshotLimiter(cfg),
	}
	// Epochs also grow across restarts, unless the clock was set back.
	n.lastEpoch.Store(uint64(time.Now().UnixNano()))
	return n
}

// enter registers a goroutine. It returns false if the transport is closed.
func (n *localNode) enter() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.running.Add(1)
	return true
}

// remoteNode is another node, as all connections to it use it.
type remoteNode struct {
	*localNode
	Peer

	counters  *peerCounters
	link      *link
	liveness  liveness
	announced func(limit uint64) // called with the receive limit in each Hello
}

// unreachable reports the node to raft, once until the next connection.
func (r *remoteNode) unreachable() {
	if r.counters.unreachable.CompareAndSwap(false, true) {
		r.handler.ReportUnreachable(r.ID)
	}
}
