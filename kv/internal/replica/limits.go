package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// This file counts when a limit binds: when something has to wait or to be split because of it.

// LimitLogInterval is the minimum time between two log lines about the same limit. Clients retry a
// rejection silently, so a limit that rejects or stops their writes is logged as well as counted.
const LimitLogInterval = 10 * time.Second

// countBatch counts the limit, if any, that made the first n writes of the queue a batch.
func (c *core) countBatch(s batchState, n int) {
	b := &c.cfg.Batching
	uses := LookupBatching(b.Strategy).Uses
	lingers := slices.Contains(uses, "linger")
	hasRoom := b.hasRoom(s.queue, s.bytes)
	isCutShort := n < len(s.queue) || !hasRoom && c.batcher.holdTime(s) > 0
	switch {
	case !slices.Contains(uses, "batch-count"):
	case isCutShort && n == b.MaxCount:
		c.counters.BatchCountReached++
	case isCutShort:
		c.counters.BatchSizeReached++
	case lingers && hasRoom:
		c.counters.LingerReached++
	}
	if n > 1 {
		c.counters.BatchedProposals++
	}
	if c.isBatchDelayed {
		c.counters.DelayedProposals++
	}
}

// flowMonitor follows the leader's appends to find out when Raft's flow control holds entries back,
// which Raft does not report. The zero value is ready for use, and is valid for one term.
type flowMonitor struct {
	followers map[uint64]*followerFlow
	lastIndex uint64 // of the leader's log, as of the last Ready
}

// followerFlow mirrors Raft's tracker.Inflights of one follower.
type followerFlow struct {
	inFlight []sentAppend // oldest first
	bytes    uint64       // of the appends in inFlight
	last     sentAppend   // the latest append, even if it has been acknowledged

	// ackedBytes holds what the follower has acknowledged in each of the last election timeouts, newest first.
	ackedBytes [maxTransferAttempts]uint64

	// These fields describe the moment after the latest append.
	hadBacklog bool      // the log had further entries
	wasFull    fullLimit // what kept them from being sent
}

// sentAppend is a MsgApp with entries.
type sentAppend struct {
	lastIndex uint64
	count     int    // of the entries
	bytes     uint64 // the data of the entries, which counts against Config.InflightBytes
	maxSize   uint64 // an upper bound on their encoded size, which counts against Config.AppendSize
}

// fullLimit says which limits on the appends in flight a follower has reached.
type fullLimit struct{ messages, bytes bool }

func (f *followerFlow) full(cfg *Config) fullLimit {
	return fullLimit{
		messages: len(f.inFlight) >= cfg.InflightMsgs,
		bytes:    cfg.InflightBytes > 0 && f.bytes >= cfg.InflightBytes,
	}
}

// recordResponse frees the appends that a MsgAppResp of the current term acknowledges.
func (fm *flowMonitor) recordResponse(m *raftpb.Message) {
	f := fm.followers[m.GetFrom()]
	if f == nil || m.GetReject() {
		return
	}
	n := 0
	for ; n < len(f.inFlight) && f.inFlight[n].lastIndex <= m.GetIndex(); n++ {
		f.bytes -= f.inFlight[n].bytes
		f.ackedBytes[0] += f.inFlight[n].bytes
	}
	f.inFlight = slices.Delete(f.inFlight, 0, n)
}

// ageAcks is called once per election timeout.
func (fm *flowMonitor) ageAcks() {
	for _, f := range fm.followers {
		copy(f.ackedBytes[1:], f.ackedBytes[:])
		f.ackedBytes[0] = 0
	}
}

// countFlowLimits counts the limits that have held entries back in a Ready of the leader.
func (c *core) countFlowLimits(eff *effects) {
	appended := eff.storageAppend.GetEntries()
	if n := len(appended); n > 0 {
		c.flow.lastIndex = appended[n-1].GetIndex()
	}
	for _, m := range eff.messages {
		if m.GetType() == raftpb.MsgApp && len(m.Entries) > 0 {
			c.countAppend(m)
		}
	}
	if len(appended) > 0 {
		c.countDelayedCommit()
	}
}

// countAppend records an append. If the previous append had no room for its first entry, the follower
// is more than one append behind, and the limits determine how fast it catches up.
func (c *core) countAppend(m *raftpb.Message) {
	f := c.flow.followers[m.GetTo()]
	if f == nil {
		if c.flow.followers == nil {
			c.flow.followers = make(map[uint64]*followerFlow)
		}
		f = &followerFlow{}
		c.flow.followers[m.GetTo()] = f
	}

	firstSize := uint64(len(m.Entries[0].GetData())) + maxEntryOverhead
	switch {
	case m.GetIndex() != f.last.lastIndex: // Raft has started over, with nothing in flight
		f.inFlight = f.inFlight[:0]
		f.bytes = 0
	case f.hadBacklog && f.last.count >= c.cfg.maxAppendCount():
		c.counters.AppendCountReached++
		c.countFull(f.wasFull)
	case f.hadBacklog && f.last.maxSize+firstSize > c.cfg.AppendSize:
		c.counters.AppendSizeReached++
		c.countFull(f.wasFull)
	}

	count := uint64(len(m.Entries))
	f.last = sentAppend{lastIndex: m.GetIndex() + count, count: len(m.Entries)}
	for _, e := range m.Entries {
		f.last.bytes += uint64(len(e.GetData()))
	}
	f.last.maxSize = f.last.bytes + count*maxEntryOverhead
	f.inFlight = append(f.inFlight, f.last)
	f.bytes += f.last.bytes
	f.hadBacklog = f.last.lastIndex < c.flow.lastIndex
	f.wasFull = f.full(&c.cfg)
}

// countDelayedCommit counts the limits that keep the newest entry from being sent to a quorum. The
// slowest follower alone reaches a low limit now and then with any load, and no write waits for it.
func (c *core) countDelayedCommit() {
	voters := c.membership.GetVoters()
	var reached fullLimit
	lacking := 0
	for _, id := range voters {
		f := c.flow.followers[id]
		if f == nil || f.last.lastIndex >= c.flow.lastIndex {
			continue
		}
		lacking++
		full := f.full(&c.cfg)
		reached.messages = reached.messages || full.messages
		reached.bytes = reached.bytes || full.bytes
	}
	if 2*lacking >= len(voters) {
		c.countFull(reached)
	}
}

func (c *core) countFull(reached fullLimit) {
	if reached.messages {
		c.counters.InflightMessagesReached++
	}
	if reached.bytes {
		c.counters.InflightBytesReached++
	}
}
