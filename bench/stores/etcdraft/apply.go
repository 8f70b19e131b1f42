package etcdraft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/bench/target"
)

// update is what a Ready holds for the state machine. Any part of it may be empty.
type update struct {
	snapshot *raftpb.Snapshot
	entries  []*raftpb.Entry  // committed
	reads    []raft.ReadState // confirmed by a quorum
}

// apply brings the state machine up to date, and completes the requests that have waited for that.
func (n *node) apply(u update) error {
	if !raft.IsEmptySnap(u.snapshot) {
		if err := n.restore(u.snapshot); err != nil {
			return err
		}
		n.updateStatus(func(s *target.Status) { s.Snapshots++ })
		n.connectToLearners()
	}
	for _, entry := range u.entries {
		n.appliedTerm = entry.GetTerm()
		switch data := entry.GetData(); {
		case entry.GetType() == raftpb.EntryConfChange:
			if err := n.applyConfChange(entry); err != nil {
				return err
			}
		case len(data) > 0: // a new leader appends an empty entry
			id := requestID(data)
			n.state.apply(data[len(id):])
			n.complete(id, outcome{index: entry.GetIndex()})
		}
		n.updateStatus(func(s *target.Status) { s.Applied = entry.GetIndex() })
	}
	n.releaseReads(u.reads)

	if applied := n.Status().Applied; applied-n.snapshotIndex >= uint64(n.settings.SnapshotCount) {
		return n.takeSnapshot(applied)
	}
	return nil
}

// releaseReads completes the confirmed reads whose index has been applied, and keeps the others.
func (n *node) releaseReads(confirmed []raft.ReadState) {
	n.reads = append(n.reads, confirmed...)
	status := n.Status()
	// The index may be outdated (pitfall "A single voter confirms reads without a check").
	if n.appliedTerm != status.Term {
		return
	}
	for len(n.reads) > 0 && n.reads[0].Index <= status.Applied {
		n.complete(requestID(n.reads[0].RequestCtx), outcome{})
		n.reads = n.reads[1:]
	}
}
