package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// handleReady converts a Ready from Raft into effects.
func (c *core) handleReady(rd raft.Ready, eff *effects) {
	prevRole, prevTerm := c.role, c.term
	if rd.HardState != nil {
		c.term = rd.GetTerm()
		c.committed = rd.GetCommit()
	}
	if c.term != prevTerm {
		c.ackMonitor = ackMonitor{}
		c.flow = flowMonitor{}
		c.acked = ackedIndexes{}
	}
	for _, rs := range rd.ReadStates {
		c.reads.handleReadState(c, rs)
	}

	var voteRequests []*raftpb.Message
	for _, m := range rd.Messages {
		switch {
		case m.GetTo() == raft.LocalAppendThread:
			c.handleAppend(m, eff)
		case m.GetTo() == raft.LocalApplyThread:
			c.handleCommitted(m, eff)
		case m.GetType() == raftpb.MsgVote:
			c.handover.markVoteRequest(m)
			voteRequests = append(voteRequests, m)
		default:
			c.handleOutgoing(m, eff)
		}
	}
	if len(voteRequests) > 0 {
		// Raft would send these immediately, so the other nodes could elect a candidate whose own
		// term is not durable yet. After a crash, it could win the same term again and write
		// different entries with the same term and index (pitfall "A candidate can win before its
		// term is durable"). Campaigning changes the hard state, so this Ready always has an append
		// to wait for.
		eff.storageAppend.Responses = append(eff.storageAppend.Responses, voteRequests...)
		c.postponeRetry()
	}

	if rd.SoftState != nil {
		c.handleSoftState(*rd.SoftState, prevTerm, eff)
	}
	if c.role != prevRole || c.term != prevTerm {
		eff.roleChanged = true
	}
	if c.role == raft.StateLeader {
		c.countFlowLimits(eff)
	}
}

// handleOutgoing records and annotates a message to a peer, and adds it to the effects.
func (c *core) handleOutgoing(m *raftpb.Message, eff *effects) {
	switch m.GetType() { //nolint:exhaustive // other types are sent as they are
	case raftpb.MsgApp:
		c.emptyProbeAfterSnapshot(m)
		c.emptyRepeatedProbe(m)
		c.truncateProbe(m)
		c.ackMonitor.recordSend(m, c.now)
	case raftpb.MsgTimeoutNow:
		c.lease.transferTerm = c.term
		// This message may overtake the append that commits the last configuration change.
		m.Commit = new(c.confIndex)
		if c.isHandingOver() {
			m.RejectHint = new(uint64(isHandover))
		}
	case raftpb.MsgPreVote:
		if c.ticks < c.handover.noCampaignBefore {
			return
		}
		c.failover.consider(m)
	case raftpb.MsgHeartbeat:
		c.attachWaiver(m)
	case raftpb.MsgHeartbeatResp:
		c.attachPromise(m)
	case raftpb.MsgSnap:
		c.snapshots.startTransfer(m)
	}
	c.sent.record(m)
	c.recordSend(m)
	eff.messages = append(eff.messages, m)
}

