package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"raftlab/kv/internal/replica"
)

const (
	// voterDemotionDelay is how long a voter must be unreachable before it can be demoted to a
	// learner.
	voterDemotionDelay = 10 * time.Second
	// learnerRemovalDelay is how long a learner must be unreachable before it can be removed. By then
	// its log is out of date, so little is lost.
	learnerRemovalDelay = 10 * time.Minute

	// changeTimeout limits an automatic change of the membership, which blocks all others while it waits.
	changeTimeout = membershipCheckInterval / 4
	// promotionTimeout replaces it for a learner that has nearly caught up. Under load, it takes several
	// round trips to find out whether that learner keeps up.
	promotionTimeout = 5 * time.Second
)

// reconcileVoters runs on the leader if join is set. It promotes learners that have caught up,
// demotes voters that are unreachable, and removes the learners for which hasDeparted returns true.
func (k *membershipKeeper) reconcileVoters(
	ctx context.Context, hasDeparted func(address string, silence time.Duration) bool,
) error {
	change := func(next replica.ChangeFunc, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := k.replica.ChangeMembership(ctx, next)
		return err
	}
	status, err := k.replica.Status(ctx)
	leaderSince := k.leaderSince.Load()
	membership := k.replica.Membership()

	var unreachable []uint64
	for _, peer := range status.Progress {
		if peer.Learner && peer.RecentActive {
			if peer.NearlyCaughtUp {
				err = cmp.Or(change(replica.Promote(peer.ID), promotionTimeout), err)
			} else {
				err = cmp.Or(err, fmt.Errorf("node %d has not caught up yet; %s", peer.ID, peer.CatchUpAdvice()))
			}
			continue
		}
		if leaderSince == nil {
			continue
		}

		// Only the leader hears from all peers, so silence before this node's leadership doesn't count.
		silence := min(time.Duration(peer.SilentTicks)*k.cfg.Tick, time.Since(*leaderSince))
		switch {
		case peer.Learner && hasDeparted(membership.Member(peer.ID).GetAddress(), silence):
			k.log.Warn("removing a learner whose host no longer exists", "removed", peer.ID, "unreachable_for", silence)
			err = cmp.Or(change(replica.RemoveNode(peer.ID), changeTimeout), err)
		case !peer.Learner && silence > voterDemotionDelay:
			unreachable = append(unreachable, peer.ID)
		}
	}

	voters := membership.GetVoters()
	demoted := votersToDemote(len(voters), unreachable)
	if err != nil || len(demoted) == 0 {
		return err
	}
	k.log.Warn("demoting unreachable voters to learners until they return", "nodes", demoted)
	remaining := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return slices.Contains(demoted, id) })
	return change(replica.SetVoters(remaining, true), changeTimeout)
}

// votersToDemote returns the unreachable voters whose demotion lets the cluster tolerate more
// failures, leaving an odd number of voters. For example, five voters of which two are unreachable
// can't tolerate another failure, but the remaining three on their own can.
func votersToDemote(voterCount int, unreachable []uint64) []uint64 {
	if len(unreachable) > 0 && (voterCount-len(unreachable))%2 == 0 {
		return unreachable[1:]
	}
	return unreachable
}

// hasDeparted reports whether an unreachable learner is gone permanently, which is assumed if its
// host name no longer resolves. That happens to a pod after its StatefulSet has been scaled down.
func hasDeparted(ctx context.Context, address string, silence time.Duration) bool {
	if silence < learnerRemovalDelay {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, membershipCheckInterval/4)
	defer cancel()
	host, _, _ := net.SplitHostPort(address)
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return ok && dnsErr.IsNotFound
}
