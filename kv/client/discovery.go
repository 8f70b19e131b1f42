package client

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	describeTimeout = time.Second
	refreshTimeout  = time.Second

	// firstRefreshDelay spares short-lived clients, such as the command line, a refresh.
	firstRefreshDelay = 500 * time.Millisecond

	// resolveTimeout limits the DNS lookups that determine whether an endpoint is an alias of a node's
	// advertised address.
	resolveTimeout = 250 * time.Millisecond
)

// clusterInfo is what a client learns about its cluster before the first call.
type clusterInfo struct {
	id             string // see formatClusterID
	maxRequestSize int    // the nodes' max-request-size, in bytes
}

func formatClusterID(id uint64) string { return fmt.Sprintf("%016x", id) }

// withClusterID adds the ID of the client's cluster, if it is known, to the outgoing metadata.
// Nodes of other clusters reject such a request.
func (c *Client) withClusterID(ctx context.Context) context.Context {
	if cluster := c.cluster.Load(); cluster != nil {
		return dial.WithCluster(ctx, cluster.id)
	}
	return ctx
}

// discoverCluster binds the client to the cluster of n. It also queries all addresses of all
// endpoints, in parallel, and fails if one of them belongs to a different cluster. That happens if a
// user has run raftkv cluster init on every node, and writes would then be scattered over several
// clusters.
//
// The call that triggers the discovery has not been sent yet, so the result is never
// maybeDelivered.
func (c *Client) discoverCluster(ctx context.Context, n *node) (delivery, error) {
	// Each endpoint is queried as a whole, and at each address if it has several.
	found := make([][]description, 2*len(c.cfg.Endpoints))
	othersCtx, cancelOthers := context.WithCancel(ctx)
	defer cancelOthers()
	var wg sync.WaitGroup
	for i, endpoint := range c.cfg.Endpoints {
		wg.Go(func() { found[2*i] = c.describeAddresses(othersCtx, endpoint) })
		if endpoint == n.address {
			continue
		}
		wg.Go(func() {
			resp, _ := c.describe(othersCtx, endpoint)
			found[2*i+1] = []description{{label: endpoint, resp: resp}}
			if resp != nil {
				c.recordIdentity(othersCtx, c.pinnedTo(endpoint).pinned, resp)
			}
		})
	}

	resp := &clusterv1.DescribeResponse{}
	delivered, err := c.sendUnary(ctx, methodDescribe, n, &clusterv1.DescribeRequest{}, resp)
	id := resp.GetClusterId()
	if err == nil && id == 0 {
		err = c.verifyCluster(n, id)
	}
	if err != nil { // resp may be filled in even so, if the node shut down after sending it
		return min(delivered, notDelivered), err
	}
	c.recordIdentity(ctx, n, resp)

	// An unresponsive endpoint must not delay the call for long.
	graceTimer := time.AfterFunc(c.discoveryGrace, cancelOthers)
	defer graceTimer.Stop()
	wg.Wait()

	var conflicts []string
	for _, other := range slices.Concat(found...) {
		if otherID := other.resp.GetClusterId(); otherID != 0 && otherID != id {
			conflicts = append(conflicts, other.label+" to "+formatClusterID(otherID))
		}
	}
	if len(conflicts) > 0 {
		return notDelivered, status.Errorf(codes.FailedPrecondition,
			"the endpoints belong to different clusters: %s to %s, %s; "+
				"use the endpoints of one cluster, and run raftkv cluster status to see how to add the other nodes to it",
			n.address, formatClusterID(id), strings.Join(conflicts, ", "))
	}

	c.cluster.CompareAndSwap(nil, &clusterInfo{
		id:             formatClusterID(id),
		maxRequestSize: cmp.Or(int(resp.GetMaxRequestSize()), math.MaxInt32),
	})
	return notDelivered, c.verifyCluster(n, id) // a concurrent call may have found another cluster first
}

// verifyCluster returns an error unless id, the cluster ID that n reported, is that of the client's
// cluster.
func (c *Client) verifyCluster(n *node, id uint64) error {
	if id == 0 {
		return status.Errorf(codes.Unavailable,
			"the node at %s has not joined a cluster yet; run raftkv cluster status to see what it is waiting for", n.address)
	}
	if own := c.cluster.Load().id; formatClusterID(id) != own {
		return status.Errorf(codes.Unavailable,
			"the node at %s belongs to cluster %s, but this client is bound to cluster %s",
			n.address, formatClusterID(id), own)
	}
	return nil
}

