package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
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

// membershipKeeper makes the changes to the membership that need no administrator. It keeps this
// node's own entry correct and, if join is set, finds a cluster and adjusts its voters.
type membershipKeeper struct {
	cfg     Config
	log     *slog.Logger
	member  *localMember
	replica *replica.Replica
	dialer  *nodeDialer
	guard   *splitGuard
	fail    func(error) // stops the node

	// waitReason explains why the initial members can't bootstrap a cluster yet, or is nil.
	waitReason atomic.Pointer[string]
	// leaderSince is when this node became the leader, or nil if it isn't the leader.
	leaderSince atomic.Pointer[time.Time]
	// verifiedSelf is this node's entry in the membership when checkMembership last accepted it. Only
	// the goroutine of run uses it.
	verifiedSelf *kvv1.Member
}

// onLeaderChange takes the ID of the new leader, or 0 if there is none.
func (k *membershipKeeper) onLeaderChange(leader uint64) {
	k.leaderSince.Store(nil)
	if leader == k.member.id() {
		k.leaderSince.Store(new(time.Now()))
	}
}

// run periodically tries to join a cluster and to keep this node's entry in the membership correct,
// until ctx is done. It logs each problem once, until a different one occurs.
func (k *membershipKeeper) run(ctx context.Context) {
	var lastProblem string
	runPeriodically(ctx, membershipCheckInterval, func() {
		if k.guard.report(); k.guard.whyHeld() != "" {
			return
		}
		var problem string
		if err := cmp.Or(k.join(ctx), k.checkMembership(ctx)); err != nil {
			problem = dial.DescribeError(err)
		}
		if problem != "" && problem != lastProblem && ctx.Err() == nil {
			k.log.Warn("the cluster is incomplete", "reason", problem)
		}
		lastProblem = problem
	})
}

// checkMembership stops the node if it has been removed, and updates its addresses in the
// membership if they have changed. Raft does neither: it doesn't tell a node about its removal, and
// it keeps the old addresses of a member that has restarted elsewhere.
func (k *membershipKeeper) checkMembership(ctx context.Context) error {
	membership := k.replica.Membership()
	leader := k.replica.Leader()
	if leader == 0 {
		local := membership
		membership, leader = k.fetchMembership(ctx, local)
		if membership != local && slices.Contains(membership.GetRemovedIds(), k.member.id()) {
			k.fail(k.removedError())
			return nil
		}
	}

	self := k.member.self
	entry := membership.Member(self.GetId())
	isOtherIncarnation := entry.GetIncarnation() != self.GetIncarnation()
	if entry == k.verifiedSelf || isOtherIncarnation || k.hasCurrentAddresses(ctx, entry) {
		k.verifiedSelf = entry
		return nil
	}
	if err := k.updateAddresses(ctx, entry, membership.Member(leader)); err != nil {
		return fmt.Errorf("the cluster still has this node's old addresses, %s and %s: %s",
			entry.GetAddress(), entry.GetPeerAddress(), dial.DescribeError(err))
	}
	k.log.Info("updated this node's addresses in the cluster",
		"addr", self.GetAddress(), "peer_addr", self.GetPeerAddress())
	return nil
}

func (k *membershipKeeper) removedError() error {
	advice := "to add it again, start it with a new ID and without its old data"
	if k.cfg.Join != "" {
		advice = "if it is restarted, it deletes its data and rejoins with a new ID"
	}
	return fmt.Errorf("node %d was %w: %s", k.member.id(), ErrRemoved, advice)
}

// hasCurrentAddresses reports whether this node's entry in the membership is up to date: it has
// either the advertised addresses or a host name that resolves to them. A name that can't be
// resolved is assumed to be correct.
func (k *membershipKeeper) hasCurrentAddresses(ctx context.Context, entry *kvv1.Member) bool {
	if proto.Equal(entry, k.member.self) {
		return true
	}
	if !proto.Equal(entry, withHostName(k.member.self, entry.GetAddress())) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
	defer cancel()
	name, _, _ := net.SplitHostPort(entry.GetAddress())
	ownIP, _, _ := net.SplitHostPort(k.member.self.GetAddress())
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
func (k *membershipKeeper) fetchMembership(
	ctx context.Context, local *kvv1.Membership,
) (membership *kvv1.Membership, leader uint64) {
	for _, member := range local.GetNodes() {
		if member.GetId() == k.member.id() {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
		remote, err := k.dialer.status(ctx, member.GetId(), member.GetAddress(), &clusterv1.StatusRequest{})
		cancel()

		isExpectedNode := remote.GetClusterId() == local.GetClusterId() &&
			remote.GetNodeId() == member.GetId() &&
			remote.GetIncarnation() == member.GetIncarnation()
		if err != nil || !isExpectedNode {
			continue
		}
		if remote.GetLeaderId() != 0 || slices.Contains(remote.GetMembership().GetRemovedIds(), k.member.id()) {
			return remote.GetMembership(), remote.GetLeaderId()
		}
	}
	return local, 0
}

// updateAddresses asks the leader to replace this node's stale entry in the membership. If a node
// with the same identity still responds at the old address, the data directory has been copied, and
// this node stops because it started later.
func (k *membershipKeeper) updateAddresses(ctx context.Context, stale, leader *kvv1.Member) error {
	ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
	defer cancel()
	remote, err := k.dialer.describe(ctx, k.member.id(), stale.GetAddress())
	if err == nil && proto.Equal(remote.GetNode(), stale) {
		err := fmt.Errorf("node %d is already running at %s: this data directory is a copy",
			k.member.id(), stale.GetAddress())
		k.fail(err)
		return err
	}

	switch leader.GetId() {
	case 0:
		return errors.New("no leader is known")
	case k.member.id():
		_, err = k.replica.ChangeMembership(ctx, replica.AddLearner(k.member.self))
		return err
	default:
		return k.requestAddSelf(ctx, leader.GetAddress())
	}
}
