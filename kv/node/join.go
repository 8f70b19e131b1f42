package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// chooseID returns the ID for a node that was started without one: the ID stored in its data
// directory, or else a random one. A node that has lost its data therefore returns under a new ID,
// which it must, because it may have forgotten its vote.
func chooseID(cfg Config, fs storage.FS) (id uint64, err error) {
	if cfg.Storage == StorageWAL && cfg.DataDir != "" {
		if id, err = storage.ReadNodeID(fs, cfg.DataDir); err != nil {
			return 0, fmt.Errorf("data-dir: %w", err)
		}
	}
	if id == 0 {
		id = max(1, randomID()>>32) // short enough to type
	}
	return id, nil
}

// join performs one step of the automatic membership management that the join setting enables. A
// node without a cluster looks for one, and the leader adjusts the set of voters.
func (k *membershipKeeper) join(ctx context.Context) error {
	switch {
	case k.cfg.Join == "":
		return nil
	case k.member.ClusterID() == 0:
		return k.discoverCluster(ctx)
	case k.member.IsLeader():
		return k.reconcileVoters(ctx, func(address string, silence time.Duration) bool {
			return hasDeparted(ctx, address, silence)
		})
	}
	return nil
}

// discoverCluster joins the cluster that one of the initial members belongs to. If none of them has
// one, the first in sorted order bootstraps a cluster in which all of them vote, so no node ever
// leads alone. That requires a response from every initial member, because one that is down may
// have data, and that no cluster is calling any of them.
func (k *membershipKeeper) discoverCluster(ctx context.Context) error {
	addresses := k.cfg.initialMembers()
	responses, errs := k.dialer.describeAll(ctx, addresses, nil)

	for i, remote := range responses {
		if clusterOf(remote) == 0 {
			continue
		}
		for j, other := range responses {
			if clusterOf(other) != 0 && other.GetClusterId() != remote.GetClusterId() {
				return k.wait(fmt.Sprintf("join leads to two clusters, %016x at %s and %016x at %s: "+
					"correct it, or the data-dir of one of those nodes",
					remote.GetClusterId(), addresses[i], other.GetClusterId(), addresses[j]))
			}
		}
		k.waitReason.Store(nil)
		if err := transport.CheckProtocolVersion(remote.GetNode().GetId(), remote.GetProtocol()); err != nil {
			k.fail(withoutStatus(err))
			return err
		}
		return k.requestAddSelf(ctx, addresses[i])
	}

	members := make(map[uint64]*kvv1.Member)
	var listeningTimeLeft time.Duration
	for i, remote := range responses {
		id := remote.GetNode().GetId()
		protocolErr := transport.CheckProtocolVersion(id, remote.GetProtocol())
		var reason string
		switch {
		case errs[i] != nil:
			reason = fmt.Sprintf("%s may have a cluster but is unavailable: %s", addresses[i], dial.DescribeError(errs[i]))
		case protocolErr != nil:
			reason = status.Convert(protocolErr).Message()
		case remote.GetStrayReason() != "":
			reason = fmt.Sprintf("%s forms no cluster: %s", addresses[i], remote.GetStrayReason())
		case !slices.Equal(remote.GetJoin(), addresses):
			reason = fmt.Sprintf("%s has join=%q, but this node has join=%q: use the same list on all nodes",
				addresses[i], strings.Join(remote.GetJoin(), ","), strings.Join(addresses, ","))
		case members[id] != nil:
			reason = fmt.Sprintf("%s is node %d, and so is another address in join", addresses[i], id)
		}
		if reason != "" {
			return k.wait(reason)
		}
		members[id] = remote.GetNode()
		listeningTimeLeft = max(listeningTimeLeft, time.Duration(remote.GetListeningNanos()))
	}
	k.waitReason.Store(nil)

	if responses[0].GetNode().GetId() != k.member.id() {
		return nil // the first member bootstraps the cluster
	}
	if listeningTimeLeft > 0 {
		if err := timer.Sleep(ctx, listeningTimeLeft); err != nil {
			return err
		}
		return k.discoverCluster(ctx)
	}
	byID := func(a, b *kvv1.Member) int { return cmp.Compare(a.GetId(), b.GetId()) }
	_, _, err := k.member.createCluster(ctx, slices.SortedFunc(maps.Values(members), byID)...)
	return err
}

// clusterOf returns the cluster that a node can lead others to, or 0.
func clusterOf(remote *clusterv1.DescribeResponse) uint64 {
	if remote.GetStrayReason() != "" {
		return 0
	}
	return remote.GetClusterId()
}

// wait records why this node can't enter a cluster yet, and returns that as an error.
func (k *membershipKeeper) wait(reason string) error {
	k.waitReason.Store(&reason)
	return errors.New(reason)
}

// joinWaitReason explains why the initial members can't bootstrap a cluster yet, or returns "".
func (k *membershipKeeper) joinWaitReason() string {
	if reason := k.waitReason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// requestAddSelf asks the leader of the cluster at address to add this node as a learner or, if it
// is already a member, to update its addresses.
func (k *membershipKeeper) requestAddSelf(ctx context.Context, address string) error {
	c, err := client.New(client.Config{
		Endpoints:    []string{address},
		RetryTimeout: memberRPCTimeout,
		DialOptions:  k.dialer.options(0),
	})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // always nil
	_, err = c.AddLearner(ctx, k.member.id(), k.member.self.GetAddress())
	return err
}

// removeReplacedMember removes the member, if any, that has the same address as a node that is
// being added. The new node is that member after it has lost its data. An existing member that
// moves to a new address replaces no one, because the previous owner of the address may have moved
// too.
func (k *membershipKeeper) removeReplacedMember(
	ctx context.Context, membership *kvv1.Membership, added *kvv1.Member,
) error {
	if membership.Member(added.GetId()) != nil {
		return nil
	}
	i := slices.IndexFunc(membership.GetNodes(), func(member *kvv1.Member) bool {
		return member.GetAddress() == added.GetAddress() && member.GetId() != k.member.id()
	})
	if i < 0 {
		return nil
	}

	replacedID := membership.GetNodes()[i].GetId()
	k.log.Warn("replacing a member that lost its data with a new node",
		"addr", added.GetAddress(), "old_id", replacedID, "new_id", added.GetId())
	_, err := k.replica.ChangeMembership(ctx, replica.RemoveNode(replacedID))
	return err
}
