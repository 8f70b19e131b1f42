package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// probeTimeout limits each question to a node of an external cluster.
const probeTimeout = 2 * time.Second

// access describes how the endpoints lead to the nodes of an external cluster.
type access struct {
	notes        []string
	leaderHidden bool
}

// Notes returns what a reader of measurements must know about the way from the endpoints to the leader of an
// external cluster, as Start found it.
func (c *Cluster) Notes() []string { return slices.Clone(c.access.notes) }

// LeaderUnreachable reports whether Start found no address that leads to the leader of an external cluster alone.
// Writes still work, because followers forward them.
func (c *Cluster) LeaderUnreachable() bool { return c.access.leaderHidden }

// attach asks an external cluster for its nodes.
func (c *Cluster) attach(ctx context.Context) (err error) {
	if c.admin, err = c.Client(); err != nil {
		return err
	}
	var (
		errs      []error
		known     *clusterv1.StatusResponse
		balancers []string
		behind    = map[uint64]string{} // endpoints, such as forwarded ports, by the one node that responds there
	)
	for _, endpoint := range c.cfg.Endpoints {
		st, err := c.probe(ctx, endpoint)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("endpoint %s: %w", endpoint, err))
			continue
		case len(st.GetMembership().GetNodes()) == 0:
			errs = append(errs, fmt.Errorf("endpoint %s belongs to no cluster yet", endpoint))
			continue
		case c.balances(ctx, endpoint, st):
			balancers = append(balancers, endpoint)
		default:
			behind[st.GetNodeId()] = endpoint
		}
		if known.GetLeaderId() == 0 || st.GetLeaderId() != 0 {
			known = st
		}
	}
	if known == nil {
		return errors.Join(errs...)
	}
	for _, m := range known.GetMembership().GetNodes() {
		n := &Node{ID: m.GetId(), Addr: m.GetAddress(), PeerAddr: m.GetPeerAddress()}
		if endpoint, ok := behind[n.ID]; ok {
			n.Addr = endpoint
		}
		c.nodes = append(c.nodes, n)
	}
	if leader := known.GetLeaderId(); leader != 0 && behind[leader] == "" {
		c.access = c.accessWithoutLeader(ctx, known, balancers)
	}
	return nil
}

// accessWithoutLeader describes endpoints of which none leads to the leader alone.
func (c *Cluster) accessWithoutLeader(ctx context.Context, known *clusterv1.StatusResponse, balancers []string) access {
	leader := fmt.Sprintf("node %d at %s", known.GetLeaderId(), known.GetLeaderAddress())
	note := fmt.Sprintf("no endpoint is the leader (%s): the load stays on %s, so a follower forwards the writes and "+
		"asks the leader before linearizable and lease reads. "+
		"Add an endpoint for the leader to measure without this hop",
		leader, strings.Join(c.cfg.Endpoints, ", "))
	if len(balancers) > 0 {
		note = fmt.Sprintf("several nodes respond at %s, as behind a load balancer: the load stays on the endpoints, "+
			"and the writes that reach a follower are forwarded to the leader, which adds a hop",
			strings.Join(balancers, " and at "))
	}
	a := access{notes: []string{note}}
	st, err := c.probe(ctx, known.GetLeaderAddress())
	if err != nil || st.GetClusterId() != known.GetClusterId() || st.GetNodeId() != known.GetLeaderId() {
		a.leaderHidden = true
		a.notes = append(a.notes,
			fmt.Sprintf("the leader (%s) can't be reached from here, so the report has no metrics of the nodes",
				leader))
	}
	return a
}

func (c *Cluster) probe(ctx context.Context, address string) (*clusterv1.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.admin.Status(ctx, address, false)
}

// balances reports whether other nodes respond at an endpoint than the one whose status came from there. Each
// question has a new connection, because a TCP proxy chooses the node once per connection.
func (c *Cluster) balances(ctx context.Context, endpoint string, first *clusterv1.StatusResponse) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	members := first.GetMembership()
	if dial.SameEndpoint(ctx, endpoint, members.Member(first.GetNodeId()).GetAddress()) {
		return false
	}
	const questionsPerNode = 3 // a balancer may choose at random
	for range questionsPerNode * (len(members.GetNodes()) - 1) {
		fresh, err := c.Client()
		if err != nil {
			return false
		}
		st, err := fresh.Status(ctx, endpoint, false)
		_ = fresh.Close() // always nil
		if err == nil && st.GetNodeId() != first.GetNodeId() {
			return true
		}
	}
	return false
}
