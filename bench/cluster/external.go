package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// probeTimeout limits each probe of an external cluster's endpoint.
const probeTimeout = 2 * time.Second

// externalAccess describes how requests get from the endpoints to the leader of an external cluster.
type externalAccess struct {
	notes             []string
	leaderUnreachable bool
}

// Notes returns what a reader of benchmark results must know about the path from the endpoints to
// the leader of an external cluster, such as an extra hop through a follower. The notes describe
// what [Start] found. The caller owns the slice.
func (c *Cluster) Notes() []string { return slices.Clone(c.access.notes) }

// LeaderUnreachable reports whether [Start] found no address that reliably reaches the leader of an
// external cluster. Writes still work, because followers forward them.
func (c *Cluster) LeaderUnreachable() bool { return c.access.leaderUnreachable }

// attach discovers the nodes of an external cluster. It fails only if no endpoint is usable, or if
// the endpoints belong to different clusters.
func (c *Cluster) attach(ctx context.Context) (err error) {
	if c.admin, err = c.newAdminClient(); err != nil {
		return err
	}

	var (
		errs          []error
		view          *clusterv1.StatusResponse // preferably from a node that knows the leader
		loadBalancers []string
		// endpointOf has the endpoints that always reach the same node, by node ID. They may differ
		// from the advertised addresses, as forwarded ports do.
		endpointOf = map[uint64]string{}
	)
	for _, endpoint := range c.cfg.Endpoints {
		st, err := c.probe(ctx, endpoint)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("endpoint %s: %w", endpoint, err))
			continue
		case len(st.GetMembership().GetNodes()) == 0:
			errs = append(errs, fmt.Errorf("endpoint %s does not belong to a cluster yet", endpoint))
			continue
		case c.isLoadBalancer(ctx, endpoint, st):
			loadBalancers = append(loadBalancers, endpoint)
		default:
			endpointOf[st.GetNodeId()] = endpoint
		}
		if err := c.checkSameCluster(ctx, endpoint, st, cmp.Or(view, st).GetClusterId()); err != nil {
			return err
		}
		if view.GetLeaderId() == 0 || st.GetLeaderId() != 0 {
			view = st
		}
	}
	if view == nil {
		return errors.Join(errs...)
	}

	c.id = view.GetClusterId()
	for _, member := range view.GetMembership().GetNodes() {
		n := &Node{ID: member.GetId(), Addr: member.GetAddress(), PeerAddr: member.GetPeerAddress()}
		if endpoint, ok := endpointOf[n.ID]; ok {
			n.Addr = endpoint
		}
		c.nodes = append(c.nodes, n)
	}
	if leader := view.GetLeaderId(); leader != 0 && endpointOf[leader] == "" {
		c.access = c.describeIndirectAccess(ctx, view, loadBalancers)
	}
	return nil
}

// checkSameCluster returns an error if an endpoint, whose status is st, leads to a cluster other than
// want at any of its addresses. The Go client checks that too, but not every load uses it.
func (c *Cluster) checkSameCluster(
	ctx context.Context, endpoint string, st *clusterv1.StatusResponse, want uint64,
) error {
	for _, address := range dial.Addresses(ctx, endpoint) {
		if address != endpoint {
			st, _ = c.probe(ctx, address) // a nil status has the cluster ID 0
		}
		if id := st.GetClusterId(); id != 0 && id != want {
			return fmt.Errorf("the endpoints belong to different clusters, %016x and, at %s, %016x: "+
				"use the endpoints of one cluster", want, address, id)
		}
	}
	return nil
}

// describeIndirectAccess describes a cluster in which no endpoint always reaches the leader.
func (c *Cluster) describeIndirectAccess(
	ctx context.Context, view *clusterv1.StatusResponse, loadBalancers []string,
) externalAccess {
	leader := fmt.Sprintf("node %d at %s", view.GetLeaderId(), view.GetLeaderAddress())
	note := fmt.Sprintf("no endpoint is the leader (%s): the load goes only to %s, "+
		"so a follower forwards the writes and contacts the leader for linearizable and lease reads. "+
		"Add an endpoint for the leader to measure without this hop",
		leader, strings.Join(c.cfg.Endpoints, ", "))
	if len(loadBalancers) > 0 {
		note = fmt.Sprintf("several nodes respond at %s, as behind a load balancer: "+
			"the load goes only to the endpoints, and writes that reach a follower take an extra hop to the leader",
			strings.Join(loadBalancers, " and at "))
	}
	access := externalAccess{notes: []string{note}}

	st, err := c.probe(ctx, view.GetLeaderAddress())
	reachesLeader := err == nil && st.GetClusterId() == view.GetClusterId() && st.GetNodeId() == view.GetLeaderId()
	if !reachesLeader {
		access.leaderUnreachable = true
		access.notes = append(access.notes,
			fmt.Sprintf("the leader (%s) is unreachable from here, so the report has no server metrics", leader))
	}
	return access
}

func (c *Cluster) probe(ctx context.Context, address string) (*clusterv1.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.admin.Status(ctx, address, false)
}

// isLoadBalancer reports whether more than one node responds at an endpoint, given the first status
// received from it. Each probe uses a new connection, because a TCP proxy picks a backend per
// connection.
func (c *Cluster) isLoadBalancer(ctx context.Context, endpoint string, first *clusterv1.StatusResponse) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	members := first.GetMembership()
	if dial.SameEndpoint(ctx, endpoint, members.Member(first.GetNodeId()).GetAddress()) {
		return false
	}

	const probesPerNode = 3 // a load balancer may pick backends at random
	for range probesPerNode * (len(members.GetNodes()) - 1) {
		prober, err := c.newClient(ClientDelays{})
		if err != nil {
			return false
		}
		st, err := prober.Status(ctx, endpoint, false)
		_ = prober.Close() // always returns nil
		if err == nil && st.GetNodeId() != first.GetNodeId() {
			return true
		}
	}
	return false
}
