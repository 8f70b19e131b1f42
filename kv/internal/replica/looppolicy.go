package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// LoopPolicy says how the Raft loop shares its time with the WAL. The designs are those of section
// 10.2 of Ongaro's thesis. The zero value never waits.
//
// A loop that waits blocks no goroutine. The core puts off ticks, proposals and its peers' messages
// until the WAL is done, and goes on serving other calls, such as Status. To Raft, that looks like a slow
// network and a slow clock, so the arguments for its safety and for leases hold with every policy.
type LoopPolicy struct {
	// Name is the value of the raft-loop setting that selects the policy.
	Name string
	// Help completes a sentence that begins with the name.
	Help string

	waits    bool // for each write of entries or of a snapshot
	isSerial bool // such a write has one proposal or append, and even a leader's messages wait for it

	appliesEarly bool // a leader does not wait for its own WAL to apply an entry; see earlyApply
}

// Waits reports whether the loop ever waits for the WAL.
func (p LoopPolicy) Waits() bool { return p.waits }

// LoopPolicies is the table of all policies, in the order in which help texts list them. It must not be
// modified at run time.
var LoopPolicies = []LoopPolicy{
	{
		Name: "async",
		Help: "never waits, while another goroutine syncs all that is pending",
	},
	{
		Name:  "blocking",
		Help:  "sends the leader's messages and then waits for one fsync of all that is pending, as etcd does",
		waits: true,
	},
	{
		Name:     "serial",
		Help:     "syncs before it sends, once for each proposal or append, as hashicorp/raft and OpenRaft 0.9 do",
		waits:    true,
		isSerial: true,
	},
	{
		Name:         "early-apply",
		Help:         "is like async, but the leader responds once any quorum has synced, even without itself, as TiKV can",
		appliesEarly: true,
	},
}

// LookupLoop returns the policy with the given name, or the zero value if there is none.
func LookupLoop(name string) LoopPolicy {
	for _, p := range LoopPolicies {
		if p.Name == name {
			return p
		}
	}
	return LoopPolicy{}
}

// maxBacklog is the length of loopState.backlog at which it accepts only messages with entries. The
// leader's flow control bounds those, and Raft repeats the others.
const maxBacklog = 1 << 16

// loopState holds what the core has put off because of its LoopPolicy.
type loopState struct {
	backlog []peerEvent // oldest first
	stamped int         // the number of leading events whose arrival is recorded
	// isTickDue stands for any number of ticks. Making up for all of them would end a promise early.
	isTickDue bool
	// hasNewLeader interrupts the wait for one Ready. Without that, a leader with a frozen disk would keep
	// its clients forever, instead of redirecting them to its successor.
	hasNewLeader bool
	unsent       []*raftpb.Message // wait for the current write

	// The remaining fields serve only for timing.
	diskTime   time.Duration            // the total that the loop has waited for the WAL
	queueWaits map[uint64]time.Duration // in the backlog, by the last index of each append being written
	receivedAt time.Duration            // of the first of those appends, relative to core.startTime
}

// peerEvent is a message from a peer, or the suspicion that it has crashed. They share a queue, because a
// message that came after the suspicion would refute it.
type peerEvent struct {
	message *raftpb.Message
	suspect uint64 // if message is nil

	arrivedAt time.Duration // relative to core.startTime
	diskTime  time.Duration // loopState.diskTime at that moment
}

func (e peerEvent) hasEntries() bool {
	return e.message.GetType() == raftpb.MsgApp && len(e.message.GetEntries()) > 0
}

// isWriting reports whether the WAL has entries or a snapshot to make durable.
func (c *core) isWriting() bool { return c.appendMonitor.isPending() || c.isLogStale() }

// isWaiting reports whether the loop is waiting for the WAL.
func (c *core) isWaiting() bool { return c.cfg.Loop.waits && c.isWriting() && !c.loop.hasNewLeader }

// mayPropose reports whether the next write of the WAL has room for a proposal. In a serial loop, whatever
// else Raft has to do goes first, so that it does not wait for that write.
func (c *core) mayPropose() bool { return !c.isWaiting() && (!c.cfg.Loop.isSerial || !c.rn.HasReady()) }

