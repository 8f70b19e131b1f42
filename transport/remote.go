package transport

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// local is this node, as all parts of the transport use it.
type local struct {
	self       uint64
	cfg        Config
	handler    Handler
	log        *slog.Logger
	epochs     atomic.Uint64 // the last one given to a connection
	handshakes handshakes
	throttle   throttle // for all snapshots sent

	running sync.WaitGroup
	mu      sync.Mutex
	closed  bool
}

func newLocal(cfg Config, h Handler) *local {
	n := &local{
		self: h.Identity().Node, cfg: cfg, handler: h, log: cfg.Logger,
		handshakes: handshakes{byNode: make(map[uint64]caller)}, throttle: newThrottle(cfg),
	}
	// Epochs also grow across restarts, unless the clock was set back.
	n.epochs.Store(uint64(time.Now().UnixNano()))
	return n
}

// enter registers a goroutine. It returns false if the transport is closed.
func (n *local) enter() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.running.Add(1)
	return true
}

// remote is another node, as all connections to it use it.
type remote struct {
	*local
	Peer

	count     *counters
	link      *link
	liveness  liveness
	announced func(limit uint64) // called with the receive limit in each Hello
}

// unreachable reports the node to raft, once until the next connection.
func (r *remote) unreachable() {
	if r.count.unreachable.CompareAndSwap(false, true) {
		r.handler.ReportUnreachable(r.ID)
	}
}
