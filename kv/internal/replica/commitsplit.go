package replica

import (
	"math"
	"slices"
	"sort"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// The leader applies an entry once a quorum has acknowledged it and it is in the leader's own WAL.
// To tell the disk from the network, each acknowledgment states how long it waited for its sender's
// WAL, and the leader follows whichever of the two events came last. That node's wait is the disk
// stage of the entry, and the rest of the time until the commit is the network stage.
//
// Raft acknowledges each append separately, also if several share an fsync, so every entry gets
// its own wait. If an acknowledgment is lost, the next one decides for its entries too. Their
// additional delay then counts as network.

// unknownDiskWait stands for the wait of a node that does not state it, as in release 0.3.0.
const unknownDiskWait time.Duration = -1

// diskWaitBlock is the number of acknowledgments whose stated waits share one allocation.
const diskWaitBlock = 512

// attachDiskWait states the wait in m if it acknowledges entries. It uses RejectHint, which Raft
// reads only in a rejection, so older nodes ignore it.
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

// diskWaitOf returns the wait that an acknowledgment states, or unknownDiskWait.
func diskWaitOf(m *raftpb.Message) time.Duration {
	if m.RejectHint == nil {
		return unknownDiskWait
	}
	return time.Duration(min(m.GetRejectHint(), math.MaxInt64))
}

func isAcknowledgment(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgAppResp && !m.GetReject()
}

// ackedIndexes repeats Raft's calculation of the commit index, because Raft reveals only the result
// of a whole batch of acknowledgments, and not which of them decided. It serves only the histograms.
// The zero value is ready for use, and is valid for one term.
type ackedIndexes struct {
	byNode map[uint64]uint64
	quorum uint64 // the highest index that a quorum has acknowledged
}

// majority returns the highest index that a majority of voters has acknowledged. Without voters,
// which is the outgoing half of a configuration that is not joint, there is no limit.
func (a *ackedIndexes) majority(voters []uint64) uint64 {
	if len(voters) == 0 {
		return math.MaxUint64
	}
	indexes := make([]uint64, 0, 8) // on the stack
	for _, id := range voters {
		indexes = append(indexes, a.byNode[id])
	}
	slices.Sort(indexes)
	return indexes[(len(indexes)-1)/2]
}

// recordDiskWait passes the wait that m states to the entries for which m completes the quorum, and
// to all that it acknowledges if it is the leader's own. For each entry, the later call prevails.
func (c *core) recordDiskWait(m *raftpb.Message) {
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
		c.setDiskWait(previous, m.GetIndex(), diskWaitOf(m))
	}
	quorum := min(a.majority(c.membership.GetVoters()), a.majority(c.membership.GetVotersOutgoing()))
	if quorum > a.quorum {
		c.setDiskWait(a.quorum, quorum, diskWaitOf(m))
		a.quorum = quorum
	}
}

// setDiskWait sets the wait of this term's pending entries whose index is in (after, last].
func (c *core) setDiskWait(after, last uint64, wait time.Duration) {
	first := sort.Search(len(c.pending), func(i int) bool {
		p := c.pending[i]
		return p.term == c.term && (p.index > after || p.index == 0)
	})
	for _, p := range c.pending[first:] {
		if p.index == 0 || p.index > last {
			return
		}
		p.diskWait = wait
	}
}

// splitCommit divides the time from the proposal of p until its commit. All of it is unsplit if the
// deciding node did not state its wait, and none of it otherwise.
func (p *pendingEntry) splitCommit(committedAt time.Duration) (disk, network, unsplit time.Duration) {
	total := committedAt - p.proposedAt
	if p.diskWait == unknownDiskWait {
		return 0, 0, total
	}
	// No node can have waited for longer than the entry has existed, whatever it states. The entry of
	// a paced write is its last chunk, which is younger than the write.
	age := committedAt - max(p.proposedAt, p.chunk.proposedAt)
	disk = min(p.diskWait, age)
	return disk, total - disk, 0
}