// prefersChunk reports whether a paced write goes before the small ones. In a serial loop they alternate,
// because a steady stream of small writes would otherwise take every fsync.
func (c *core) prefersChunk() bool { return c.cfg.Loop.isSerial && c.counters.Proposals%2 == 0 }

// receive handles an event, or leaves it for resumeLoop.
func (c *core) receive(e peerEvent) {
	if !c.cfg.Loop.waits {
		c.handlePeerEvent(e)
		return
	}
	l := &c.loop
	if term := e.message.GetTerm(); c.isWaiting() && term > c.term && c.isFromLeader(e.message) {
		l.hasNewLeader = true
		resetSlice(&l.backlog) // is obsolete, and would grow with each term
		l.stamped = 0
	}
	if len(l.backlog) < maxBacklog || e.hasEntries() {
		l.backlog = append(l.backlog, e)
	}
}

func (c *core) handlePeerEvent(e peerEvent) {
	if e.message != nil {
		c.step(e.message)
	} else {
		c.suspectCrash(e.suspect)
	}
}

// resumeLoop handles what the loop has put off, as far as one write of the WAL can take it.
func (c *core) resumeLoop() {
	l := &c.loop
	for ; l.stamped < len(l.backlog); l.stamped++ {
		l.backlog[l.stamped].arrivedAt = c.now.Sub(c.startTime)
		l.backlog[l.stamped].diskTime = l.diskTime
	}
	if c.isWaiting() {
		return
	}
	if l.isTickDue { // before the messages, or it would count against the promises that they ask for
		l.isTickDue = false
		c.Tick()
	}

	clear(l.queueWaits)
	l.receivedAt = 0
	count := len(l.backlog)
	if first := slices.IndexFunc(l.backlog, peerEvent.hasEntries); first >= 0 {
		l.receivedAt = l.backlog[first].arrivedAt
		if c.cfg.Loop.isSerial {
			count = first + 1
		}
	}
	for _, e := range l.backlog[:count] {
		c.recordQueueWait(e)
		c.handlePeerEvent(e)
	}
	l.backlog = slices.Delete(l.backlog, 0, count)
	l.stamped -= count
}

// recordQueueWait books the time for which an append or its acknowledgment was in the backlog as a
// wait for the disk; see commitTiming.
func (c *core) recordQueueWait(e peerEvent) {
	l, m := &c.loop, e.message
	wait := min(c.now.Sub(c.startTime)-e.arrivedAt, l.diskTime-e.diskTime)
	switch {
	case e.hasEntries():
		l.queueWaits[m.GetIndex()+uint64(len(m.Entries))] = wait
	case isAcknowledgment(m):
		c.attachDiskWait(m, diskWaitOf(m)+wait)
	}
}

// pauseLoop applies the policy to the effects of a Ready, or of a call to Advance that had none. It
// reports whether the loop may have more to do without a further event.
func (c *core) pauseLoop(eff *effects, hadReady bool) (hasMore bool) {
	l := &c.loop
	l.hasNewLeader = false
	if !c.isWaiting() {
		return c.cfg.Loop.isSerial && (hadReady || len(l.backlog) > 0)
	}
	if c.cfg.Loop.isSerial || c.role != raft.StateLeader { // in etcd, only a leader sends before it syncs
		l.unsent = append(l.unsent, eff.messages...)
		resetSlice(&eff.messages)
	}
	if c.isWALStalled() && c.role != raft.StateLeader && c.reads.hasPending() {
		c.reads.failAll(ErrBehind, eff) // other nodes can serve them
	}
	return false
}

// releaseUnsent moves the messages whose write is done to eff, and reports whether there were any.
func (c *core) releaseUnsent(eff *effects) bool {
	if len(c.loop.unsent) == 0 || c.isWriting() {
		return false
	}
	eff.messages = append(eff.messages, c.loop.unsent...)
	resetSlice(&c.loop.unsent)
	return true
}
