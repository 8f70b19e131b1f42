package etcdraft

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/bench/target"
)

// The log and the snapshot stay in a raft.MemoryStorage, which survives a restart in Host.Saved. Each
// write calls Host.Sync where a WAL would call fsync.

// A new cluster starts from an empty snapshot with this index and term.
const (
	bootstrapIndex = 1
	bootstrapTerm  = 1
)

// openStorage recovers the node from its storage, which it creates at the first start.
func (n *node) openStorage() error {
	if n.host.Saved == nil {
		storage, err := n.newStorage()
		if err != nil {
			return err
		}
		n.host.Saved = storage
	}
	n.storage = n.host.Saved.(*raft.MemoryStorage)

	hardState, _, err := n.storage.InitialState()
	if err != nil {
		return err
	}
	n.updateStatus(func(s *target.Status) { s.Term = hardState.GetTerm() })
	snapshot, err := n.storage.Snapshot()
	if err != nil {
		return err
	}
	return n.restore(snapshot)
}

// newStorage returns a storage whose snapshot lists the members, as RawNode.Bootstrap recommends.
func (n *node) newStorage() (*raft.MemoryStorage, error) {
	data, err := n.state.encode()
	if err != nil {
		return nil, err
	}
	index, term := new(uint64(bootstrapIndex)), new(uint64(bootstrapTerm))
	metadata := &raftpb.SnapshotMetadata{Index: index, Term: term, ConfState: n.members()}
	storage := raft.NewMemoryStorage()
	return storage, errors.Join(
		storage.ApplySnapshot(&raftpb.Snapshot{Metadata: metadata, Data: data}),
		storage.SetHardState(&raftpb.HardState{Commit: index, Term: term}),
	)
}

func (n *node) members() *raftpb.ConfState {
	members := new(raftpb.ConfState)
	for i := range n.host.Peers {
		members.Voters = append(members.Voters, uint64(i)+1)
	}
	return members
}

// save stores the snapshot, the entries and the hard state of a Ready with one fsync.
func (n *node) save(rd *raft.Ready) error {
	hasSnapshot := !raft.IsEmptySnap(rd.Snapshot)
	if rd.MustSync || hasSnapshot { // a new commit index alone needs none
		size := len(rd.Snapshot.GetData())
		for _, entry := range rd.Entries {
			size += len(entry.GetData())
		}
		n.host.Sync(size)
	}

	if hasSnapshot {
		if err := n.storage.ApplySnapshot(rd.Snapshot); err != nil {
			return err
		}
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		if err := n.storage.SetHardState(rd.HardState); err != nil {
			return err
		}
	}
	return n.storage.Append(rd.Entries)
}

// restore replaces the state machine with a snapshot.
func (n *node) restore(snapshot *raftpb.Snapshot) error {
	if err := n.state.decode(snapshot.GetData()); err != nil {
		return err
	}
	n.snapshotIndex = snapshot.GetMetadata().GetIndex()
	n.updateStatus(func(s *target.Status) { s.Applied = n.snapshotIndex })
	return nil
}

// snapshotIfDue saves a snapshot and compacts the log. As in raftexample, the loop waits for that, and
// disregards what the followers still need.
func (n *node) snapshotIfDue() error {
	applied := n.Status().Applied
	if applied-n.snapshotIndex < uint64(n.settings.SnapshotCount) {
		return nil
	}
	data, err := n.state.encode()
	if err != nil {
		return err
	}
	n.host.Sync(len(data))
	if _, err := n.storage.CreateSnapshot(applied, n.members(), data); err != nil {
		return err
	}
	n.snapshotIndex = applied

	retained := min(applied, uint64(n.settings.CatchUpEntries))
	if err := n.storage.Compact(applied - retained); !errors.Is(err, raft.ErrCompacted) {
		return err
	}
	return nil
}
