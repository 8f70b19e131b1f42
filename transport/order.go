package transport

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// maxTrackedLanes bounds the connections whose progress a node remembers. A node isn't told when a connection ends,
// so it forgets the one that has been unused the longest.
const maxTrackedLanes = 1024

// laneID identifies one connection attempt of a peer's lane.
type laneID struct{ node, epoch uint64 }

// laneProgress is how far the fast path of a lane has come.
type laneProgress struct {
	delivered uint64        // highest sequence number that was passed to Raft
	used      uint64        // value of laneOrder.clock at the last use
	advanced  chan struct{} // closed when delivered grows; nil unless a stream is waiting
}

// laneOrder keeps a frame on a lane's stream from overtaking earlier frames on the lane's fast path, which is another
// TCP connection. Raft would reject an append that arrives early and send everything again. The sender prevents
// overtaking in the other direction; see lane.carrierOf.
type laneOrder struct {
	mu    sync.Mutex
	clock uint64
	lanes map[laneID]*laneProgress
}

// track starts to track a lane that has said Hello.
func (o *laneOrder) track(id laneID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.touch(id)
}

// touch returns the progress of a lane, and marks it as the most recently used. The caller holds mu.
func (o *laneOrder) touch(id laneID) *laneProgress {
	p := o.lanes[id]
	if p == nil {
		if len(o.lanes) >= maxTrackedLanes {
			o.evict()
		}
		if o.lanes == nil {
			o.lanes = make(map[laneID]*laneProgress)
		}
		p = new(laneProgress)
		o.lanes[id] = p
	}
	o.clock++
	p.used = o.clock
	return p
}

func (o *laneOrder) evict() {
	oldest := slices.MinFunc(slices.Collect(maps.Keys(o.lanes)), func(a, b laneID) int {
		return cmp.Compare(o.lanes[a].used, o.lanes[b].used)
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

// markDelivered records that a frame of the fast path was passed to Raft.
func (o *laneOrder) markDelivered(f *Frame) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.touch(laneID{f.From, f.Epoch})
	p.delivered = max(p.delivered, f.Sequence)
	p.wake()
}

// waitForPredecessor blocks until the fast path has delivered the frame before f, or until ctx ends. It needs no timeout, because
// a sender whose fast path breaks also ends its stream.
func (o *laneOrder) waitForPredecessor(ctx context.Context, f *Frame) error {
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

// pending returns a channel that signals progress, or nil if f has nothing to wait for.
func (o *laneOrder) pending(f *Frame) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.lanes[laneID{f.From, f.Epoch}]
	if p == nil || p.delivered+1 >= f.Sequence {
		return nil
	}
	if p.advanced == nil {
		p.advanced = make(chan struct{})
	}
	return p.advanced
}
