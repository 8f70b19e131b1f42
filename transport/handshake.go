package transport

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// ProtocolVersion is the version of the messages that nodes exchange, and of the entries and
// snapshots that they store. A node rejects peers with a different version. TestProtocol in package
// kv/node fails when the version needs to change.
const ProtocolVersion = 3

// CheckProtocolVersion returns a FailedPrecondition status error if version, as reported by the
// given node, is not [ProtocolVersion]. The error tells the operator how to upgrade.
func CheckProtocolVersion(nodeID uint64, version uint32) error {
	if version == ProtocolVersion {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition,
		"node %d runs an incompatible build: its protocol version is %d, not %d. "+
			"To move a cluster to another build, export its data with raftkv scan and load it into a new cluster",
		nodeID, version, ProtocolVersion)
}

// Hello serves the handshake.
func (s service) Hello(ctx context.Context, req *transportv1.HelloRequest) (*transportv1.HelloResponse, error) {
	if err := s.authenticate(ctx, req.GetFrom()); err != nil {
		return nil, err
	}
	self := s.handler.Identity()
	member := s.member(req.GetFrom())
	caller := Peer{
		ClusterID:   req.GetClusterId(),
		ID:          req.GetFrom(),
		Incarnation: req.GetFromIncarnation(),
		Address:     req.GetFromAddress(),
	}
	fatal, err := checkHelloRequest(self, member, req)
	if err != nil && caller.ClusterID != 0 && caller.ClusterID != self.ClusterID {
		s.foreignCall.Store(&foreignCall{caller: caller, at: time.Now()})
	}
	if fatal {
		s.handler.ReportRejected(err)
	}
	if err == nil && self.ClusterID == 0 {
		err = s.claim.acquire(self.NodeID, req.GetClusterId())
	}
	if err == nil {
		err = s.admit(caller, req.GetEpoch(), req.GetOfferedIndex())
	}
	if err != nil {
		return nil, s.reject(req.GetFrom(), err)
	}
	if p := (*s.peers.Load())[caller.ID]; p != nil && member.ID != 0 {
		s.setReceiveLimit(p.counters, req.GetReceiveLimitBytes())
	}

	return &transportv1.HelloResponse{
		Protocol:          ProtocolVersion,
		ClusterId:         self.ClusterID,
		Node:              self.NodeID,
		Incarnation:       self.Incarnation,
		ReceiveLimitBytes: uint64(s.cfg.MaxMessageSize),
	}, nil
}

// foreignCall is a handshake that was rejected, from a node in a cluster other than this node's.
type foreignCall struct {
	caller Peer
	at     time.Time
}

// LastForeignCall returns the sender and the time of the latest handshake that this node has rejected from
// a cluster that it does not belong to. Both are zero if there was none. Such a cluster expects one of its
// members at this node's address, and each of its running nodes keeps calling; see [MaxRedialDelay].
func (t *Transport) LastForeignCall() (caller Peer, at time.Time) {
	if call := t.foreignCall.Load(); call != nil {
		return call.caller, call.at
	}
	return Peer{}, time.Time{}
}

// checkHelloRequest returns an error if this node should reject a handshake. member is the caller's
// entry in the membership, or the zero Peer. Non-members are accepted, because this node may have
// to learn from one that it has been added to the cluster.
//
// fatal means that this node must stop: the caller's cluster knows it under another incarnation,
// so it has restarted without its data. It could vote twice in one term, and its log is shorter
// than the leader believes. If the node has a cluster of its own, the caller may merely have a
// stale address; see [Transport.LastForeignCall].
func checkHelloRequest(self Identity, member Peer, req *transportv1.HelloRequest) (fatal bool, err error) {
	from := req.GetFrom()
	selfLostData := req.GetToIncarnation() != 0 && req.GetToIncarnation() != self.Incarnation
	callerLostData := member.Incarnation != 0 && req.GetFromIncarnation() != member.Incarnation

	switch {
	case req.GetProtocol() != ProtocolVersion:
		return false, CheckProtocolVersion(from, req.GetProtocol())
	case isReservedID(from) || from == self.NodeID:
		return false, deniedf("node %d does not accept a handshake from node ID %d", self.NodeID, from)
	case req.GetReceiveLimitBytes() < MinReceiveLimit:
		return false, invalidf("receive limit %d is below the minimum %d", req.GetReceiveLimitBytes(), MinReceiveLimit)
	case req.GetClusterId() == 0:
		return false, invalidf("handshake from node %d has no cluster ID", from)
	case req.GetTo() != self.NodeID:
		return false, status.Errorf(codes.FailedPrecondition, "this is node %d, not node %d", self.NodeID, req.GetTo())
	case selfLostData && self.ClusterID == 0:
		return true, errDataLost(self.NodeID)
	case self.ClusterID != 0 && req.GetClusterId() != self.ClusterID:
		return false, errWrongCluster(self, req.GetClusterId())
	case selfLostData:
		return false, errDataLost(self.NodeID)
	case callerLostData:
		return false, errDataLost(from)
	}
	return false, nil
}

