package transport

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// Protocol is the version of what nodes send to each other, and of the entries and snapshots that they
// keep. They refuse peers with another one. TestProtocol in package node says when to change it.
const Protocol = 3

// CheckProtocol refuses a node that speaks another protocol.
func CheckProtocol(node uint64, protocol uint32) error {
	if protocol == Protocol {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "node %d is of another build: it speaks protocol %d, not %d. "+
		"To change a cluster's build, save its data by raftkv scan, and load it into a new cluster",
		node, protocol, Protocol)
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
	case r.GetProtocol() != Protocol:
		return false, CheckProtocol(r.GetFrom(), r.GetProtocol())
	case r.GetFrom() == 0 || r.GetFrom() >= reservedIDs || r.GetFrom() == self.Node:
		return false, deniedf("Hello from node id %d at node %d", r.GetFrom(), self.Node)
	case r.GetReceiveLimitBytes() < MinLimit:
		return false, invalidf("receive limit %d is below the minimum %d", r.GetReceiveLimitBytes(), MinLimit)
	case r.GetClusterId() == 0:
		return false, invalidf("Hello from node %d without a cluster", r.GetFrom())
	case r.GetTo() != self.Node:
		return false, status.Errorf(codes.FailedPrecondition, "this is node %d, not node %d", self.Node, r.GetTo())
	case r.GetToIncarnation() != 0 && r.GetToIncarnation() != self.Incarnation && (self.ClusterID == 0 || self.Alone):
		return true, errForgotten(self.Node)
	case self.ClusterID != 0 && r.GetClusterId() != self.ClusterID:
		return false, errForeign(self, r.GetClusterId())
	case r.GetToIncarnation() != 0 && r.GetToIncarnation() != self.Incarnation:
		return false, errForgotten(self.Node)
	case known.Incarnation != 0 && r.GetFromIncarnation() != known.Incarnation:
		return false, errForgotten(r.GetFrom())
	}
	return false, nil
}

func errForeign(self Identity, cluster uint64) error {
	return status.Errorf(codes.FailedPrecondition, "node %d is in cluster %016x, not %016x: remove node %d from the latter, "+
		"unless it has data of that elsewhere", self.Node, self.ClusterID, cluster, self.Node)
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
	case r.GetProtocol() != Protocol:
		return CheckProtocol(peer.ID, r.GetProtocol())
	case r.GetNode() != peer.ID:
		return status.Errorf(codes.FailedPrecondition, "%s is node %d, not node %d", peer.Address, r.GetNode(), peer.ID)
	case r.GetClusterId() != 0 && r.GetClusterId() != peer.Cluster:
		return errForeign(Identity{Node: peer.ID, ClusterID: r.GetClusterId()}, peer.Cluster)
	case peer.Incarnation != 0 && r.GetIncarnation() != peer.Incarnation:
		return errForgotten(peer.ID)
	case r.GetReceiveLimitBytes() < MinLimit:
		return status.Errorf(codes.FailedPrecondition, "node %d has receive limit %d, below the minimum %d", peer.ID,
			r.GetReceiveLimitBytes(), MinLimit)
	}
	return nil
}

// handshakes remembers the nodes that said Hello.
type handshakes struct {
	mu     sync.Mutex
	byNode map[uint64]caller
}

// caller is one incarnation of a node in one cluster, with the epochs of its first and its last
// connection.
type caller struct {
	Peer

	first, last uint64
}

// epochSlack exceeds the number of connections that a node opens at the same time. Their
// Hellos arrive in any order.
const epochSlack = 1 << 20

// add records an epoch. restarted reports that the node was known with another incarnation or
// cluster, or that its clock was set back before it started.
func (s *handshakes) add(from Peer, epoch uint64) (restarted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, known := s.byNode[from.ID]
	another := c.Incarnation != from.Incarnation || c.Cluster != from.Cluster
	restarted = known && (another || epoch+epochSlack < c.last)
	if restarted || !known {
		c.first, c.last = epoch, epoch
	}
	s.byNode[from.ID] = caller{from, min(c.first, epoch), max(c.last, epoch)}
	return restarted
}

// cluster returns the cluster of a node's connection; 0 if it is unknown.
func (s *handshakes) cluster(node, epoch uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byNode[node]; c.first <= epoch && epoch <= c.last {
		return c.Cluster
	}
	return 0
}

// address returns where a caller can be reached, as of its last Hello; "" if it is unknown.
func (s *handshakes) address(node uint64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byNode[node].Address
}

func (s *handshakes) forget(node uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byNode, node)
}
