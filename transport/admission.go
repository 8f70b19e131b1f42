package transport

import (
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
// A node that replays its log goes through old memberships, and may drop its present leader on the way. Only that
// leader can give it the entry that names the leader again. So a dropped node is let back in, as one of the others,
// if it has led the cluster beyond the end of this node's log.

// logProgress is what the outgoing messages reveal about this node's log. It is safe for concurrent use.
type logProgress struct {
	leaderCommit atomic.Uint64 // the commit index in the last append
	acknowledged atomic.Uint64 // the index in the last acceptance of an append
}

func (p *logProgress) observe(m *pb.Message) {
	switch {
	case m.GetType() == pb.MsgApp:
		p.leaderCommit.Store(m.GetCommit())
	case m.GetType() == pb.MsgAppResp && !m.GetReject():
		p.acknowledged.Store(m.GetIndex())
	}
}

func (p *logProgress) isBehind(commit uint64) bool {
	return commit > max(p.leaderCommit.Load(), p.acknowledged.Load())
}

// admit records a valid handshake, unless the caller is shut out. A caller that is no member becomes a peer too,
// so that Raft can respond to it.
func (t *Transport) admit(caller Peer, epoch, leaderCommit uint64) error {
	t.peersMu.Lock() // throughout, so that SetPeers can't drop the caller in between
	defer t.peersMu.Unlock()
	if t.dropped[caller.ID] == caller.ClusterID && !t.progress.isBehind(leaderCommit) {
		return deniedf("node %d has been removed from the peers of node %d", caller.ID, t.selfID)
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
	if containsID(t.discovered, id) && !t.streams.hasOpen(id) {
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
