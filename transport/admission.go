package transport

import (
	"cmp"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"
)

// This file decides which nodes may reach the handler:
//
//   - A member, which the last SetPeers named, may send anything.
//   - A node that SetPeers has dropped may send nothing.
//   - Any other node may be a leader of which this node has not learned yet, so it may send anything but requests.
//     After a restart, a removed node is among these too.
//
// A node that replays its log goes through old memberships, and may drop present members on the way. It needs their
// entries to name them again, and they may need its vote first. So a dropped node counts as one of the others for
// as long as it leads or campaigns with a log that is ahead of this node's.

// droppedNode is a node that SetPeers has left out.
type droppedNode struct {
	Peer

	offered uint64 // its logProgress.offered at its last handshake since
}

// logProgress is what the outgoing messages reveal about this node's log. It is safe for concurrent use.
type logProgress struct {
	offered      atomic.Uint64 // the commit index of the last append, or the last index of the last campaign
	acknowledged atomic.Uint64 // the index in the last acceptance of an append
}

func (p *logProgress) observe(m *pb.Message) {
	switch kind := m.GetType(); {
	case kind == pb.MsgApp:
		p.offered.Store(m.GetCommit())
	case kind == pb.MsgVote || kind == pb.MsgPreVote:
		p.offered.Store(m.GetIndex())
	case kind == pb.MsgAppResp && !m.GetReject():
		p.acknowledged.Store(m.GetIndex())
	}
}

func (p *logProgress) isBehind(index uint64) bool {
	return index > max(p.offered.Load(), p.acknowledged.Load())
}

// checkNotShutOut returns an error if a node of the given cluster may send nothing.
func (t *Transport) checkNotShutOut(clusterID, id uint64) error {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	return t.checkNotShutOutLocked(clusterID, id)
}

func (t *Transport) checkNotShutOutLocked(clusterID, id uint64) error {
	if dropped := t.dropped[id]; dropped.ClusterID != clusterID || t.progress.isBehind(dropped.offered) {
		return nil
	}
	t.undiscoverLocked(id)
	return deniedf("node %d has been removed from the peers of node %d", id, t.selfID)
}

// admit records a valid handshake, unless the caller is shut out. A caller that is no member becomes a peer too,
// so that Raft can respond to it.
func (t *Transport) admit(caller Peer, epoch, offered uint64) error {
	t.peersMu.Lock() // throughout, so that SetPeers can't drop the caller in between
	defer t.peersMu.Unlock()
	if dropped := t.dropped[caller.ID]; dropped.ClusterID == caller.ClusterID {
		t.dropped[caller.ID] = droppedNode{Peer: dropped.Peer, offered: offered}
		caller.Address = cmp.Or(caller.Address, dropped.Address)
	}
	if err := t.checkNotShutOutLocked(caller.ClusterID, caller.ID); err != nil {
		return err
	}
	if restarted := t.handshakes.add(caller, epoch); restarted {
		t.reassembler.forget(caller.ID)
	}
	if caller.Address != "" && !containsID(t.members, caller.ID) && !slices.Contains(t.discovered, caller) {
		t.discovered = append(withoutID(t.discovered, caller.ID), caller)
		t.reconcilePeersLocked()
	}
	return nil
}

// forgetIfGone is called when a connection to a peer has failed. Unless that peer is a member or still has a stream
// to this node, it is not dialed again before its next handshake.
func (t *Transport) forgetIfGone(id uint64) {
	t.peersMu.Lock()
	defer t.peersMu.Unlock()
	if !t.streams.hasOpen(id) {
		t.undiscoverLocked(id)
	}
}

func (t *Transport) undiscoverLocked(id uint64) {
	if containsID(t.discovered, id) {
		t.discovered = withoutID(t.discovered, id)
		t.reconcilePeersLocked()
	}
}

// isForeignRequest reports whether m is a proposal or a request for a leadership transfer that a node other than a
// member has made or relayed. Raft would accept the proposal.
func (t *Transport) isForeignRequest(m *pb.Message, sender uint64) bool {
	if !isRelayed(m) {
		return false
	}
	return t.member(sender).ID == 0 || m.GetFrom() != t.selfID && t.member(m.GetFrom()).ID == 0
}
