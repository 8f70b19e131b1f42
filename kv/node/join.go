package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// chooseID returns the id of a node that was given none: that of its data folder, or a random one.
// So a node that lost its data returns under a new id, as it must.
func chooseID(cfg Config, fs storage.FS) (id uint64, err error) {
	if cfg.Storage == StorageWAL && cfg.DataDir != "" {
		if id, err = storage.ReadNodeID(fs, cfg.DataDir); err != nil {
			return 0, fmt.Errorf("data-dir: %w", err)
		}
	}
	if id == 0 {
		id = max(1, newIncarnation()>>32) // short enough to type
	}
	return id, nil
}

// join brings a node with the setting join into the cluster, or arranges the votes if it leads.
func (n *Node) join() error {
	switch {
	case n.cfg.Join == "":
	case n.clusterID() == 0:
		return n.seek()
	case n.replica.Leader() == n.ID():
		return n.reconcileVoters(n.hasDeparted)
	}
	return nil
}

const (
	absence             = 10 * time.Second // of a voter, before it can lose its vote
	learnerRemovalDelay = 10 * time.Minute // of a learner, before it can be removed: by then its log is old
)

// hasDeparted reports whether a silent learner is gone for good: its host name no longer exists, like that of a
// pod after the cluster was made smaller.
func (n *Node) hasDeparted(address string, silent time.Duration) bool {
	if silent < learnerRemovalDelay {
		return false
	}
	ctx, cancel := context.WithTimeout(n.life, membershipCheckInterval/4)
	defer cancel()
	name, _, _ := net.SplitHostPort(address)
	_, err := net.DefaultResolver.LookupHost(ctx, name)
	problem, ok := errors.AsType[*net.DNSError](err)
	return ok && problem.IsNotFound
}

// reconcileVoters gives learners a vote that have caught up, and takes it from voters that are gone. It removes
// learners that have departed.
func (n *Node) reconcileVoters(departed func(address string, silent time.Duration) bool) error {
	// A learner that has not caught up must not hold up other changes.
	ctx, cancel := context.WithTimeout(n.life, membershipCheckInterval/4)
	defer cancel()
	status, err := n.replica.Status(ctx)
	since := n.leadsSince.Load() // it heard the other voters since then
	members, gone := n.replica.Membership(), []uint64{}
	voters := members.GetVoters()
	for _, p := range status.Progress {
		silent := time.Duration(p.SilentTicks) * n.cfg.Tick
		if since != nil {
			silent = min(silent, time.Since(*since))
		}
		switch {
		case p.Learner && p.RecentActive:
			_, behind := n.replica.ChangeMembership(ctx, replica.Promote(p.ID))
			err = cmp.Or(behind, err)
		case since == nil:
		case p.Learner && departed(members.Member(p.ID).GetAddress(), silent):
			n.log.Warn("a node without a vote is gone for good, and is removed", "removed", p.ID, "silent", silent)
			_, kept := n.replica.ChangeMembership(ctx, replica.RemoveNode(p.ID))
			err = cmp.Or(kept, err)
		case !p.Learner && silent > absence:
			gone = append(gone, p.ID)
		}
	}
	if needless := votersToDemote(len(voters), gone); len(needless) > 0 && err == nil {
		n.log.Warn("voters are gone, and become learners until they return", "nodes", needless)
		left := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return slices.Contains(needless, id) })
		_, err = n.replica.ChangeMembership(ctx, replica.SetVoters(left, true))
	}
	return err
}

// votersToDemote returns those of the lost voters without which a cluster survives more failures: an odd
// number is left. Five voters of which two are gone don't survive another failure, three do.
func votersToDemote(voters int, gone []uint64) []uint64 {
	if (voters-len(gone))%2 == 0 && len(gone) > 0 {
		gone = gone[1:]
	}
	return gone
}

