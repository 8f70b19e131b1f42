package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Status describes a replica.
type Status struct {
	ID         uint64 `gauge:"node_id" usage:"id of this node"`
	Role       raft.StateType
	Term       uint64 `gauge:"term" usage:"raft's term"`
	Leader     uint64 `gauge:"leader_id" usage:"id of the leader, 0 if unknown"`
	Commit     uint64 `gauge:"commit_index" usage:"index up to which the log is committed"`
	Applied    uint64 `gauge:"applied_index" usage:"index up to which the store has applied the log"`
	FirstIndex uint64 `gauge:"log_first_index" usage:"index of the first entry in the log"`
	LastIndex  uint64 `gauge:"log_last_index" usage:"index of the last entry of the log"`
	LogBytes   uint64 `gauge:"log_bytes" usage:"size of the log's entries in memory"`
	Membership *kvv1.Membership
	Progress   []Progress // of all nodes, this one included; only on the leader
	Counters   Counters
	Problem    string // why this node refuses its leader; empty if it doesn't

	QueuedCommands  uint64 `gauge:"commands_queued" usage:"commands queued for a proposal"`
	InFlightEntries uint64 `gauge:"entries_in_flight" usage:"entries with commands proposed and not yet committed"`
	AdmittedOps     uint64 `gauge:"operations_admitted" usage:"commands and reads under way"`
	AdmittedBytes   uint64 `gauge:"admitted_bytes" usage:"bytes of the commands under way"`
	AppendLatency   uint64 `gauge:"append_nanos" usage:"time that an append takes to reach this node's log: the shorter of the last two, or longer if one under way takes longer"`
}

// Progress describes the log of a node, as the leader knows it.
type Progress struct {
	ID              uint64
	Learner         bool
	Match           uint64 `gauge:"match_index" usage:"index up to which the peer has the leader's log, on the leader"`
	Replicating     bool   // raft sends entries without waiting for answers
	RecentActive    bool   // heard within an election timeout
	PendingSnapshot uint64 // index of the snapshot being sent; 0 if none
	SilentTicks     uint64 // since the node's last message; 0 for the leader
	Problem         string // reason why the node may never catch up; empty if none
}

// Counters count events since the replica started.
type Counters struct {
	ElectionsWon       uint64 `counter:"elections_won" usage:"times this node became leader"`
	Commands           uint64 `counter:"commands_proposed" usage:"commands accepted for a proposal"`
	Proposals          uint64 `counter:"proposals" usage:"MsgProp messages passed to raft"`
	Entries            uint64 `counter:"entries_proposed" usage:"log entries proposed"`
	Reads              uint64 `counter:"reads" usage:"linearizable reads accepted; the gets of a message count as one"`
	ReadRounds         uint64 `counter:"read_rounds" usage:"ReadIndex rounds begun, for reads or to renew the lease"`
	LeaseReads         uint64 `counter:"lease_reads" usage:"lease reads answered under the lease, without a round"`
	LeaseFallbacks     uint64 `counter:"lease_fallbacks" usage:"lease reads without a lease, which took a ReadIndex round"`
	VotesRejected      uint64 `counter:"votes_rejected" usage:"votes refused within an election timeout after a message from a leader"`
	MessagesRejected   uint64 `counter:"messages_rejected" usage:"raft messages refused"`
	MembershipChanges  uint64 `counter:"membership_changes" usage:"membership changes proposed"`
	SnapshotsTaken     uint64 `counter:"snapshots_taken" usage:"views of the store made for followers"`
	SnapshotsInstalled uint64 `counter:"snapshots_installed" usage:"snapshots installed from a leader"`
	SnapshotsSaved     uint64 `counter:"snapshots_saved" usage:"snapshots written to disk, after which the journal is cut"`
}

// visitProgress calls f for each node. Only a leader knows the progress.
func (c *core) visitProgress(f func(Progress)) {
	if c.role != raft.StateLeader {
		return
	}
	c.rn.WithProgress(func(id uint64, typ raft.ProgressType, p tracker.Progress) {
		out := Progress{
			ID: id, Learner: typ == raft.ProgressTypeLearner, Match: p.Match,
			Replicating: p.State == tracker.StateReplicate, RecentActive: id == c.cfg.ID,
		}
		if id != c.cfg.ID {
			at, calls := c.lastContact[id]
			out.SilentTicks = c.ticks - at
			// Raft clears its own flag once per election timeout, until the next answer.
			out.RecentActive = calls && out.SilentTicks <= uint64(c.cfg.ElectionTicks)
		}
		if p.State == tracker.StateSnapshot {
			out.PendingSnapshot = p.PendingSnapshot
		}
		if c.compactedPast[id] {
			out.Problem = problemLogCompacted
		}
		f(out)
	})
}

// Status returns the current status.
func (c *core) Status() Status {
	s := Status{
		ID: c.cfg.ID, Leader: c.leader, Applied: c.applied,
		LogBytes: c.logBytes(), Membership: c.membership, Counters: c.counters, Problem: c.problem,
		QueuedCommands: uint64(len(c.queue)), InFlightEntries: uint64(len(c.pending)), AppendLatency: uint64(c.appendMonitor.latency()),
	}
	basic := c.rn.BasicStatus()
	s.Role, s.Term, s.Commit = basic.RaftState, basic.GetTerm(), basic.GetCommit()
	s.FirstIndex, _ = c.log.FirstIndex()
	s.LastIndex, _ = c.log.LastIndex()
	c.visitProgress(func(p Progress) { s.Progress = append(s.Progress, p) })
	return s
}
