package node

import (
	"cmp"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// peerHandler passes messages and events from the transport to the replica.
type peerHandler struct {
	*replica.Replica

	n *Node
}

var _ transport.Handler = peerHandler{}

// Identity implements transport.Handler.
func (h peerHandler) Identity() transport.Identity {
	return transport.Identity{
		ClusterID:   h.n.clusterID(),
		NodeID:      h.n.self.GetId(),
		Incarnation: h.n.self.GetIncarnation(),
		PeerAddress: h.n.self.GetPeerAddress(),
		SoleMember:  len(h.n.replica.Membership().GetNodes()) == 1,
	}
}

// Step implements transport.Handler.
func (h peerHandler) Step(clusterID uint64, m *raftpb.Message) error {
	// An empty log accepts only an append that starts at the first entry.
	startsLog := m.GetType() == raftpb.MsgApp && m.GetIndex() == 0 && len(m.GetEntries()) > 0
	return h.n.runInCluster(clusterID, startsLog, func() { h.Replica.Step(m) })
}

// runInCluster calls f if this node belongs to the given cluster or to none, and otherwise fails.
// startsLog means that f gives the node its first entries, which binds the node to that cluster.
// This ensures that a log never mixes the entries of two clusters.
func (n *Node) runInCluster(clusterID uint64, startsLog bool, f func()) error {
	ownID := n.clusterID()
	if ownID == 0 {
		// Hold the lock until f returns, so that a message from another cluster can't get ahead of it.
		n.joinLock <- struct{}{}
		defer func() { <-n.joinLock }()
		if ownID = n.clusterID(); ownID == 0 && startsLog {
			if n.disk != nil {
				if err := n.disk.SetClusterID(clusterID); err != nil {
					return err
				}
			}
			n.joinedClusterID.Store(clusterID)
		}
	}
	if ownID != 0 && ownID != clusterID {
		return status.Errorf(codes.FailedPrecondition, "node %d has joined cluster %016x, not %016x",
			n.ID(), ownID, clusterID)
	}
	f()
	return nil
}

// AcceptSnapshot implements transport.Handler.
func (h peerHandler) AcceptSnapshot(clusterID uint64, m *raftpb.Message) (transport.SnapshotWriter, error) {
	if err := h.n.runInCluster(clusterID, true, func() {}); err != nil {
		return nil, err
	}
	sink, err := h.n.replica.AcceptSnapshot(m)
	if err != nil {
		return nil, err // avoid a non-nil interface that holds a nil pointer
	}
	return sink, nil
}

// SetMaxEntrySize implements transport.Handler.
func (h peerHandler) SetMaxEntrySize(bytes uint64) { h.n.replica.SetMaxEntryBytes(bytes) }

// ReportRejected implements transport.Handler. The cluster has rejected this node because it
// depends on data that the node has lost, so the node must stop.
func (h peerHandler) ReportRejected(err error) { h.n.failWithStatus(err) }

// failWithStatus is like fail, but reduces a gRPC status to its message.
func (n *Node) failWithStatus(err error) {
	if st, ok := status.FromError(err); ok {
		err = errors.New(st.Message())
	}
	n.fail(err)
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
	n.transport.SetPeers(peers)

	if n.disk == nil || n.disk.ClusterID() != 0 || clusterID == 0 {
		return
	}
	if err := n.disk.SetClusterID(clusterID); err != nil {
		n.fail(err)
	}
}

// clusterID returns the ID of this node's cluster, or 0 if it is in none. A node that has restarted
// or has just joined knows the ID before it has applied its log.
func (n *Node) clusterID() uint64 {
	return cmp.Or(n.replica.Membership().GetClusterId(), n.joinedClusterID.Load())
}

// leaderHint returns the ID and address of the leader. They are zero if the leader is unknown.
func (n *Node) leaderHint() *kvv1.NotLeader {
	id := n.replica.Leader()
	return &kvv1.NotLeader{LeaderId: id, LeaderAddress: n.replica.Membership().Member(id).GetAddress()}
}

// tooLargeAdvice names the settings that limit the size of an entry, and says how to proceed.
func (n *Node) tooLargeAdvice() string {
	if n.cfg.Chunking == transport.ChunkingFragment {
		return "No setting raises this limit. Send smaller writes"
	}
	limitingNode := n.ID()
	limit := n.cfg.MaxMessageSize
	for _, peer := range n.transport.PeerStats() {
		if peerLimit := setting.Size(peer.ReceiveLimitBytes.Load()); peerLimit > 0 && peerLimit < limit {
			limitingNode = peer.ID
			limit = peerLimit
		}
	}
	return fmt.Sprintf("With chunking=%s an entry must fit into one message, and node %d has max-message-size=%s. "+
		"Set chunking=fragment or a larger max-message-size on all nodes, or send smaller writes",
		n.cfg.Chunking, limitingNode, limit)
}