// handleSoftState handles a change of role or leader. Raft reports a soft state only if it has changed,
// so a node is never the leader both before and after the call. prevTerm is the term before this Ready.
func (c *core) handleSoftState(soft raft.SoftState, prevTerm uint64, eff *effects) {
	isLeader := soft.RaftState == raft.StateLeader
	if c.role == raft.StateLeader {
		c.rejectQueued(ErrNotLeader, eff)
		c.deposedTick = c.ticks
		c.failPendingTick = c.ticks
		if c.term > prevTerm { // another node is campaigning or has already won
			c.failPendingTick += uint64(c.cfg.ElectionTicks)
		}
	}
	if isLeader {
		c.counters.ElectionsWon++
		c.problem = ""
		c.lastProposalTick = c.ticks
		c.pacer.window = newChunkWindow(c.cfg.ChunkSize)
		c.resetBatcher()
		c.handover.startTerm(c.now)
		clear(c.lastSentIndex)
		clear(c.compactedPast)
		clear(c.recoveries.backoffs)
		c.voterBarrierIndex = c.committed + 1 // committed only with the first entry of this term
		c.cfg.Logger.Info("became leader", "term", c.term)
	}

	c.role = soft.RaftState
	if soft.Lead != c.leader {
		c.leader = soft.Lead
		eff.leader = new(soft.Lead)
		c.cfg.Logger.Info("leader changed", "leader", c.leader, "term", c.term)
	}
	if !isLeader && c.leader != raft.None {
		c.snapshots.releaseAll()
	}

	c.maybeFinishTransfer()
	// Only a leader has a change that it has not proposed yet, so this node has just lost its leadership.
	if c.change != nil && !c.change.isProposed() {
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
	c.advanceChange()
}

// handleAppend handles a MsgStorageAppend, which carries entries, hard state or a snapshot to be
// made durable.
func (c *core) handleAppend(m *raftpb.Message, eff *effects) {
	if snap := m.GetSnapshot(); !raft.IsEmptySnap(snap) {
		c.handleSnapshot(snap.GetMetadata(), eff)
	}
	c.assignIndexes(m.GetEntries())
	if entries := m.GetEntries(); len(entries) > 0 {
		c.appendMonitor.start(entries[len(entries)-1].GetIndex(), c.now)
	}
	eff.storageAppend = m
}

// handleCommitted handles a MsgStorageApply. It matches the committed entries with the writes that
// are waiting for them, and hands both to the store.
func (c *core) handleCommitted(m *raftpb.Message, eff *effects) {
	task := &applyTask{entries: m.GetEntries(), message: m, committedAt: c.now.Sub(c.startTime)}
	if n := len(task.entries); n > 0 {
		c.histograms.ApplyLag.Record(int64(task.entries[n-1].GetIndex() - c.applied))
	}

	for i, e := range task.entries {
		if e.GetTerm() > c.committedTerm {
			c.advanceCommittedTerm(e.GetTerm(), eff)
		}
		if e.GetType() != raftpb.EntryNormal {
			c.applyConfChange(e, task, eff)
			c.lease.expiry = time.Time{}
		}

		if len(c.pending) == 0 || c.pending[0].index != e.GetIndex() {
			continue
		}
		p := c.popPending()
		if p.term != e.GetTerm() { // the proposal was overwritten by an entry from an earlier term
			eff.failedWrites = append(eff.failedWrites, failedWrites{refs: p.refs, bytes: p.bytes, err: ErrNotLeader})
			continue
		}
		if p.chunk.size > 0 && p.term == c.term {
			c.pacer.window.committed(p.chunk, task.committedAt)
		}
		if len(p.refs) == 0 {
			p.free()
			continue
		}
		if task.pending == nil {
			task.pending = make([]*pendingEntry, len(task.entries))
		}
		task.pending[i] = p
		split := p.splitCommit(task.committedAt)
		c.histograms.Commit.RecordN(int64(split.total()), uint64(len(p.refs)))
		networkTime := max(task.committedAt-p.proposedAt-split.disk, p.roundTrip)
		entry := committedEntry{writes: len(p.refs), networkTime: networkTime}
		c.batcher.committed(c.batchState(c.queue), entry)
	}
	eff.applyTasks = append(eff.applyTasks, task)
}

// advanceCommittedTerm records that the first entry of a term was committed. Terms never decrease
// along a log, so proposals from earlier terms can no longer be committed, and fail.
func (c *core) advanceCommittedTerm(term uint64, eff *effects) {
	c.committedTerm = term
	c.failPending(term, ErrNotLeader, eff)

	proposedEarlier := c.change != nil && c.change.isProposed() && c.change.term < term
	if proposedEarlier && !isJoint(c.membership) && !c.isChangeInEffect() {
		c.finishChange(ErrNotLeader)
	}
}
