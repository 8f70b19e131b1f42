package etcdraft

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/bench/target"
)

// run is the loop of the library's README. It returns nil once ctx is done.
func (n *node) run(ctx context.Context) error {
	// Node 1 campaigns at once, and the others wait for its first term, so it wins the first election.
	hasCampaigned := func() bool { return n.Status().Term > bootstrapTerm }
	if n.host.ID == 1 && !hasCampaigned() {
		if err := n.raft.Campaign(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}

	ticker := time.NewTicker(n.settings.Tick)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if n.host.ID == 1 || hasCampaigned() {
				n.raft.Tick()
			}
		case rd := <-n.raft.Ready():
			if err := n.handleReady(&rd); err != nil {
				return err
			}
			n.raft.Advance()
		case <-ctx.Done():
			return nil
		}
	}
}

func (n *node) handleReady(rd *raft.Ready) error {
	n.updateStatus(func(s *target.Status) {
		if rd.SoftState != nil {
			s.IsLeader = rd.RaftState == raft.StateLeader
		}
		s.Term = max(s.Term, rd.GetTerm()) // 0 if the hard state has not changed
	})

	// A leader may write to its disk in parallel with its followers: section 10.2.1 of the Raft thesis.
	// Any other node must first store what its messages promise.
	var early, late []*raftpb.Message
	if n.Status().IsLeader {
		early = rd.Messages
	} else {
		late = rd.Messages
	}
	if err := n.transport.send(early); err != nil {
		return err
	}
	if err := n.save(rd); err != nil {
		return err
	}
	if err := n.transport.send(late); err != nil {
		return err
	}

	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := n.restore(rd.Snapshot); err != nil {
			return err
		}
	}
	n.apply(rd.CommittedEntries)
	n.releaseReads(rd.ReadStates)
	return n.snapshotIfDue()
}

// apply applies committed entries, each of which is a requestID and a put. The members never change.
func (n *node) apply(entries []*raftpb.Entry) {
	for _, entry := range entries {
		if data := entry.GetData(); len(data) > 0 { // a new leader appends an empty entry
			id := requestID(data)
			n.state.apply(data[len(id):])
			n.complete(id, nil)
		}
		n.updateStatus(func(s *target.Status) { s.Applied = entry.GetIndex() })
	}
}

// releaseReads completes the confirmed reads whose index has been applied, and keeps the others.
func (n *node) releaseReads(confirmed []raft.ReadState) {
	n.reads = append(n.reads, confirmed...)
	applied := n.Status().Applied
	for len(n.reads) > 0 && n.reads[0].Index <= applied {
		n.complete(requestID(n.reads[0].RequestCtx), nil)
		n.reads = n.reads[1:]
	}
}
