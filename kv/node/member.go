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

	"raftlab/internal/timer"
	"raftlab/kv/internal/replica"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// ErrRemoved stops a node that was removed from its cluster.
var ErrRemoved = errors.New("removed from the cluster")

const (
	membershipCheckInterval = time.Second     // interval between checks of the membership
	memberTimeout           = 5 * time.Second // timeout for the answer of another member
)

// watchMembership makes this node a member and keeps it one, and logs each new problem.
func (n *Node) watchMembership() {
	problem := ""
	n.every(membershipCheckInterval, func() {
		text := ""
		if err := cmp.Or(n.join(), n.checkMembership()); err != nil {
			text = status.Convert(err).Message()
		}
		if text != problem && text != "" && n.life.Err() == nil {
			n.log.Warn("the cluster is incomplete", "reason", text)
		}
		problem = text
	})
}

// checkMembership stops a node that was removed, and corrects its addresses. Raft doesn't tell a
// node that it was removed, and keeps the old addresses of a member that restarted at new ones.
func (n *Node) checkMembership() error {
	m, leader := n.replica.Membership(), n.replica.Leader()
	if leader == 0 {
		own := m
		if m, leader = n.fetchMembership(own); m != own && slices.Contains(m.GetRemovedIds(), n.ID()) {
			again := "to add it again, start it under a new id without its old data"
			if n.cfg.Join != "" {
				again = "started again, it deletes its data and joins under a new id"
			}
			n.fail(fmt.Errorf("node %d was %w: %s", n.ID(), ErrRemoved, again))
			return nil
		}
	}
	known := m.Member(n.ID())
	if known == n.checked || known.GetIncarnation() != n.self.GetIncarnation() || n.hasCurrentAddresses(known) {
		n.checked = known
		return nil
	}
	if err := n.move(known, m.Member(leader)); err != nil {
		return fmt.Errorf("the cluster still has this node's old addresses, %s and %s: %s", known.GetAddress(),
			known.GetPeerAddress(), status.Convert(err).Message())
	}
	n.log.Info("the cluster has this node's new addresses", "addr", n.Addr(), "peer_addr", n.PeerAddr())
	return nil
}

// every calls f now, and regularly until the node stops.
func (n *Node) every(interval time.Duration, f func()) {
	for {
		f()
		if timer.Sleep(n.life, interval) != nil {
			return
		}
	}
}

// withHostName returns m under the host name of an address, if m announces an IP address and the
// same port. The name stays when the IP address changes.
func withHostName(m *kvv1.Member, address string) *kvv1.Member {
	name, port, _ := net.SplitHostPort(address)
	ip, announced, _ := net.SplitHostPort(m.GetAddress())
	if port != announced || !isName(name) || isName(ip) {
		return m
	}
	m = proto.CloneOf(m)
	m.Address = address
	if host, port, _ := net.SplitHostPort(m.GetPeerAddress()); host == ip {
		m.PeerAddress = net.JoinHostPort(name, port)
	}
	return m
}

// hasCurrentAddresses reports whether the cluster's addresses of this node are right: the announced
// ones, or a host name that leads to them. A name that can't be looked up stays.
func (n *Node) hasCurrentAddresses(known *kvv1.Member) bool {
	if proto.Equal(known, n.self) {
		return true
	}
	if !proto.Equal(known, withHostName(n.self, known.GetAddress())) {
		return false
	}
	ctx, cancel := context.WithTimeout(n.life, memberTimeout)
	defer cancel()
	name, _, _ := net.SplitHostPort(known.GetAddress())
	ip, _, _ := net.SplitHostPort(n.Addr())
	found, err := net.DefaultResolver.LookupHost(ctx, name)
	return err != nil || slices.Contains(found, ip)
}

// fetchMembership returns the membership and the leader known to another member, or m and 0 if no
// member knows more. One answer is enough to stop a removed node, because removed ids come
// from committed entries and are never deleted. The answer must come from a known member
// with the right cluster, id and incarnation, not from another server at its address. This
// node's own log is not sufficient: voters that haven't received the removal may need this
// node's vote to elect a leader.
func (n *Node) fetchMembership(m *kvv1.Membership) (*kvv1.Membership, uint64) {
	for _, member := range m.GetNodes() {
		if member.GetId() == n.ID() {
			continue
		}
		ctx, cancel := context.WithTimeout(n.life, memberTimeout)
		st, err := askNode(ctx, n, member.GetId(), member.GetAddress(), clusterv1.ClusterClient.Status,
			&clusterv1.StatusRequest{})
		cancel()
		other := st.GetNodeId() != member.GetId() || st.GetIncarnation() != member.GetIncarnation()
		if err != nil || other || st.GetClusterId() != m.GetClusterId() {
			continue
		}
		if st.GetLeaderId() != 0 || slices.Contains(st.GetMembership().GetRemovedIds(), n.ID()) {
			return st.GetMembership(), st.GetLeaderId()
		}
	}
	return m, 0
}

// move asks the leader to update the addresses of this node. If the same node also answers
// at its old address, the data folder was copied. In this case the process that started
// later stops: this one.
func (n *Node) move(known, leader *kvv1.Member) error {
	ctx, cancel := context.WithTimeout(n.life, memberTimeout)
	defer cancel()
	there, err := askNode(ctx, n, n.ID(), known.GetAddress(), clusterv1.ClusterClient.Describe,
		&clusterv1.DescribeRequest{})
	if err == nil && proto.Equal(there.GetNode(), known) {
		err := fmt.Errorf("node %d runs at %s already: this data folder is a copy", n.ID(), known.GetAddress())
		n.fail(err)
		return err
	}
	switch leader.GetId() {
	case 0:
		return errors.New("no leader is known")
	case n.ID():
		_, err = n.replica.ChangeMembership(ctx, replica.AddLearner(n.self))
	default:
		err = n.addTo(ctx, leader.GetAddress())
	}
	return err
}
