package node

import (
	"cmp"
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// peerHandler connects the transport to the replica.
type peerHandler struct {
	*replica.Replica

	n *Node
}

var _ transport.Handler = peerHandler{}

// Identity implements transport.Handler.
func (h peerHandler) Identity() transport.Identity {
	return transport.Identity{
		ClusterID: h.n.clusterID(), NodeID: h.n.self.GetId(), Incarnation: h.n.self.GetIncarnation(),
		PeerAddress: h.n.self.GetPeerAddress(), SoleMember: len(h.n.replica.Membership().GetNodes()) == 1,
	}
}

// Step implements transport.Handler.
func (h peerHandler) Step(cluster uint64, m *raftpb.Message) error {
	// An empty log takes only entries from its beginning.
	begins := m.GetType() == raftpb.MsgApp && m.GetIndex() == 0 && len(m.GetEntries()) > 0
	return h.n.runInCluster(cluster, begins, func() { h.Replica.Step(m) })
}

// runInCluster runs f if this node belongs to a cluster or to none. joins says that f begins the log:
// from then on it belongs to the cluster. So a log has the entries of one cluster only.
func (n *Node) runInCluster(cluster uint64, joins bool, f func()) error {
	own := n.clusterID()
	if own == 0 {
		n.joining <- struct{}{} // f must come before another cluster's
		defer func() { <-n.joining }()
		if own = n.clusterID(); own == 0 && joins {
			if n.disk != nil {
				if err := n.disk.SetClusterID(cluster); err != nil {
					return err
				}
			}
			n.joined.Store(cluster)
		}
	}
	if own != 0 && own != cluster {
		return status.Errorf(codes.FailedPrecondition, "node %d has joined cluster %016x, not %016x", n.ID(), own, cluster)
	}
	f()
	return nil
}

// AcceptSnapshot implements transport.Handler.
func (h peerHandler) AcceptSnapshot(cluster uint64, m *raftpb.Message) (transport.SnapshotWriter, error) {
	if err := h.n.runInCluster(cluster, true, func() {}); err != nil {
		return nil, err
	}
	sink, err := h.n.replica.AcceptSnapshot(m)
	if err != nil {
		return nil, err // don't return a nil *SnapshotSink in the interface
	}
	return sink, nil
}

// SetMaxEntrySize implements transport.Handler.
func (h peerHandler) SetMaxEntrySize(bytes uint64) { h.n.replica.SetMaxEntryBytes(bytes) }

// ReportRejected implements transport.Handler. The cluster relies on data that this node has lost,
// so the node must stop.
func (h peerHandler) ReportRejected(err error) {
	if st, ok := status.FromError(err); ok {
		err = errors.New(st.Message())
	}
	h.n.fail(err)
}

// membershipChanged is called by the replica for each new membership.
func (n *Node) membershipChanged(m *kvv1.Membership) {
	peers := make([]transport.Peer, 0, len(m.GetNodes()))
	for _, member := range m.GetNodes() {
		if member.GetId() != n.self.GetId() {
			peers = append(peers, transport.Peer{
				ClusterID: m.GetClusterId(), ID: member.GetId(), Incarnation: member.GetIncarnation(),
				Address: member.GetPeerAddress(),
			})
		}
	}
	n.transport.SetPeers(peers)
	if n.disk == nil || n.disk.ClusterID() != 0 || m.GetClusterId() == 0 {
		return
	}
	if err := n.disk.SetClusterID(m.GetClusterId()); err != nil {
		n.fail(err)
	}
}

// clusterID returns the id of this node's cluster, 0 if it is in none. A node knows it before it has
// applied its log: from its data folder, or because it has just joined.
func (n *Node) clusterID() uint64 {
	return cmp.Or(n.replica.Membership().GetClusterId(), n.joined.Load())
}

// notLeader returns the leader known to this node.
func (n *Node) notLeader() *kvv1.NotLeader {
	id := n.replica.Leader()
	return &kvv1.NotLeader{LeaderId: id, LeaderAddress: n.replica.Membership().Member(id).GetAddress()}
}
