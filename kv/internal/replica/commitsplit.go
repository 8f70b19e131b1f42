package replica

import (
	"math"
	"sort"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// The leader applies an entry once a quorum has acknowledged it and it is in the leader's own log, which
// takes a write to its WAL unless the append is early (see earlyApply). It divides the time until then by
// following the node that came last:
//
//   - Flow control lasts until the entry is first released to that node. Pacing can hold it back, and
//     so can Raft, while it probes the node or has too many messages or bytes in flight to it.
//   - Disk is the wait for that node's WAL, which each acknowledgment states. If loops wait, it includes
//     the time that the append and the acknowledgment spend in their backlogs, and the fsync that a
//     serial leader makes before it sends.
//   - Replication is the rest.
//
// Raft acknowledges each append separately, also if several share an fsync, so every entry gets
// its own wait. If an acknowledgment is lost, the next one decides for its entries too. Their
// additional delay then counts as replication, as does the time until a lost append is retransmitted.

// commitTiming is what the leader knows about the way of an entry to its commit.
type commitTiming struct {
	lateReleases   []release     // omits the followers to which the entry was released with its proposal
	decidedBy      uint64        // the node whose acknowledgment came last, of those that were needed
	diskWait       time.Duration // what that acknowledgment states
	syncBeforeSend time.Duration // the wait of a serial leader for its own WAL
	isLocal        bool          // the leader was the only voter
	// roundTrip is the shortest time that a follower took to acknowledge the entry, less its wait for
	// the WAL. It is 0 if unknown.
	roundTrip time.Duration
}

// release is the first time that Raft sent an entry to a follower.
type release struct {
	to uint64
	at time.Duration // relative to core.startTime
}

// diskWaitBlock is the number of acknowledgments whose stated waits share one allocation.
const diskWaitBlock = 512

// attachDiskWait states the wait in m if it acknowledges entries. It uses RejectHint, which Raft
// reads only in a rejection.
func (c *core) attachDiskWait(m *raftpb.Message, wait time.Duration) {
	if !isAcknowledgment(m) {
		return
	}
	if len(c.spareDiskWaits) == 0 {
		c.spareDiskWaits = make([]uint64, diskWaitBlock)
	}
	m.RejectHint = &c.spareDiskWaits[0]
	c.spareDiskWaits = c.spareDiskWaits[1:]
	*m.RejectHint = uint64(max(0, wait))
}

// diskWaitOf returns the wait that an acknowledgment states.
func diskWaitOf(m *raftpb.Message) time.Duration {
	return time.Duration(min(m.GetRejectHint(), math.MaxInt64))
}

func isAcknowledgment(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgAppResp && !m.GetReject()
}

// ackedIndexes repeats Raft's calculation of the commit index, because Raft reveals only the result
// of a whole batch of acknowledgments, and not which of them decided. It serves only for timing.
// The zero value is ready for use, and is valid for one term.
type ackedIndexes struct {
	byNode map[uint64]uint64
	quorum uint64 // the highest index that a quorum has acknowledged
	stored uint64 // the highest index in the leader's own log

	untimed []followerAck // have arrived since the core was last told the time
}

// followerAck is a follower's acknowledgment of the entries in (after, last].
type followerAck struct {
	after, last uint64
	diskWait    time.Duration
}

// recordRelease records that the entries in (after, last] are being sent to a follower for the first
// time. Those that were only just proposed have no index yet, so they cost nothing here.
func (c *core) recordRelease(to, after, last uint64) {
	for _, p := range c.pendingBetween(after, last) {
		p.lateReleases = append(p.lateReleases, release{to: to, at: c.now.Sub(c.startTime)})
	}
}

// recordAcknowledgment lets m decide for the entries for which it completes the quorum.
func (c *core) recordAcknowledgment(m *raftpb.Message) {
	if c.role != raft.StateLeader || m.GetTerm() != c.term || !isAcknowledgment(m) {
		return
	}
	a := &c.acked
	previous := a.byNode[m.GetFrom()]
	if m.GetIndex() <= previous {
		return
	}
	if a.byNode == nil {
		a.byNode = make(map[uint64]uint64)
	}
	a.byNode[m.GetFrom()] = m.GetIndex()

	if m.GetFrom() == c.cfg.ID {
		c.recordStored(m.GetIndex(), diskWaitOf(m))
	} else if wait := diskWaitOf(m); wait > 0 {
		a.untimed = append(a.untimed, followerAck{after: previous, last: m.GetIndex(), diskWait: wait})
	}
	quorum := quorumValue(c.membership, func(id uint64) uint64 { return a.byNode[id] })
	if quorum > a.quorum {
		c.decide(m.GetFrom(), diskWaitOf(m), a.quorum, quorum)
		a.quorum = quorum
	}
}

// recordStored lets the leader decide for the entries up to index that are new in its log.
func (c *core) recordStored(index uint64, diskWait time.Duration) {
	if a := &c.acked; index > a.stored {
		c.decide(c.cfg.ID, diskWait, a.stored, index)
		a.stored = index
	}
}

// recordRoundTrips takes the current time as that of the latest acknowledgments.
func (c *core) recordRoundTrips() {
	for _, ack := range c.acked.untimed {
		for _, p := range c.pendingBetween(ack.after, ack.last) {
			elapsed := c.now.Sub(c.startTime) - p.proposedAt - p.syncBeforeSend
			p.roundTrip = minKnown(p.roundTrip, max(elapsed-ack.diskWait, time.Nanosecond))
		}
	}
	c.acked.untimed = c.acked.untimed[:0]
}

// decide makes a node and its wait decide for the entries in (after, last]. For each entry, the last call
// prevails.
func (c *core) decide(node uint64, diskWait time.Duration, after, last uint64) {
	isLocal := node == c.cfg.ID && !c.needsFollowers()
	precedesSend := node == c.cfg.ID && c.cfg.Loop.isSerial && !isLocal
	for _, p := range c.pendingBetween(after, last) {
		if precedesSend {
			p.syncBeforeSend = diskWait
		}
		p.decidedBy = node
		p.diskWait = diskWait
		p.isLocal = isLocal
	}
}

// needsFollowers reports whether a quorum consists of more than the leader.
func (c *core) needsFollowers() bool {
	return len(c.membership.GetVoters()) > 1 || isJoint(c.membership)
}

// pendingBetween returns this term's pending entries whose index is in (after, last].
func (c *core) pendingBetween(after, last uint64) []*pendingEntry {
	first := sort.Search(len(c.pending), func(i int) bool {
		p := c.pending[i]
		return p.term == c.term && (p.index > after || p.index == 0)
	})
	end := first
	for end < len(c.pending) && c.pending[end].index != 0 && c.pending[end].index <= last {
		end++
	}
	return c.pending[first:end]
}

// commitSplit holds the parts of the commit stage.
type commitSplit struct{ flowControl, replication, disk time.Duration }

func (s commitSplit) total() time.Duration { return s.flowControl + s.replication + s.disk }

// splitCommit divides the time from the proposal of p until its commit, which Raft reported at
// reportedAt. The entry of a sole voter is committed earlier than that, as soon as it is stored.
func (p *pendingEntry) splitCommit(reportedAt time.Duration) commitSplit {
	s := commitSplit{flowControl: max(0, p.releasedAt()-p.proposedAt-p.syncBeforeSend)}
	rest := reportedAt - p.proposedAt - s.flowControl
	// No node can have waited for longer than it has had the entry, whatever it states.
	s.disk = min(p.syncBeforeSend+min(p.diskWait, rest), rest)
	if !p.isLocal {
		s.replication = rest - s.disk
	}
	return s
}

// releasedAt returns when p was released to the deciding node. The entry of a paced write is its last
// chunk, which is younger than the write.
func (p *pendingEntry) releasedAt() time.Duration {
	for _, r := range p.lateReleases {
		if r.to == p.decidedBy {
			return r.at
		}
	}
	return max(p.proposedAt, p.chunk.proposedAt) + p.syncBeforeSend
}
