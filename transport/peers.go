package transport

import (
	"cmp"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Send sends each message to the peer in its To field, and never waits for the network. If the peer
// is unknown or disconnected, or if its queue is full, Send drops the message, counts it, and reports
// the peer to [Handler.ReportUnreachable]. A MsgSnap starts a transfer in the background, whose
// outcome goes to [Handler.ReportSnapshot]. With Raft's AsyncStorageWrites, pass only the messages
// for other nodes.
//
// The transport reads the messages after Send has returned, and never modifies them. Raft does not
// either, so the messages of a Ready need no copy, and Advance may follow at once. Your own code must
// not modify or reuse an entry, its data, or the data of a snapshot or a proposal, once Raft has it.
// The slice itself may be reused.
func (t *Transport) Send(messages []*pb.Message) {
	peers := *t.peers.Load()
	for _, m := range messages {
		t.progress.observe(m)
		// A former leader forwards a follower's MsgReadIndex with that follower in From. The receiver
		// would reject it as forged, so it is dropped here, and the follower retries.
		if p := peers[m.GetTo()]; p != nil && (m.GetFrom() == t.selfID || isRelayed(m)) {
			p.send(m)
		} else {
			t.dropUnroutable(m)
		}
	}
}

// dropUnroutable counts and reports a message that cannot be sent to any peer.
func (t *Transport) dropUnroutable(m *pb.Message) {
	t.droppedUnknownPeer.Add(1)
	if m.GetType() == pb.MsgSnap {
		t.handler.ReportSnapshot(m.GetTo(), false)
	}
	t.handler.ReportUnreachable(m.GetTo())
}

// AbandonSnapshot cancels the snapshot transfer to a peer, which is then reported to the [Handler] as
// failed. Other messages are not affected. It ignores an unknown peer, does not block, and is safe for
// concurrent use.
func (t *Transport) AbandonSnapshot(id uint64) {
	if p := (*t.peers.Load())[id]; p != nil {
		p.counters.SnapshotsAbandoned.Add(1)
		p.snapshots.cancel()
	}
}

// ResetPeer cancels the snapshot transfer to a peer, drops the messages that are queued for it,
// reports both to the [Handler], and reconnects. When it returns, the transport no longer refers to
// that data, however slow the peer is. It ignores an unknown peer. It is safe for concurrent use, but
// must not be called from a method of the Handler.
func (t *Transport) ResetPeer(id uint64) {
	previous := t.restartPeer(id)
	if previous == nil {
		return
	}
	for _, l := range previous.lanes {
		<-l.done
	}
	previous.snapshots.wait()
	previous.counters.snapshotProblem.Store(nil) // it belongs to a transfer before the canceled one
	t.handler.ReportUnreachable(id)
}

// restartPeer stops a peer and starts a new one in its place. It returns the stopped peer, or nil.
func (t *Transport) restartPeer(id uint64) *peer {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	peers := maps.Clone(*t.peers.Load())
	previous := peers[id]
	if previous == nil || t.isClosed() {
		return nil
	}
	previous.cancel()
	peers[id] = t.startPeer(previous.Peer, previous)
	t.peers.Store(&peers)
	return previous
}

// SetPeers replaces the set of peers. It keeps the connections to unchanged peers, closes all other
// connections, and connects to new peers in the background. An entry for this node is ignored.
// Call it whenever a configuration change or a snapshot has changed the members, learners included.
// SetPeers copies the slice.
//
// Only peers can forward proposals to this node. A node that was a peer and is left out is shut out until it
// is named again. Its other messages pass only while it leads or campaigns with a log that is ahead of this
// node's, so that a node which replays old memberships can still catch up.
func (t *Transport) SetPeers(peers []Peer) {
	clusterID := t.handler.Identity().ClusterID

	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	for _, previous := range t.members {
		t.dropped[previous.ID] = droppedNode{Peer: previous}
	}
	t.members = slices.Clone(peers)
	for i, p := range peers {
		t.members[i].ClusterID = cmp.Or(p.ClusterID, clusterID)
		delete(t.dropped, p.ID)
	}
	t.discovered = slices.DeleteFunc(t.discovered, func(d Peer) bool {
		supersedes := func(p Peer) bool { return p.ID == d.ID || p.Address == d.Address }
		return slices.ContainsFunc(peers, supersedes) || d.ClusterID != clusterID
	})
	t.reconcilePeersLocked()
}

// member returns the membership's entry for a node, or the zero Peer if it is not a member.
func (t *Transport) member(id uint64) Peer {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	for _, p := range t.members {
		if p.ID == id {
			return p
		}
	}
	return Peer{}
}

func containsID(peers []Peer, id uint64) bool {
	return slices.ContainsFunc(peers, func(p Peer) bool { return p.ID == id })
}

func withoutID(peers []Peer, id uint64) []Peer {
	return slices.DeleteFunc(peers, func(p Peer) bool { return p.ID == id })
}

// reconcilePeersLocked starts and stops peers to match t.members and t.discovered. The caller must
// hold t.peersMu.
func (t *Transport) reconcilePeersLocked() {
	if t.isClosed() {
		return
	}
	wanted := slices.Concat(t.members, t.discovered)
	current := *t.peers.Load()
	next := make(map[uint64]*peer)

	for id, p := range current {
		if slices.Contains(wanted, p.Peer) {
			next[id] = p
			continue
		}
		p.cancel()
		if !containsID(wanted, id) {
			t.handshakes.forget(id) // which fails the next frame of each of its streams
			t.reassembler.forget(id)
			t.inbound.cancel(id, deniedf("node %d is no longer a peer of node %d", id, t.selfID))
		}
	}
	for _, info := range wanted {
		if next[info.ID] == nil && info.ID != t.selfID {
			next[info.ID] = t.startPeer(info, current[info.ID])
		}
	}

	t.peers.Store(&next)
	t.updateMaxEntrySize()
}
