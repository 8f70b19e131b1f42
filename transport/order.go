package transport

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// maxTrackedLanes bounds the number of lanes whose progress a node remembers. The receiver is not
// told when an epoch ends, so it evicts the least recently used lane.
const maxTrackedLanes = 1024

// laneID identifies one epoch of a peer's lane.
type laneID struct{ node, epoch uint64 }

// laneProgress tracks what the fast path of one lane has delivered.
type laneProgress struct {
	delivered uint64        // the highest sequence number that has been passed to Raft
	lastUsed  uint64        // the value of laneOrder.clock at the last use
	advanced  chan struct{} // closed when delivered increases; nil unless a stream is waiting
}

// laneOrder keeps a frame on a lane's stream from overtaking earlier frames on the lane's fast
// path, which is a separate TCP connection. Raft would reject an append that arrives early, and the
// leader would retransmit everything. The sender prevents overtaking in the opposite direction; see
// lane.senderFor.
type laneOrder struct {
	mu    sync.Mutex
	clock uint64 // a logical clock for LRU eviction
	lanes map[laneID]*laneProgress
}

// track starts tracking a lane that has completed its handshake.
func (o *laneOrder) track(id laneID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.touchLocked(id)
}

// touchLocked returns the progress of a lane, creating it if necessary, and marks the lane as the
// most recently used.
func (o *laneOrder) touchLocked(id laneID) *laneProgress {
	p := o.lanes[id]
	if p == nil {
		if len(o.lanes) >= maxTrackedLanes {
			o.evictLocked()
		}
		if o.lanes == nil {
			o.lanes = make(map[laneID]*laneProgress)
		}
		p = new(laneProgress)
		o.lanes[id] = p
	}
	o.clock++
	p.lastUsed = o.clock
	return p
}

func (o *laneOrder) evictLocked() {
	oldest := slices.MinFunc(slices.Collect(maps.Keys(o.lanes)), func(a, b laneID) int {
		return cmp.Compare(o.lanes[a].lastUsed, o.lanes[b].lastUsed)
	})
	o.lanes[oldest].wake()
	delete(o.lanes, oldest)
}

func (p *laneProgress) wake() {
	if p.advanced != nil {
		close(p.advanced)
		p.advanced = nil
	}
}

// markDelivered records that a frame from the fast path has been passed to Raft.
func (o *laneOrder) markDelivered(f *frame) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.touchLocked(laneID{node: f.From, epoch: f.Epoch})
	p.delivered = max(p.delivered, f.Sequence)
	p.wake()
}

// waitForPredecessor blocks until the fast path has delivered the frame before f, or until ctx is
// canceled. It needs no timeout, because a sender whose fast path breaks also cancels its stream.
func (o *laneOrder) waitForPredecessor(ctx context.Context, f *frame) error {
	for {
		advanced := o.pending(f)
		if advanced == nil {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pending returns a channel that is closed when f's lane makes progress, or nil if f can be
// delivered now.
func (o *laneOrder) pending(f *frame) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.lanes[laneID{node: f.From, epoch: f.Epoch}]
	if p == nil || p.delivered+1 >= f.Sequence {
		return nil
	}
	if p.advanced == nil {
		p.advanced = make(chan struct{})
	}
	return p.advanced
}
