package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// truncateProbe removes the entries beyond Config.ProbeSize and Config.AppendCount from m if it is an
// append to a peer that Raft is probing. It always keeps the first entry.
//
// Raft fills a probe like any other append, but does not record what it contained: after the first
// acknowledgment, it sends everything that follows the acknowledged index. If the transport splits
// the probe, that is the end of the first chunk, and all other chunks are sent twice (pitfall "A
// large probe is sent more than once").
//
// For the same reason, truncating a probe is safe and delays no retransmission. The follower sees
// what it would see if the later chunks were lost, and Raft does not count on their arrival.
func (c *core) truncateProbe(m *raftpb.Message) {
	if limit := c.cfg.maxAppendCount(); len(m.Entries) > limit && c.isProbing(m.GetTo()) {
		m.Entries = slices.Clip(m.Entries[:limit])
	}
	if c.cfg.ProbeSize == 0 || len(m.Entries) < 2 {
		return
	}
	var size uint64
	fitting := slices.IndexFunc(m.Entries, func(e *raftpb.Entry) bool {
		size += uint64(len(e.GetData()))
		return size > c.cfg.ProbeSize
	})
	if fitting >= 0 && c.isProbing(m.GetTo()) {
		m.Entries = slices.Clip(m.Entries[:max(1, fitting)])
		c.counters.ProbesTruncated++
	}
}

// emptyProbeAfterSnapshot removes all entries from the append m if it probes a follower that has not
// acknowledged its snapshot yet, usually because it is still saving it.
//
// The follower would commit those entries. Once the snapshot is acknowledged, Raft sends everything
// after it, but a follower ignores an append that starts below its commit index. It would then reject
// all other appends in flight, because of the gap (pitfall "A large probe is sent more than once").
func (c *core) emptyProbeAfterSnapshot(m *raftpb.Message) {
	if c.snapshots.transfers[m.GetTo()].view != nil && c.isProbing(m.GetTo()) {
		m.Entries = nil
	}
}

// appendID identifies an append by the leader's term and the index that precedes its entries.
type appendID struct{ term, index uint64 }

// emptyRepeatedProbe removes all entries from the append m if they start where the last ones sent to
// that peer did. Raft repeats a probe for each heartbeat response, even if the original is still on
// its way, and each ReadIndex round causes such a response (pitfall "A large probe is sent more
// than once").
//
// The response to an empty probe ends the probing just as well, so a lost original costs one more
// round trip. isProbing cannot tell which appends are repetitions, because the probing may have ended
// between the creation of m and its Ready.
func (c *core) emptyRepeatedProbe(m *raftpb.Message) {
	if len(m.Entries) == 0 {
		return
	}
	id := appendID{term: m.GetTerm(), index: m.GetIndex()}
	if c.lastAppend[m.GetTo()] == id {
		m.Entries = nil
	}
	c.lastAppend[m.GetTo()] = id
}

// allowRetransmission lets the last entries that were sent to a peer pass emptyRepeatedProbe again if
// the MsgAppResp m acknowledges only what precedes them, as the response to an empty probe does.
func (c *core) allowRetransmission(m *raftpb.Message) {
	if !m.GetReject() && c.lastAppend[m.GetFrom()].index == m.GetIndex() {
		delete(c.lastAppend, m.GetFrom())
	}
}

// isProbing reports whether the leader is waiting for a peer to confirm where its log ends.
func (c *core) isProbing(peer uint64) (probing bool) {
	c.rn.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
		if id == peer {
			probing = progress.State == tracker.StateProbe
		}
	})
	return probing
}