// seek joins the cluster that a first member has. If none has one, the first of them makes one in which
// all vote, so no node ever leads alone. All must have answered: one that is down may have the data.
func (n *Node) seek() error {
	first := n.cfg.initialMembers()
	responses, problems := make([]*clusterv1.DescribeResponse, len(first)), make([]error, len(first))
	var asked sync.WaitGroup
	for i, address := range first {
		asked.Go(func() { // a lost machine must not delay the others' answers
			ctx, cancel := context.WithTimeout(n.life, memberTimeout)
			defer cancel()
			responses[i], problems[i] = askNode(ctx, n, 0, address, clusterv1.ClusterClient.Describe, &clusterv1.DescribeRequest{})
		})
	}
	asked.Wait()
	n.awaited.Store(new(string))
	for i, there := range responses {
		if there.GetClusterId() != 0 {
			if err := transport.CheckProtocolVersion(there.GetNode().GetId(), there.GetProtocol()); err != nil {
				peerHandler{n: n}.ReportRejected(err)
				return err
			}
			return n.addTo(n.life, first[i])
		}
	}
	members := make(map[uint64]*kvv1.Member)
	for i, there := range responses {
		id, problem := there.GetNode().GetId(), ""
		another := transport.CheckProtocolVersion(id, there.GetProtocol())
		switch {
		case problems[i] != nil:
			problem = fmt.Sprintf("%s may have a cluster, and does not answer: %s", first[i], dial.DescribeError(problems[i]))
		case another != nil:
			problem = status.Convert(another).Message()
		case !slices.Equal(there.GetJoin(), first):
			problem = fmt.Sprintf("%s has join %q, and this node %q: give all the same", first[i],
				strings.Join(there.GetJoin(), ","), strings.Join(first, ","))
		case members[id] != nil:
			problem = fmt.Sprintf("%s is node %d, like another address in join", first[i], id)
		}
		if problem != "" {
			n.awaited.Store(&problem)
			return errors.New(problem)
		}
		members[id] = there.GetNode()
	}
	if responses[0].GetNode().GetId() != n.ID() {
		return nil // that node makes the cluster
	}
	byID := func(a, b *kvv1.Member) int { return cmp.Compare(a.GetId(), b.GetId()) }
	_, _, err := n.makeCluster(n.life, slices.SortedFunc(maps.Values(members), byID)...)
	return err
}

// addTo has the leader of the cluster at an address add this node, or its new addresses.
func (n *Node) addTo(ctx context.Context, address string) error {
	c, err := client.New(client.Config{
		Endpoints: []string{address}, RetryTimeout: memberTimeout, DialOptions: n.dialOptions(0),
	})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // always nil
	_, err = c.AddLearner(ctx, n.ID(), n.Addr())
	return err
}

// initialMembers returns the addresses in the setting join, in order and in one spelling.
func (c Config) initialMembers() (addresses []string) {
	for all := range strings.SplitSeq(c.Join, ",") {
		for _, address := range expand(strings.TrimSpace(all)) {
			if host, port, err := net.SplitHostPort(address); err == nil {
				addresses = append(addresses, plainAddress(host, port))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// expand returns the addresses that one with a range stands for, such as node-{1..3}:21001.
func expand(address string) (addresses []string) {
	before, rest, _ := strings.Cut(address, "{")
	span, after, _ := strings.Cut(rest, "}")
	var first, last int
	if n, _ := fmt.Sscanf(span, "%d..%d", &first, &last); n < 2 || last < first || last-first > 100 {
		return []string{address}
	}
	for i := first; i <= last; i++ {
		addresses = append(addresses, fmt.Sprint(before, i, after))
	}
	return addresses
}

// plainAddress returns the one spelling of an address that nodes compare.
func plainAddress(host, port string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.String()
	}
	return net.JoinHostPort(strings.ToLower(host), port)
}

// removeReplacedMember removes the member that had the address of a new one, which has lost its data. A member
// that moves replaces nobody: the other one may have moved too.
func (n *Node) removeReplacedMember(ctx context.Context, m *kvv1.Membership, added *kvv1.Member) error {
	lost := slices.IndexFunc(m.GetNodes(), func(old *kvv1.Member) bool {
		return old.GetAddress() == added.GetAddress() && old.GetId() != added.GetId() && old.GetId() != n.ID()
	})
	if lost < 0 || m.Member(added.GetId()) != nil {
		return nil
	}
	old := m.GetNodes()[lost].GetId()
	n.log.Warn("a new node takes the place of one that lost its data", "addr", added.GetAddress(), "lost", old, "new",
		added.GetId())
	_, err := n.replica.ChangeMembership(ctx, replica.RemoveNode(old))
	return err
}
