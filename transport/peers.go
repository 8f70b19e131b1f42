package transport

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Send queues messages to the peers in their To fields and never blocks. It drops and
// counts messages that don't fit a peer's queue or are for an unknown peer, and reports
// the peer through Handler.ReportUnreachable. Neither side may modify the messages
// afterwards, nor the entries that they share with the raft log. A MsgSnap becomes a
// stream of chunks from Handler.OpenSnapshot.
func (t *Transport) Send(messages []*pb.Message) {
	peers := *t.peers.Load()
	for _, m := range messages {
		// Raft forwards requests of other nodes in their name, which the receiver would
		// refuse as forged. The original node tries again.
		if p := peers[m.GetTo()]; p != nil && m.GetFrom() == t.self {
			p.send(m)
		} else {
			t.drop(m)
		}
	}
}

// drop reports a message for an unknown peer.
func (t *Transport) drop(m *pb.Message) {
	t.unknownDropped.Add(1)
	if m.GetType() == pb.MsgSnap {
		t.handler.ReportSnapshot(m.GetTo(), false)
	}
	t.handler.ReportUnreachable(m.GetTo())
}

// SetPeers replaces the set of peers, without this node. It keeps connections to remaining
// peers and closes the others, and all of other clusters.
func (t *Transport) SetPeers(peers []Peer) {
	own := t.handler.Identity().ClusterID
	t.setting.Lock()
	defer t.setting.Unlock()
	t.members = slices.Clone(peers)
	t.callers = slices.DeleteFunc(t.callers, func(c Peer) bool {
		replaced := func(p Peer) bool { return p.ID == c.ID || p.Address == c.Address }
		return slices.ContainsFunc(peers, replaced) || c.ClusterID != own
	})
	t.connect()
}

// member returns the entry of a node in the membership, or an empty one.
func (t *Transport) member(id uint64) Peer {
	t.setting.Lock()
	defer t.setting.Unlock()
	for _, p := range t.members {
		if p.ID == id {
			return p
		}
	}
	return Peer{}
}

// learn makes a non-member that called this node a peer, so that raft can answer it.
func (t *Transport) learn(caller Peer) {
	t.setting.Lock()
	defer t.setting.Unlock()
	if caller.Address == "" || has(t.members, caller.ID) || slices.Contains(t.callers, caller) {
		return
	}
	t.callers = append(slices.DeleteFunc(t.callers, func(c Peer) bool { return c.ID == caller.ID }), caller)
	t.connect()
}

func has(peers []Peer, id uint64) bool {
	return slices.ContainsFunc(peers, func(p Peer) bool { return p.ID == id })
}

// connect updates the peers to match members and callers. The caller holds t.setting.
func (t *Transport) connect() {
	t.mu.Lock()
	closed := t.closed
	t.mu.Unlock()
	if closed {
		return
	}
	old, now := *t.peers.Load(), make(map[uint64]*peer)
	wanted := slices.Concat(t.members, t.callers)
	for id, p := range old {
		if slices.Contains(wanted, p.Peer) {
			now[id] = p
			continue
		}
		p.cancel()
		if !has(wanted, id) {
			t.handshakes.forget(id)
			t.reassembler.forget(id)
		}
	}
	for _, d := range wanted {
		if now[d.ID] != nil || d.ID == t.self {
			continue
		}
		now[d.ID] = t.newPeer(d, old[d.ID])
	}
	t.peers.Store(&now)
	t.updateLimit(nil, 0)
}

// sorted returns the peers in order of id.
func (t *Transport) sorted() []*peer {
	return slices.SortedFunc(maps.Values(*t.peers.Load()), func(a, b *peer) int { return cmp.Compare(a.ID, b.ID) })
}

// SetFaults changes the faults for the given peers, or for all current and future peers if
// there are none. What is on the link arrives at once. After an error nothing has changed.
func (t *Transport) SetFaults(ids []uint64, f Faults) error {
	if err := f.Validate(); err != nil {
		return err
	}
	t.setting.Lock()
	defer t.setting.Unlock()
	peers := *t.peers.Load()
	known := slices.Sorted(maps.Keys(peers))
	for _, id := range ids {
		if peers[id] == nil {
			return fmt.Errorf("node %d is not a peer; the peers are %d", id, known)
		}
	}
	if len(ids) == 0 {
		t.faults, ids = f, known
	}
	for _, id := range ids {
		peers[id].link.setFaults(t.self, id, f)
	}
	return nil
}

// PeerStats returns the counters of each peer, in order of id.
func (t *Transport) PeerStats() []PeerStats {
	var stats []PeerStats
	for _, p := range t.sorted() {
		stats = append(stats, p.stats())
	}
	return stats
}
