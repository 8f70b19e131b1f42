package inflight

import (
	"math"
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
	progress atomic.Uint64 // a logical clock that ticks whenever a part of a message is transferred
	// oldestAdvanced is the earliest beginning of any message that has advanced since the last check.
	oldestAdvanced atomic.Uint64

	// These fields are guarded by Limiter.mu.
	lastProgress       uint64
	lastOldestAdvanced uint64
	stalledFor         time.Duration
}

// check is called once per stallCheckInterval, and returns how long the flow has been stalled.
func (f *flow) check() time.Duration {
	f.lastOldestAdvanced = f.oldestAdvanced.Swap(math.MaxUint64)
	f.stalledFor += stallCheckInterval
	if progress := f.progress.Load(); progress != f.lastProgress || f.pending.Load() == 0 {
		f.lastProgress = progress
		f.stalledFor = 0
	}
	return f.stalledFor
}

// transfer holds the times, on the clock of its flow, at which a call's current message began and
// last advanced. The methods that change it require Call.mu, or that nothing else uses the call.
type transfer struct{ began, advanced uint64 }

func (c *Call) beginTransfer(d direction) {
	now := c.conn.flows[d].progress.Load()
	c.transfers[d] = transfer{began: now, advanced: now}
}

func (c *Call) advanceTransfer(d direction) {
	f := &c.conn.flows[d]
	t := &c.transfers[d]
	t.advanced = f.progress.Add(1)
	for {
		oldest := f.oldestAdvanced.Load()
		if oldest <= t.began || f.oldestAdvanced.CompareAndSwap(oldest, t.began) {
			return
		}
	}
}

// completeTransfers records that n pending messages were transferred or abandoned.
func (c *Call) completeTransfers(d direction, n int) {
	c.advanceTransfer(d)
	c.transfers[d].began = c.transfers[d].advanced // of the next message on a stream
	c.conn.flows[d].pending.Add(-int64(n))
}

// overdraftWatch tracks the progress of the call that holds an overdraft. It covers both directions,
// because a stream may keep a request until its client has read an earlier response.
type overdraftWatch struct {
	holder   atomic.Pointer[Call]
	messages [directions]messageWatch // guarded by Limiter.mu
}

// pendingMessage is a message that only its client can complete. The zero value stands for none.
type pendingMessage struct {
	transfer

	conn *Conn
}

// pendingOfHolder returns the pending messages of the call that holds an overdraft. The caller must
// not hold l.mu, which calls acquire after their own lock.
func (l *Limiter) pendingOfHolder(overdraft direction) (pending [directions]pendingMessage) {
	c := l.overdrafts[overdraft].holder.Load()
	if c == nil {
		return pending
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.overdrawn[overdraft] { // it has returned the overdraft in the meantime
		return pending
	}
	if c.awaiting {
		pending[requests] = pendingMessage{transfer: c.transfers[requests], conn: c.conn}
	}
	if len(c.sending) > 0 {
		pending[responses] = pendingMessage{transfer: c.transfers[responses], conn: c.conn}
	}
	return pending
}

// messageWatch tracks the progress of a single message.
type messageWatch struct {
	last       pendingMessage
	stalledFor time.Duration
}

// check follows each check of the flows, and returns how long m has been stalled. Whether a sender
// serves its messages in order or round robin, only those that began before m last advanced can be
// ahead of it. The progress of later ones shows that they are overtaking m.
func (w *messageWatch) check(m pendingMessage, d direction) time.Duration {
	w.stalledFor += stallCheckInterval
	if m.conn == nil || m != w.last || m.conn.flows[d].lastOldestAdvanced <= m.advanced {
		w.last = m
		w.stalledFor = 0
	}
	return w.stalledFor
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
	pending := [directions][directions]pendingMessage{l.pendingOfHolder(requests), l.pendingOfHolder(responses)}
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

	othersHeldBack := func(c *Conn) bool { return heldBack > 1 || heldBack == 1 && c.heldBackFor == 0 }
	stalled = map[*Conn]direction{}
	for c := range l.conns {
		for d := range directions {
			if c.flows[d].check() >= l.stallTimeout && othersHeldBack(c) {
				stalled[c] = d
			}
		}
	}
	for overdraft := range directions {
		for d := range directions {
			m := pending[overdraft][d]
			if l.overdrafts[overdraft].messages[d].check(m, d) < l.stallTimeout {
				continue
			}
			// Behind a proxy, the clients that wait may share the connection of the one that has stalled.
			isBusy := m.conn.flows[d].lastOldestAdvanced != math.MaxUint64
			blocksOwnConn := d == requests && isBusy && m.conn.waiters[requests].Len() > 0
			if blocksOwnConn || othersHeldBack(m.conn) {
				stalled[m.conn] = d
			}
		}
	}
	return stalled, heldBack > 0
}
