package transport

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/dial"
	"raftlab/internal/instrument"
	"raftlab/internal/recorder"
)

// instrumentHolder keeps the name of the embedded field out of the API of Transport.
type instrumentHolder = instrument.Holder //nolint:unused // instrument.Of calls its unexported method

// localNode is the state of this node that all parts of the transport share.
type localNode struct {
	instrumentHolder //nolint:unused // see its type

	selfID   uint64
	cfg      Config
	chunking ChunkingStrategy
	codec    peerCodec
	tls      *peerTLS
	handler  Handler
	log      *slog.Logger

	// lastEpoch numbers this node's handshakes. Every frame carries the epoch of its connection,
	// which lets the receiver tell a current connection from an earlier one.
	lastEpoch       atomic.Uint64
	handshakes      handshakeTable
	streams         streamCounts
	progress        logProgress
	snapshotLimiter snapshotLimiter

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // the goroutines that Close waits for
	mu     sync.Mutex     // held while cancel is called, so that no goroutine is added afterward
}

func newLocalNode(cfg Config, h Handler) *localNode {
	n := &localNode{
		selfID:          h.Identity().NodeID,
		cfg:             cfg,
		chunking:        LookupChunking(cfg.Chunking),
		codec:           codecs[cfg.Codec],
		tls:             newPeerTLS(cfg),
		handler:         h,
		log:             cfg.Logger,
		handshakes:      handshakeTable{byNode: make(map[uint64]handshake)},
		streams:         streamCounts{byNode: make(map[uint64]int)},
		snapshotLimiter: newSnapshotLimiter(cfg),
	}
	instrument.Of(n).Path = func(uint64) (time.Duration, int64) { return 0, 0 }
	n.ctx, n.cancel = context.WithCancel(context.Background())
	// Starting from the wall clock makes epochs increase across restarts, unless the clock was set
	// back.
	n.lastEpoch.Store(uint64(time.Now().UnixNano()))
	return n
}

// recorder returns the node's recorder, or nil, which is always off.
func (n *localNode) recorder() *recorder.Recorder { return instrument.Of(n).Recorder.Load() }

// tryAddGoroutine adds one to wg and returns true, unless the transport is closed.
func (n *localNode) tryAddGoroutine() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isClosed() {
		return false
	}
	n.wg.Add(1)
	return true
}

func (n *localNode) isClosed() bool { return n.ctx.Err() != nil }

// remoteNode is the state that all connections to one peer share.
type remoteNode struct {
	*localNode
	Peer

	counters       *peerCounters
	crashes        *crashDetector
	liveness       dial.Liveness
	onReceiveLimit func(limit uint64) // called with the peer's limit after every handshake
	onFailure      func()             // called when a lane has failed to connect, or has lost its connection
}

// reportUnreachableOnce reports the peer to Raft, at most once until a lane connects again.
func (r *remoteNode) reportUnreachableOnce() {
	if r.counters.reportedUnreachable.CompareAndSwap(false, true) {
		r.handler.ReportUnreachable(r.ID)
	}
}