// checkHelloResponse returns an error unless the handshake reached the intended, compatible peer.
func checkHelloResponse(peer Peer, resp *transportv1.HelloResponse) error {
	switch {
	case resp.GetProtocol() != ProtocolVersion:
		return CheckProtocolVersion(peer.ID, resp.GetProtocol())
	case resp.GetNode() != peer.ID:
		return status.Errorf(codes.FailedPrecondition, "%s is node %d, not node %d", peer.Address, resp.GetNode(), peer.ID)
	case resp.GetClusterId() != 0 && resp.GetClusterId() != peer.ClusterID:
		return errWrongCluster(Identity{NodeID: peer.ID, ClusterID: resp.GetClusterId()}, peer.ClusterID)
	case peer.Incarnation != 0 && resp.GetIncarnation() != peer.Incarnation:
		return errDataLost(peer.ID)
	case resp.GetReceiveLimitBytes() < MinReceiveLimit:
		return status.Errorf(codes.FailedPrecondition, "node %d has a receive limit of %d, below the minimum %d",
			peer.ID, resp.GetReceiveLimitBytes(), MinReceiveLimit)
	}
	return nil
}

// errWrongCluster returns the error for a node that is not in the expected cluster.
func errWrongCluster(node Identity, expected uint64) error {
	return status.Errorf(codes.FailedPrecondition,
		"node %d is in cluster %016x, not %016x: remove node %d from the latter cluster, "+
			"unless its data for that cluster still exists elsewhere",
		node.NodeID, node.ClusterID, expected, node.NodeID)
}

// errDataLost returns the error for a node whose incarnation has changed.
func errDataLost(id uint64) error {
	return status.Errorf(codes.FailedPrecondition,
		"node %d restarted without its data: if its data directory still exists, start the node with "+
			"that directory as --data-dir. Otherwise remove node %d and add it again under a new ID. "+
			"If a majority lost its data, raftkv cluster status explains how to recover what remains",
		id, id)
}

// claimTime is how long a cluster has a new node to itself. It needs only a few round trips to send
// its first entries, which bind the node for good.
const claimTime = 10 * time.Second

// clusterClaim lets a node that is in no cluster yet talk to one cluster at a time. Handshakes and
// peers are identified by node ID, which is unique only within a cluster. Two clusters that add the
// node at once would keep replacing each other's, and neither would get its log through.
type clusterClaim struct {
	mu        sync.Mutex
	clusterID uint64
	expires   time.Time
}

// acquire returns an Unavailable error if another cluster has claimed the node within claimTime. A
// claim is never extended, so a cluster that fails to add the node can't lock out the others.
func (c *clusterClaim) acquire(nodeID, clusterID uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if clusterID == c.clusterID {
		return nil
	}
	now := time.Now()
	if now.Before(c.expires) {
		return status.Errorf(codes.Unavailable, "node %d is being added to cluster %016x", nodeID, c.clusterID)
	}
	c.clusterID = clusterID
	c.expires = now.Add(claimTime)
	return nil
}

// handshakeTable remembers the handshakes of incoming connections. A frame names only its sender
// and epoch, and the table maps these to a cluster.
type handshakeTable struct {
	mu     sync.Mutex
	byNode map[uint64]handshake
}

// handshake summarizes the handshakes of one incarnation of a node in one cluster.
type handshake struct {
	Peer

	minEpoch uint64
	maxEpoch uint64
}

// epochSlack is how far an epoch may lag behind the latest one without implying a restart. A node
// opens several connections at once, far fewer than this, and their handshakes arrive in any order.
const epochSlack = 1 << 20

// add records a handshake. It returns true if the earlier handshakes of the node are obsolete: it
// has a new incarnation or cluster, or it has restarted with its clock set back.
func (t *handshakeTable) add(from Peer, epoch uint64) (restarted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous, known := t.byNode[from.ID]
	identityChanged := previous.Incarnation != from.Incarnation || previous.ClusterID != from.ClusterID
	clockWentBack := epoch+epochSlack < previous.maxEpoch
	restarted = known && (identityChanged || clockWentBack)

	current := handshake{Peer: from, minEpoch: epoch, maxEpoch: epoch}
	if known && !restarted {
		current.minEpoch = min(previous.minEpoch, epoch)
		current.maxEpoch = max(previous.maxEpoch, epoch)
	}
	t.byNode[from.ID] = current
	return restarted
}

// clusterID returns the cluster of a node's connection, or 0 if there was no such handshake.
func (t *handshakeTable) clusterID(nodeID, epoch uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.byNode[nodeID]; h.minEpoch <= epoch && epoch <= h.maxEpoch {
		return h.ClusterID
	}
	return 0
}

// address returns the address that a node announced in its latest handshake, or "".
func (t *handshakeTable) address(nodeID uint64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byNode[nodeID].Address
}

func (t *handshakeTable) forget(nodeID uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byNode, nodeID)
}
