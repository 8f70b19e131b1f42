package replica

import (
	"cmp"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Status describes a replica at one point in time. Fields with a gauge tag are exported as metrics
// and documented by their usage tag.
type Status struct {
	ID         uint64 `gauge:"node_id" usage:"ID of this node"`
	Term       uint64 `gauge:"term" usage:"current Raft term"`
	Leader     uint64 `gauge:"leader_id" usage:"ID of the leader, or 0 if unknown"`
	Commit     uint64 `gauge:"commit_index" usage:"index of the last committed entry"`
	Applied    uint64 `gauge:"applied_index" usage:"index of the last entry applied to the store"`
	FirstIndex uint64 `gauge:"log_first_index" usage:"index of the first entry in the log"`
	LastIndex  uint64 `gauge:"log_last_index" usage:"index of the last entry in the log"`
	LogBytes   uint64 `gauge:"log_bytes" usage:"estimated memory used by the log's entries"`

	// Role is this node's Raft state, such as leader or follower.
	Role raft.StateType
	// Membership is the latest known membership. It is shared and must not be modified.
	Membership *kvv1.Membership
	// Progress describes every node, including this one. It is only set on the leader.
	Progress []Progress
	// Successors lists the live voters that could take over leadership, best first. It is only set on
	// the leader.
	Successors []uint64
	// Counters counts events since the replica started.
	Counters Counters
	// Problem explains why this node is rejecting its leader, or why it is unfit to lead. It is
	// normally empty.
	Problem string

	QueuedCommands  uint64 `gauge:"commands_queued" usage:"commands waiting to be proposed"`
	InFlightEntries uint64 `gauge:"entries_in_flight" usage:"entries with commands that are proposed but not yet committed"`
	AdmittedOps     uint64 `gauge:"operations_admitted" usage:"commands and reads in flight"`
	AdmittedBytes   uint64 `gauge:"admitted_bytes" usage:"total size of the commands in flight"`
	Overloaded      bool   `gauge:"admission_rejecting" usage:"whether admission control has caused a rejection in the last 3 seconds"`
	LoopWaiting     bool   `gauge:"raft_loop_waiting" usage:"whether raft-loop makes the node wait for its disk right now, during which it does not respond to its peers"`
	AppendLatency   uint64 `gauge:"append_nanos" usage:"latency of appending to the local log: the lower of the last two samples, or the age of the append in flight if that is higher; 0 after 10 seconds without appends"`
}

// Progress is the leader's view of how far a node has replicated the log.
type Progress struct {
	// ID is the node's ID.
	ID uint64
	// Learner reports whether the node is a learner.
	Learner bool
	// Match is the index up to which the node's log is known to match the leader's.
	Match uint64 `gauge:"match_index" usage:"index up to which the peer's log matches the leader's; only reported by the leader"`
	// Replicating reports whether the leader pipelines appends to the node, as opposed to probing
	// its log or sending it a snapshot.
	Replicating bool
	// RecentActive reports whether the leader has heard from the node within an election timeout.
	RecentActive bool
	// NearlyCaughtUp reports whether the node is replicating, and has all that the leader had applied one or
	// two election timeouts ago.
	NearlyCaughtUp bool
	// PendingSnapshot is the index of the snapshot that is being sent to the node, or 0.
	PendingSnapshot uint64
	// SilentTicks is the number of ticks since the node's last message. It is 0 for the leader.
	SilentTicks uint64
	// Problem explains why the node may never catch up. It is normally empty.
	Problem string
}

// hasReached reports whether the node is alive, is replicating, and has the log up to index.
func (p Progress) hasReached(index uint64) bool {
	return p.Replicating && p.RecentActive && p.Match >= index
}

// Counters counts events since the replica started. Each field is exported as a metric and
// documented by its usage tag.
type Counters struct {
	ElectionsWon       uint64 `counter:"elections_won" usage:"times this node became leader"`
	LeadersSuspected   uint64 `counter:"leaders_suspected" usage:"times the leader's connections ended and a new one was refused"`
	Commands           uint64 `counter:"commands_proposed" usage:"commands accepted for proposal"`
	CommandsApplied    uint64 `counter:"commands_applied" usage:"commands from the log that this node has applied to its store"`
	Proposals          uint64 `counter:"proposals" usage:"proposals passed to Raft"`
	Entries            uint64 `counter:"entries_proposed" usage:"log entries proposed"`
	ChunkEntries       uint64 `counter:"chunk_entries_proposed" usage:"log entries proposed that hold a chunk of a large command"`
	Reads              uint64 `counter:"reads" usage:"linearizable reads accepted; all gets in one batch count as one read"`
	ReadRounds         uint64 `counter:"read_rounds" usage:"ReadIndex rounds started, either for reads or to renew the lease"`
	LeaseReads         uint64 `counter:"lease_reads" usage:"lease reads served without a ReadIndex round"`
	LeaseFallbacks     uint64 `counter:"lease_fallbacks" usage:"lease reads that fell back to a ReadIndex round because the leader held no lease"`
	VotesRejected      uint64 `counter:"votes_rejected" usage:"vote requests rejected because this node had heard from a leader within an election timeout"`
	MessagesRejected   uint64 `counter:"messages_rejected" usage:"Raft messages rejected as invalid"`
	MembershipChanges  uint64 `counter:"membership_changes" usage:"membership changes proposed"`
	SnapshotsTaken     uint64 `counter:"snapshots_taken" usage:"snapshots of the store taken to be sent to followers"`
	SnapshotsInstalled uint64 `counter:"snapshots_installed" usage:"snapshots received from a leader and installed"`
	SnapshotsSaved     uint64 `counter:"snapshots_saved" usage:"snapshots saved to disk, each of which allows the WAL to be truncated"`

	BatchedProposals uint64 `counter:"proposals_batched" usage:"proposals with more than one command"`
	DelayedProposals uint64 `counter:"proposals_delayed" usage:"proposals that the batching strategy held back to wait for more commands"`
	PackedEntries    uint64 `counter:"entries_packed" usage:"log entries proposed that hold more than one command"`
	ProbesTruncated  uint64 `counter:"probes_truncated" usage:"appends that probed a follower's log, and were shortened because the transport would have split them"`

	BatchCountReached         uint64 `counter:"batch_count_reached" usage:"proposals that batch-count cut short"`
	BatchSizeReached          uint64 `counter:"batch_size_reached" usage:"proposals that batch-size cut short"`
	LingerReached             uint64 `counter:"linger_reached" usage:"proposals that waited for the whole linger time without filling up"`
	AppendCountReached        uint64 `counter:"append_count_reached" usage:"appends that left entries behind because of append-count"`
	AppendSizeReached         uint64 `counter:"append_size_reached" usage:"appends that left entries behind because of append-size"`
	InflightMessagesReached   uint64 `counter:"inflight_messages_reached" usage:"times inflight-messages held entries back from a quorum, or from a follower that was more than one append behind"`
	InflightBytesReached      uint64 `counter:"inflight_size_reached" usage:"times inflight-bytes held entries back from a quorum, or from a follower that was more than one append behind"`
	InflightReadRoundsReached uint64 `counter:"inflight_read_rounds_reached" usage:"ReadIndex rounds that inflight-read-rounds delayed"`
	LogRetentionReached       uint64 `counter:"log_retention_reached" usage:"compactions of a log that exceeded log-retention"`
	AdmissionBytesReached     uint64 `counter:"admission_size_reached" usage:"requests rejected because of admission-bytes"`
	AdmissionOpsReached       uint64 `counter:"admission_count_reached" usage:"requests rejected because too many operations were in flight"`
	EarlyRetentionReached     uint64 `counter:"early_apply_retention_reached" usage:"appends that had to wait for the leader's WAL despite raft-loop=early-apply, because log-retention limits how far it can be behind"`
	EarlyMemoryReached        uint64 `counter:"early_apply_memory_reached" usage:"appends that had to wait for the leader's WAL despite raft-loop=early-apply, because too little of memory-limit was available"`
}

// visitProgress calls f with the progress of each node. It does nothing unless this node is the
// leader.
func (c *core) visitProgress(f func(Progress)) {
	if c.role != raft.StateLeader {
		return
	}
	c.rn.WithProgress(func(id uint64, typ raft.ProgressType, tracked tracker.Progress) {
		p := Progress{
			ID:           id,
			Learner:      typ == raft.ProgressTypeLearner,
			Match:        tracked.Match,
			Replicating:  tracked.State == tracker.StateReplicate,
			RecentActive: id == c.cfg.ID,
		}
		if id != c.cfg.ID {
			p.SilentTicks = c.ticks - c.lastContact[id]
			// Raft's own RecentActive flag is unsuitable: it is cleared once per election timeout,
			// and stays so until the node's next response.
			p.RecentActive = c.isResponsivePeer(id)
		}
		if tracked.State == tracker.StateSnapshot {
			p.PendingSnapshot = tracked.PendingSnapshot
		}
		p.NearlyCaughtUp = p.hasReached(c.recoveries.earlierApplied)
		p.Problem = c.compactedPast[id]
		f(p)
	})
}

// progressOf returns the progress of a node, if this node is the leader and the other is a member.
func (c *core) progressOf(id uint64) (progress Progress, ok bool) {
	c.visitProgress(func(p Progress) {
		if p.ID == id {
			progress = p
			ok = true
		}
	})
	return progress, ok
}

// Status returns the core's part of the status. Replica.Status adds the rest.
func (c *core) Status() Status {
	basic := c.rn.BasicStatus()
	s := Status{
		ID:              c.cfg.ID,
		Term:            basic.GetTerm(),
		Leader:          c.leader,
		Commit:          basic.GetCommit(),
		Applied:         c.applied,
		LogBytes:        c.logBytes(),
		Role:            basic.RaftState,
		Membership:      c.membership,
		Successors:      c.successors(),
		Counters:        c.counters,
		Problem:         cmp.Or(c.problem, c.withAppendFailure(c.handoverProblem())),
		QueuedCommands:  uint64(len(c.queue) + c.pacer.queued()),
		InFlightEntries: uint64(len(c.pending)),
		LoopWaiting:     c.isWaiting(),
		AppendLatency:   uint64(c.appendMonitor.latency(c.now)),
	}
	s.FirstIndex, _ = c.log.FirstIndex()
	s.LastIndex, _ = c.log.LastIndex()
	c.visitProgress(func(p Progress) { s.Progress = append(s.Progress, p) })
	return s
}
