package transport

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// ProtocolVersion is the version of what nodes send to each other, and of the entries and snapshots that they
// keep. They refuse peers with another one. TestProtocol in package node says when to change it.
const ProtocolVersion = 3

// CheckProtocolVersion refuses a node that speaks another protocol.
func CheckProtocolVersion(node uint64, protocol uint32) error {
	if protocol == ProtocolVersion {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "node %d is of another build: it speaks protocol %d, not %d. "+
		"To change a cluster's build, save its data by raftkv scan, and load it into a new cluster",
		node, protocol, ProtocolVersion)
}

// checkHello decides whether this node accepts a caller. known is the caller's entry in the
// membership, if it has one. Others are accepted too, because this node may have to learn from
// them that it was added.
//
// fatal means that this node must stop, because another cluster knows its id with another
// incarnation: it restarted without its data. It could vote twice, and its log is shorter than
// the leader believes. It must stop even if it has made itself a cluster since, but not if other
// nodes belong to that: then the caller has an outdated address.
func checkHello(self Identity, known Peer, r *transportv1.HelloRequest) (fatal bool, err error) {
	switch {
	case r.GetProtocol() != ProtocolVersion:
		return false, CheckProtocolVersion(r.GetFrom(), r.GetProtocol())
	case r.GetFrom() == 0 || r.GetFrom() >= reservedIDs || r.GetFrom() == self.NodeID:
		return false, deniedf("Hello from node id %d at node %d", r.GetFrom(), self.NodeID)
	case r.GetReceiveLimitBytes() < MinReceiveLimit:
		return false, invalidf("receive limit %d is below the minimum %d", r.GetReceiveLimitBytes(), MinReceiveLimit)
	case r.GetClusterId() == 0:
		return false, invalidf("Hello from node %d without a cluster", r.GetFrom())
	case r.GetTo() != self.NodeID:
		return false, status.Errorf(codes.FailedPrecondition, "this is node %d, not node %d", self.NodeID, r.GetTo())
	case r.GetToIncarnation() != 0 && r.GetToIncarnation() != self.Incarnation && (self.ClusterID == 0 || self.SoleMember):
		return true, errForgotten(self.NodeID)
	case self.ClusterID != 0 && r.GetClusterId() != self.ClusterID:
		return false, errWrongCluster(self, r.GetClusterId())
	case r.GetToIncarnation() != 0 && r.GetToIncarnation() != self.Incarnation:
		return false, errForgotten(self.NodeID)
	case known.Incarnation != 0 && r.GetFromIncarnation() != known.Incarnation:
		return false, errForgotten(r.GetFrom())
	}
	return false, nil
}

func errWrongCluster(self Identity, cluster uint64) error {
	return status.Errorf(codes.FailedPrecondition, "node %d is in cluster %016x, not %016x: remove node %d from the latter, "+
		"unless it has data of that elsewhere", self.NodeID, self.ClusterID, cluster, self.NodeID)
}

// errForgotten refuses a node that lost its memory.
func errForgotten(id uint64) error {
	return status.Errorf(codes.FailedPrecondition,
		"node %d restarted without its data: if a folder has it, start the node with that (--storage wal, --data-dir). "+
			"Otherwise remove node %d, add it again under a new id. If a majority lost its data, raftkv cluster status "+
			"says how to save the rest", id, id)
}

// checkHelloResponse checks that the caller reached the intended node.
func checkHelloResponse(peer Peer, r *transportv1.HelloResponse) error {
	switch {
	case r.GetProtocol() != ProtocolVersion:
		return CheckProtocolVersion(peer.ID, r.GetProtocol())
	case r.GetNode() != peer.ID:
		return status.Errorf(codes.FailedPrecondition, "%s is node %d, not node %d", peer.Address, r.GetNode(), peer.ID)
	case r.GetClusterId() != 0 && r.GetClusterId() != peer.ClusterID:
		return errWrongCluster(Identity{NodeID: peer.ID, ClusterID: r.GetClusterId()}, peer.ClusterID)
	case peer.Incarnation != 0 && r.GetIncarnation() != peer.Incarnation:
		return errForgotten(peer.ID)
	case r.GetReceiveLimitBytes() < MinReceiveLimit:
		return status.Errorf(codes.FailedPrecondition, "node %d has receive limit %d, below the minimum %d", peer.ID,
			r.GetReceiveLimitBytes(), MinReceiveLimit)
	}
	return nil
}

// handshakeTable remembers the nodes that said Hello.
type handshakeTable struct {
	mu     sync.Mutex
	byNode map[uint64]handshake
}

// handshake is one incarnation of a node in one cluster, with the epochs of its first and its last
// connection.
type handshake struct {
	Peer

	first, last uint64
}

// epochSlack exceeds the number of connections that a node opens at the same time. Their
// Hellos arrive in any order.
const epochSlack = 1 << 20

// add records an epoch. restarted reports that the node was known with another incarnation or
// cluster, or that its clock was set back before it started.
func (s *handshakeTable) add(from Peer, epoch uint64) (restarted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, known := s.byNode[from.ID]
	another := c.Incarnation != from.Incarnation || c.ClusterID != from.ClusterID
	restarted = known && (another || epoch+epochSlack < c.last)
	if restarted || !known {
		c.first, c.last = epoch, epoch
	}
	s.byNode[from.ID] = handshake{from, min(c.first, epoch), max(c.last, epoch)}
	return restarted
}

// clusterID returns the cluster of a node's connection; 0 if it is unknown.
func (s *handshakeTable) clusterID(node, epoch uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byNode[node]; c.first <= epoch && epoch <= c.last {
		return c.ClusterID
	}
	return 0
}

// address returns where a caller can be reached, as of its last Hello; "" if it is unknown.
func (s *handshakeTable) address(node uint64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byNode[node].Address
}

func (s *handshakeTable) forget(node uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byNode, node)
}
