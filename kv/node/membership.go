package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// ErrRemoved is wrapped by the error that [Node.Err] and [Node.Stop] return if the node stopped
// because it was removed from its cluster.
var ErrRemoved = errors.New("removed from the cluster")

const (
	membershipCheckInterval = time.Second
	// memberRPCTimeout limits a request to another member.
	memberRPCTimeout = 5 * time.Second
)

// watchMembership periodically tries to join a cluster and to keep this node's entry in the
// membership correct. It logs each problem once, until a different one occurs.
func (n *Node) watchMembership() {
	var lastProblem string
	n.runPeriodically(membershipCheckInterval, func() {
		var problem string
		if err := cmp.Or(n.join(), n.checkMembership()); err != nil {
			problem = status.Convert(err).Message()
		}
		if problem != "" && problem != lastProblem && n.ctx.Err() == nil {
			n.log.Warn("the cluster is incomplete", "reason", problem)
		}
		lastProblem = problem
	})
}

// checkMembership stops the node if it has been removed, and updates its addresses in the
// membership if they have changed. Raft does neither: it doesn't tell a node about its removal, and
// it keeps the old addresses of a member that has restarted elsewhere.
func (n *Node) checkMembership() error {
	membership := n.replica.Membership()
	leader := n.replica.Leader()
	if leader == 0 {
		local := membership
		membership, leader = n.fetchMembership(local)
		if membership != local && slices.Contains(membership.GetRemovedIds(), n.ID()) {
			n.fail(n.removedError())
			return nil
		}
	}

	entry := membership.Member(n.ID())
	isOtherIncarnation := entry.GetIncarnation() != n.self.GetIncarnation()
	if entry == n.verifiedSelf || isOtherIncarnation || n.hasCurrentAddresses(entry) {
		n.verifiedSelf = entry
		return nil
	}
	if err := n.updateAddresses(entry, membership.Member(leader)); err != nil {
		return fmt.Errorf("the cluster still has this node's old addresses, %s and %s: %s",
			entry.GetAddress(), entry.GetPeerAddress(), status.Convert(err).Message())
	}
	n.log.Info("updated this node's addresses in the cluster", "addr", n.Addr(), "peer_addr", n.PeerAddr())
	return nil
}

func (n *Node) removedError() error {
	advice := "to add it again, start it with a new ID and without its old data"
	if n.cfg.Join != "" {
		advice = "if it is restarted, it deletes its data and rejoins with a new ID"
	}
	return fmt.Errorf("node %d was %w: %s", n.ID(), ErrRemoved, advice)
}

// hasCurrentAddresses reports whether this node's entry in the membership is up to date: it has
// either the advertised addresses or a host name that resolves to them. A name that can't be
// resolved is assumed to be correct.
func (n *Node) hasCurrentAddresses(entry *kvv1.Member) bool {
	if proto.Equal(entry, n.self) {
		return true
	}
	if !proto.Equal(entry, withHostName(n.self, entry.GetAddress())) {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, memberRPCTimeout)
	defer cancel()
	name, _, _ := net.SplitHostPort(entry.GetAddress())
	ownIP, _, _ := net.SplitHostPort(n.Addr())
	resolved, err := net.DefaultResolver.LookupHost(ctx, name)
	return err != nil || slices.Contains(resolved, ownIP)
}

// fetchMembership asks the other members in local for their view of the cluster. It returns the
// membership and leader of the first one that knows a leader or knows that this node was removed.
// If there is none, it returns local and 0.
//
// A single response is enough to stop a removed node, because removed IDs come from committed
// entries and are never deleted. But the response must come from the expected cluster, ID and
// incarnation, not from some other server at the member's address. This node's own log isn't
// enough: voters that haven't received the removal may still need its vote to elect a leader.
func (n *Node) fetchMembership(local *kvv1.Membership) (membership *kvv1.Membership, leader uint64) {
	for _, member := range local.GetNodes() {
		if member.GetId() == n.ID() {
			continue
		}
		ctx, cancel := context.WithTimeout(n.ctx, memberRPCTimeout)
		remote, err := n.fetchNodeStatus(ctx, member.GetId(), member.GetAddress())
		cancel()

		isExpectedNode := remote.GetClusterId() == local.GetClusterId() &&
			remote.GetNodeId() == member.GetId() &&
			remote.GetIncarnation() == member.GetIncarnation()
		if err != nil || !isExpectedNode {
			continue
		}
		if remote.GetLeaderId() != 0 || slices.Contains(remote.GetMembership().GetRemovedIds(), n.ID()) {
			return remote.GetMembership(), remote.GetLeaderId()
		}
	}
	return local, 0
}

// updateAddresses asks the leader to replace this node's stale entry in the membership. If a node
// with the same identity still responds at the old address, the data directory has been copied, and
// this node stops because it started later.
func (n *Node) updateAddresses(stale, leader *kvv1.Member) error {
	ctx, cancel := context.WithTimeout(n.ctx, memberRPCTimeout)
	defer cancel()
	remote, err := n.describeNode(ctx, n.ID(), stale.GetAddress())
	if err == nil && proto.Equal(remote.GetNode(), stale) {
		err := fmt.Errorf("node %d is already running at %s: this data directory is a copy", n.ID(), stale.GetAddress())
		n.fail(err)
		return err
	}

	switch leader.GetId() {
	case 0:
		return errors.New("no leader is known")
	case n.ID():
		_, err = n.replica.ChangeMembership(ctx, replica.AddLearner(n.self))
		return err
	default:
		return n.requestAddSelf(ctx, leader.GetAddress())
	}
}
