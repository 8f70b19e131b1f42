package inflight

import (
	"sync/atomic"
	"time"
)

const (
	// defaultStallTimeout is how long a client may make no progress while it holds back others.
	defaultStallTimeout = 2 * time.Second
	// stallCheckInterval is the time between two checks. A stall is measured in checks rather than by
	// the clock, so that clients aren't blamed for a pause of this process.
	stallCheckInterval = 100 * time.Millisecond
)

var stallReasons = [directions]string{
	requests:  "the client stopped sending its request while others were waiting",
	responses: "the client stopped reading its responses while others were waiting",
}

// flow tracks a client's progress in one direction. Progress counts per connection, because a
// message may just be queued behind another one that is being transferred.
type flow struct {
	pending  atomic.Int64  // number of messages that only the client can complete
	progress atomic.Uint64 // changes whenever a part of a message is transferred

	// These fields are guarded by Limiter.mu.
	lastProgress uint64
	stalledFor   time.Duration
}

// complete records that n pending messages were transferred or abandoned.
func (f *flow) complete(n int) {
	f.progress.Add(1)
	f.pending.Add(-int64(n))
}

// check is called once per stallCheckInterval, and returns how long the flow has been stalled.
func (f *flow) check() time.Duration {
	f.stalledFor += stallCheckInterval
	if progress := f.progress.Load(); progress != f.lastProgress || f.pending.Load() == 0 {
		f.lastProgress = progress
		f.stalledFor = 0
	}
	return f.stalledFor
}

// SetStallTimeout changes how long a client may make no progress while it holds back others. It is
// for tests.
func (l *Limiter) SetStallTimeout(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stallTimeout = timeout
}

// watchForStalls starts the periodic checks, unless they are running.
func (l *Limiter) watchForStalls() {
	if !l.watching.Swap(true) {
		time.AfterFunc(stallCheckInterval, l.closeStalled)
	}
}

// closeStalled disconnects the clients that are stalled while another one is held back. It repeats
// for as long as any connection is held back.
func (l *Limiter) closeStalled() {
	l.watching.Store(false)
	stalled, again := l.findStalled()
	for conn, d := range stalled {
		conn.socket.Disconnect(stallReasons[d])
	}
	if again {
		l.watchForStalls()
	}
}

func (l *Limiter) findStalled() (stalled map[*Conn]direction, anyHeldBack bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	heldBack := 0
	for c := range l.conns {
		c.heldBackFor = max(0, c.heldBackFor-stallCheckInterval)
		if c.rejected.Swap(false) || c.waiters[requests].Len()+c.waiters[responses].Len() > 0 {
			// A rejected client backs off, so it counts for long enough to detect a stall.
			c.heldBackFor = l.stallTimeout + 2*stallCheckInterval
		}
		if c.heldBackFor > 0 {
			heldBack++
		}
	}

	stalled = map[*Conn]direction{}
	for c := range l.conns {
		othersHeldBack := heldBack > 1 || heldBack == 1 && c.heldBackFor == 0
		for d := range directions {
			if c.flows[d].check() >= l.stallTimeout && othersHeldBack {
				stalled[c] = d
			}
		}
	}
	return stalled, heldBack > 0
}
