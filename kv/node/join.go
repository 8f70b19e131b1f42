package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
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
func (n *Node) join() error {
	switch {
	case n.cfg.Join == "":
		return nil
	case n.clusterID() == 0:
		return n.discoverCluster()
	case n.isLeader():
		return n.reconcileVoters(n.hasDeparted)
	}
	return nil
}

// discoverCluster joins the cluster that one of the initial members belongs to. If none of them has
// one, the first in sorted order bootstraps a cluster in which all of them vote, so no node ever
// leads alone. That requires a response from every initial member, because one that is down may
// have data.
func (n *Node) discoverCluster() error {
	addresses := n.cfg.initialMembers()
	responses, errs := n.describeAll(addresses)

	for i, remote := range responses {
		if remote.GetClusterId() == 0 {
			continue
		}
		n.joinWaitReason.Store(new(string))
		if err := transport.CheckProtocolVersion(remote.GetNode().GetId(), remote.GetProtocol()); err != nil {
			n.failWithStatus(err)
			return err
		}
		return n.requestAddSelf(n.ctx, addresses[i])
	}

	members := make(map[uint64]*kvv1.Member)
	for i, remote := range responses {
		id := remote.GetNode().GetId()
		protocolErr := transport.CheckProtocolVersion(id, remote.GetProtocol())
		var reason string
		switch {
		case errs[i] != nil:
			reason = fmt.Sprintf("%s may have a cluster but is not responding: %s", addresses[i], dial.DescribeError(errs[i]))
		case protocolErr != nil:
			reason = status.Convert(protocolErr).Message()
		case !slices.Equal(remote.GetJoin(), addresses):
			reason = fmt.Sprintf("%s has join=%q, but this node has join=%q: use the same list on all nodes",
				addresses[i], strings.Join(remote.GetJoin(), ","), strings.Join(addresses, ","))
		case members[id] != nil:
			reason = fmt.Sprintf("%s is node %d, and so is another address in join", addresses[i], id)
		}
		if reason != "" {
			n.joinWaitReason.Store(&reason)
			return errors.New(reason)
		}
		members[id] = remote.GetNode()
	}
	n.joinWaitReason.Store(new(string))

	if responses[0].GetNode().GetId() != n.ID() {
		return nil // the first member bootstraps the cluster
	}
	byID := func(a, b *kvv1.Member) int { return cmp.Compare(a.GetId(), b.GetId()) }
	_, _, err := n.createCluster(n.ctx, slices.SortedFunc(maps.Values(members), byID)...)
	return err
}

// describeAll calls Describe on the nodes at all addresses, and returns a response or an error for
// each. The calls run concurrently, so that an unreachable machine doesn't delay the others.
func (n *Node) describeAll(addresses []string) ([]*clusterv1.DescribeResponse, []error) {
	responses := make([]*clusterv1.DescribeResponse, len(addresses))
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(n.ctx, memberRPCTimeout)
			defer cancel()
			responses[i], errs[i] = n.describeNode(ctx, 0, address)
		})
	}
	wg.Wait()
	return responses, errs
}

// requestAddSelf asks the leader of the cluster at address to add this node as a learner or, if it
// is already a member, to update its addresses.
func (n *Node) requestAddSelf(ctx context.Context, address string) error {
	c, err := client.New(client.Config{
		Endpoints:    []string{address},
		RetryTimeout: memberRPCTimeout,
		DialOptions:  n.dialOptions(0),
	})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // always nil
	_, err = c.AddLearner(ctx, n.ID(), n.Addr())
	return err
}

// removeReplacedMember removes the member, if any, that has the same address as a node that is
// being added. The new node is that member after it has lost its data. An existing member that
// moves to a new address replaces no one, because the previous owner of the address may have moved
// too.
func (n *Node) removeReplacedMember(ctx context.Context, membership *kvv1.Membership, added *kvv1.Member) error {
	if membership.Member(added.GetId()) != nil {
		return nil
	}
	i := slices.IndexFunc(membership.GetNodes(), func(member *kvv1.Member) bool {
		return member.GetAddress() == added.GetAddress() && member.GetId() != n.ID()
	})
	if i < 0 {
		return nil
	}

	replacedID := membership.GetNodes()[i].GetId()
	n.log.Warn("replacing a member that lost its data with a new node",
		"addr", added.GetAddress(), "old_id", replacedID, "new_id", added.GetId())
	_, err := n.replica.ChangeMembership(ctx, replica.RemoveNode(replacedID))
	return err
}