// describe asks the node at address for its identity. If that fails, resp is nil and problem
// describes the cause.
func (c *Client) describe(ctx context.Context, address string) (resp *clusterv1.DescribeResponse, problem string) {
	n, err := c.router.nodeAt(address)
	if err != nil {
		return nil, err.Error()
	}
	resp = &clusterv1.DescribeResponse{}
	if e := c.attempt(ctx, methodDescribe, n, describeTimeout, &clusterv1.DescribeRequest{}, resp); e != nil {
		return nil, e.causeAt(address)
	}
	return resp, ""
}

// recordIdentity records which member responded at n; resp is nil if none did.
//
// If n is an endpoint but not the member's advertised address, it must be a proxy or a forwarded
// port. The user chose it deliberately, so from then on calls stay on the endpoints.
func (c *Client) recordIdentity(ctx context.Context, n *node, resp *clusterv1.DescribeResponse) {
	n.id.Store(resp.GetNode().GetId())

	advertised := resp.GetNode().GetAddress()
	if advertised == "" || c.router.endpointsOnly.Load() || !slices.Contains(c.router.endpoints, n) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveTimeout)
	defer cancel()
	if !dial.SameEndpoint(ctx, n.address, advertised) {
		c.router.endpointsOnly.Store(true)
	}
}

// Refresh asks a node for the current leader and members. Afterward, reads go to the leader even if
// no write has revealed it yet, and the client keeps working if all of its endpoints go away.
//
// The client refreshes in the background (see [Config.RefreshInterval]), so call Refresh only to
// get these effects right away. It makes a single attempt. If the node is unavailable, Refresh
// returns an [*Error] and later calls go to the next node.
func (c *Client) Refresh(ctx context.Context) error {
	n := c.router.target.Load()
	st, err := c.verifiedStatus(ctx, n)
	if err != nil {
		e := newError(methodStatus, err, false)
		if e.isUnavailable() { // but do not abandon a leader that is merely busy and slow
			c.suspect(n)
			c.router.failOver(n)
		}
		return e
	}

	c.router.updateMembers(st.GetMembership())
	if st.GetNodeId() == st.GetLeaderId() || st.GetLeaderId() == 0 {
		return nil
	}
	leader := c.locateLeader(ctx, st)
	if leader == nil || !leader.isAtLeast(healthy) {
		return nil
	}
	// A follower goes on naming a leader that has fallen silent, where calls would hang.
	if resp, _ := c.describe(ctx, leader.address); resp != nil {
		c.router.target.CompareAndSwap(n, leader)
	}
	return nil
}

// verifiedStatus returns the status of n after verifying that n belongs to the client's cluster.
func (c *Client) verifiedStatus(ctx context.Context, n *node) (*clusterv1.StatusResponse, error) {
	if c.cluster.Load() == nil {
		if _, err := c.discoverCluster(ctx, n); err != nil {
			return nil, err
		}
	}
	st, err := c.Status(ctx, n.address, false)
	if err != nil {
		return nil, err
	}
	return st, c.verifyCluster(n, st.GetClusterId())
}

// refreshLoop calls Refresh periodically until the client is closed.
func (c *Client) refreshLoop() {
	delay := min(firstRefreshDelay, c.cfg.RefreshInterval)
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(delay):
		}
		ctx, cancel := context.WithTimeout(c.ctx, refreshTimeout)
		// A failure is harmless: the list of members stays as it is, and calls find the leader anyway.
		_ = c.Refresh(ctx)
		cancel()
		delay = c.cfg.RefreshInterval
	}
}

// locateLeader returns the node through which calls can reach the leader named in st without being
// forwarded, or nil if there is none.
func (c *Client) locateLeader(ctx context.Context, st *clusterv1.StatusResponse) *node {
	hint := &kvv1.NotLeader{LeaderId: st.GetLeaderId(), LeaderAddress: st.GetLeaderAddress()}
	if n := c.router.leaderEndpoint(hint); n != nil {
		return n
	}
	if !c.router.endpointsOnly.Load() && hint.GetLeaderAddress() != "" {
		resp, _ := c.describe(ctx, hint.GetLeaderAddress())
		if resp.GetClusterId() == st.GetClusterId() {
			return c.router.advertisedNode(hint)
		}
	}

	// One of the endpoints may lead to the leader under a different address.
	var wg sync.WaitGroup
	for _, n := range c.router.endpoints {
		wg.Go(func() {
			resp, _ := c.describe(ctx, n.address)
			c.recordIdentity(ctx, n, resp)
		})
	}
	wg.Wait()
	return c.router.leaderEndpoint(hint)
}
