package node

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/timer"
	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// peerHandler passes messages and events from the transport to the replica, which takes the reports
// about peers directly.
type peerHandler struct {
	*replica.Replica

	member *localMember
	guard  *splitGuard
	fail   func(error) // stops the node

	admitSnapshot func(*raftpb.Message) error // see capacityMonitor.admitSnapshot
	onMessage     func(from uint64)           // see forward.Forwarder.OnMessage
}

var _ transport.Handler = peerHandler{}

// Identity implements transport.Handler.
func (h peerHandler) Identity() transport.Identity {
	return transport.Identity{
		ClusterID:   h.member.ClusterID(),
		NodeID:      h.member.self.GetId(),
		Incarnation: h.member.self.GetIncarnation(),
		PeerAddress: h.member.self.GetPeerAddress(),
	}
}

// Step implements transport.Handler.
func (h peerHandler) Step(_ context.Context, clusterID uint64, m *raftpb.Message) error {
	if m.GetType() == raftpb.MsgProp { // it would bypass admission control
		return status.Error(codes.PermissionDenied, "MsgProp arrived from the network, but proposal forwarding is disabled")
	}
	if h.guard.whyHeld() != "" {
		return nil // Raft repeats what it still needs
	}
	h.onMessage(m.GetFrom())
	// An empty log accepts only an append that starts at the first entry.
	startsLog := m.GetType() == raftpb.MsgApp && m.GetIndex() == 0 && len(m.GetEntries()) > 0
	return h.member.runInCluster(clusterID, startsLog, func() { h.Replica.Step(m) })
}

// OpenSnapshot implements transport.Handler.
func (h peerHandler) OpenSnapshot(m *raftpb.Message, resumes bool) (io.WriterTo, error) {
	data, ok := h.Replica.OpenSnapshot(m, resumes)
	if !ok {
		return nil, transport.ErrSnapshotReleased
	}
	return data, nil
}

// AcceptSnapshot implements transport.Handler.
func (h peerHandler) AcceptSnapshot(clusterID uint64, m *raftpb.Message) (transport.SnapshotWriter, error) {
	if reason := h.guard.whyHeld(); reason != "" {
		return nil, status.Error(codes.Unavailable, reason)
	}
	if err := h.member.runInCluster(clusterID, true, func() {}); err != nil {
		return nil, err
	}
	sink, err := h.Replica.AcceptSnapshot(m)
	if err != nil {
		return nil, err // avoid a non-nil interface that holds a nil pointer
	}
	if sink.Needed() {
		if err := h.admitSnapshot(m); err != nil {
			sink.Abort()
			return nil, err
		}
	}
	return sink, nil
}

// SetMaxEntrySize implements transport.Handler.
func (h peerHandler) SetMaxEntrySize(bytes uint64) { h.SetMaxEntryBytes(bytes) }

// ReportRejected implements transport.Handler. The cluster has rejected this node because it
// depends on data that the node has lost, so the node must stop.
func (h peerHandler) ReportRejected(err error) {
	h.fail(fmt.Errorf("%s, so %w", h.guard.describeData(), withoutStatus(err)))
}

// peerSet decides which nodes are the transport's peers: the other members, and a leader that has been
// removed. Such a leader still needs responses, because it transfers leadership only once a quorum has
// acknowledged the change (pitfall "StepDownOnRemoval can leave no electable node"). It is safe for
// concurrent use.
type peerSet struct {
	mu             sync.Mutex
	members        []transport.Peer
	leader         uint64
	removedLeaders []transport.Peer // see Node.releaseRemovedLeader
}

func (s *peerSet) setMembers(t *transport.Transport, members []transport.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isLeader := hasID(s.leader)
	if i := slices.IndexFunc(s.members, isLeader); i >= 0 && !slices.ContainsFunc(members, isLeader) {
		s.removedLeaders = append(s.removedLeaders, s.members[i])
	}
	s.members = members
	t.SetPeers(slices.Concat(members, s.removedLeaders))
}

// setLeader returns the ID of the previous leader if that has been removed, and otherwise 0.
func (s *peerSet) setLeader(leader uint64) (removed uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.removedLeaders, hasID(s.leader)) {
		removed = s.leader
	}
	s.leader = leader
	return removed
}

// dropRemovedLeader disconnects from a removed node, unless this node has come to follow it again.
func (s *peerSet) dropRemovedLeader(t *transport.Transport, id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id != s.leader {
		s.removedLeaders = slices.DeleteFunc(s.removedLeaders, hasID(id))
		t.SetPeers(slices.Concat(s.members, s.removedLeaders))
	}
}

func hasID(id uint64) func(transport.Peer) bool {
	return func(p transport.Peer) bool { return p.ID == id }
}

// releaseRemovedLeader disconnects from a removed leader one election timeout after it has been replaced. Its
// successor sends it nothing, so it holds its clients' writes until a response to one of its heartbeats tells
// it the new term.
func (n *Node) releaseRemovedLeader(id uint64) {
	if timer.Sleep(n.ctx, n.cfg.electionTimeout()) == nil {
		n.peers.dropRemovedLeader(n.transport, id)
	}
}

// onMembershipChange is called by the replica for each new membership. It updates the transport's
// peers, and records the cluster ID in the data directory if that hasn't happened yet.
func (n *Node) onMembershipChange(membership *kvv1.Membership) {
	clusterID := membership.GetClusterId()
	peers := make([]transport.Peer, 0, len(membership.GetNodes()))
	for _, member := range membership.GetNodes() {
		if member.GetId() != n.self.GetId() {
			peers = append(peers, transport.Peer{
				ClusterID:   clusterID,
				ID:          member.GetId(),
				Incarnation: member.GetIncarnation(),
				Address:     member.GetPeerAddress(),
			})
		}
	}
	n.peers.setMembers(n.transport, peers)

	if n.disk == nil || n.disk.ClusterID() != 0 || clusterID == 0 {
		return
	}
	if err := n.disk.SetClusterID(clusterID); err != nil {
		n.fail(err)
	}
}

// tooLargeAdvice names the settings that limit the size of an entry, and says how to proceed.
func tooLargeAdvice(cfg Config, peers []transport.PeerStats) string {
	if cfg.ChunkingStrategy().CutsEntries {
		return "No setting raises this limit. Send smaller writes"
	}
	limitingNode := cfg.ID
	limit := cfg.MaxMessageSize
	for _, peer := range peers {
		if peerLimit := setting.Size(peer.ReceiveLimitBytes.Load()); peerLimit > 0 && peerLimit < limit {
			limitingNode = peer.ID
			limit = peerLimit
		}
	}
	return fmt.Sprintf("With chunking=%s an entry must fit into one message, and node %d has max-message-size=%s. "+
		"Set chunking=fragment or a larger max-message-size on all nodes, or send smaller writes",
		cfg.Chunking, limitingNode, limit)
}
