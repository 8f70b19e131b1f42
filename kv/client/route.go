package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// MaxCallsPerConn is the number of RPCs, streams included, that a node serves concurrently on
// one connection. gRPC makes more wait in this process: set Config.Conns.
const MaxCallsPerConn = 1024

// node is one client address with its connections, which calls use in turn.
type node struct {
	address     string
	conns       []*grpc.ClientConn
	streams     []atomic.Pointer[stream] // for gathered calls, one on each connection
	next        atomic.Uint32
	lastFailure atomic.Pointer[time.Time] // the last one
	id          atomic.Uint64             // of the member that last responded at this endpoint; 0 if unknown
}

func (n *node) turn() int {
	if len(n.conns) == 1 {
		return 0
	}
	return int(n.next.Add(1) % uint32(len(n.conns)))
}

// isDown reports whether the node failed within the last second or has had no connection since. Spread reads
// skip it.
func (n *node) isDown() bool {
	failure := n.lastFailure.Load()
	if failure == nil {
		return false
	}
	state := n.conns[0].GetState()
	return time.Since(*failure) < time.Second || state == connectivity.TransientFailure || state == connectivity.Connecting
}

// router knows the nodes of the cluster and the believed leader, to which calls go. It is
// safe for concurrent use.
type router struct {
	cfg    Config
	target atomic.Pointer[node]
	ring   atomic.Pointer[[]*node] // endpoints, then other members
	turns  atomic.Uint32           // counter for spread
	// endpoints are the nodes of Config.Endpoints. The slice is immutable.
	endpoints []*node
	// confined keeps calls on the endpoints, because of Config.EndpointsOnly or because one of them is a proxy.
	confined atomic.Bool

	mu     sync.Mutex
	closed bool
	nodes  map[string]*node // all addresses ever used, with their connections
	cursor int              // index in ring of the last node selected by leave
}

func newRouter(cfg Config) (*router, error) {
	r := &router{cfg: cfg, nodes: map[string]*node{}}
	first, err := r.at(cfg.Endpoints[0])
	if err != nil {
		return nil, err
	}
	r.target.Store(first)
	r.confined.Store(cfg.EndpointsOnly)
	r.updateMembers(nil)
	r.endpoints = *r.ring.Load()
	return r, nil
}

var (
	errClosed    = errors.New("client: closed")
	statusClosed = status.Error(codes.Canceled, errClosed.Error())
)

// at returns the node for an address, which may be new.
func (r *router) at(address string) (*node, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.nodes[address]; n != nil {
		return n, nil
	}
	if r.closed {
		return nil, errClosed
	}
	n := &node{address: address, streams: make([]atomic.Pointer[stream], r.cfg.Conns)}
	for range r.cfg.Conns {
		conn, err := dial.To(address, r.cfg.dialOptions()...)
		if err != nil {
			return nil, fmt.Errorf("client: endpoint %q: %w", address, err)
		}
		n.conns = append(n.conns, conn)
	}
	r.nodes[address] = n
	return n, nil
}

// endpointOf returns the endpoint that is known to lead to the leader, or nil.
func (r *router) endpointOf(leader *kvv1.NotLeader) *node {
	var sameAddress *node
	for _, n := range r.endpoints {
		switch {
		case leader.GetLeaderId() != 0 && n.id.Load() == leader.GetLeaderId():
			return n
		case n.address == leader.GetLeaderAddress():
			sameAddress = n // a local port with the leader's number may be forwarded to another node
		}
	}
	return sameAddress
}

// advertised returns the node at the leader's own address, or nil if that is unknown.
func (r *router) advertised(leader *kvv1.NotLeader) *node {
	if leader.GetLeaderAddress() == "" {
		return nil
	}
	n, _ := r.at(leader.GetLeaderAddress()) // nil after an error
	return n
}

// routeTo returns the node at which calls may reach the leader directly, or nil. The follower n named the leader.
func (r *router) routeTo(n *node, leader *kvv1.NotLeader) *node {
	to := r.endpointOf(leader)
	if to == nil && !r.confined.Load() {
		to = r.advertised(leader)
	}
	if to == n { // a load balancer, or a port that now leads to another node
		n.id.Store(0)
		return nil
	}
	return to
}

// followHint makes the leader named by n the target, unless calls have already left n. It reports whether there is a
// route to the leader.
func (r *router) followHint(n *node, leader *kvv1.NotLeader) bool {
	to := r.routeTo(n, leader)
	if to != nil {
		r.target.CompareAndSwap(n, to)
	}
	return to != nil
}

// prefer is like follow, after n has served a call with the leader's help. Because calls succeed at n, they move
// only when there is a connection to the leader.
func (r *router) prefer(n *node, leader *kvv1.NotLeader) {
	to := r.routeTo(n, leader)
	switch {
	case to == nil || to.isDown():
	case to.conns[0].GetState() == connectivity.Ready:
		r.target.CompareAndSwap(n, to)
	default:
		to.conns[0].Connect()
	}
}

// failOver moves calls from n to the next node of the ring, unless another call has done so.
// The next node follows the cursor, not n: otherwise a follower that keeps naming a dead
// leader would hide the third node.
func (r *router) failOver(n *node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.target.Load() != n {
		return
	}
	ring := *r.ring.Load()
	for range ring {
		r.cursor = (r.cursor + 1) % len(ring)
		if to := ring[r.cursor]; to != n {
			r.target.CompareAndSwap(n, to)
			return
		}
	}
}

// updateMembers builds the ring from the endpoints and, unless calls are confined to those, these members.
func (r *router) updateMembers(m *kvv1.Membership) {
	addresses := slices.Clone(r.cfg.Endpoints)
	if !r.confined.Load() {
		for _, member := range m.GetNodes() {
			addresses = append(addresses, member.GetAddress())
		}
	}
	var ring []*node
	for _, address := range addresses {
		if address == "" {
			continue
		}
		if n, err := r.at(address); err == nil && !slices.Contains(ring, n) {
			ring = append(ring, n)
		}
	}
	r.ring.Store(&ring)
}

// spread returns the nodes in turn. It skips nodes that are down, unless all are.
func (r *router) spread() *node {
	all := *r.ring.Load()
	first := int(r.turns.Add(1))
	for i := range all {
		if n := all[(first+i)%len(all)]; !n.isDown() {
			return n
		}
	}
	return all[first%len(all)]
}

func (r *router) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, n := range r.nodes {
		for _, conn := range n.conns {
			_ = conn.Close() // fails only if it is already closed
		}
	}
}

// Refresh updates the leader and the members. Reads then find the leader without a previous
// write, and the client still works when all endpoints are gone.
func (c *Client) Refresh(ctx context.Context) error {
	n := c.router.target.Load()
	var st *clusterv1.StatusResponse
	var err error
	if c.cluster.Load() == nil {
		_, err = c.learnCluster(ctx, n)
	}
	if err == nil {
		st, err = c.Status(ctx, n.address, false)
	}
	if err == nil {
		err = c.checkCluster(n, st.GetClusterId())
	}
	if err != nil {
		e := newError(methodStatus, err, false)
		if e.silent() { // not if a busy leader is late
			c.router.failOver(n)
		}
		return e
	}
	c.router.updateMembers(st.GetMembership())
	if st.GetNodeId() == st.GetLeaderId() || st.GetLeaderId() == 0 {
		return nil
	}
	if to := c.locate(ctx, st); to != nil {
		c.router.target.CompareAndSwap(n, to)
	}
	return nil
}

// WriteAddress returns the address to which this client would send writes, given the status of any node: an endpoint
// that leads to the leader, or else the leader's own address if the client may use it and can reach it, or else an
// endpoint that forwards them. It is for programs that make their own RPCs, and may take two seconds.
func (c *Client) WriteAddress(ctx context.Context, st *clusterv1.StatusResponse) string {
	if n := c.locate(ctx, st); n != nil {
		return n.address
	}
	for _, n := range c.router.endpoints {
		if n.id.Load() != 0 {
			return n.address
		}
	}
	return c.cfg.Endpoints[0]
}

// locate returns the node at which calls may reach the leader named in a status directly, or nil.
func (c *Client) locate(ctx context.Context, st *clusterv1.StatusResponse) *node {
	leader := &kvv1.NotLeader{LeaderId: st.GetLeaderId(), LeaderAddress: st.GetLeaderAddress()}
	if n := c.router.endpointOf(leader); n != nil {
		return n
	}
	if !c.router.confined.Load() && leader.GetLeaderAddress() != "" {
		there, _ := c.describe(ctx, leader.GetLeaderAddress())
		if there.GetClusterId() == st.GetClusterId() {
			return c.router.advertised(leader)
		}
	}
	var asked sync.WaitGroup
	for _, n := range c.router.endpoints {
		asked.Go(func() {
			there, _ := c.describe(ctx, n.address)
			c.identify(ctx, n, there)
		})
	}
	asked.Wait()
	return c.router.endpointOf(leader)
}

// identify records which member responded at n; there is nil if none did. An endpoint that isn't the member's own
// address is a proxy or a forwarded port. The user chose it, so calls don't go around it.
func (c *Client) identify(ctx context.Context, n *node, there *clusterv1.DescribeResponse) {
	n.id.Store(there.GetNode().GetId())
	own := there.GetNode().GetAddress()
	if own == "" || c.router.confined.Load() || !slices.Contains(c.router.endpoints, n) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveTime)
	defer cancel()
	if !dial.SameEndpoint(ctx, n.address, own) {
		c.router.confined.Store(true)
	}
}

// resolveTime limits the time to find out whether an endpoint is another name for a node's own address.
const resolveTime = 250 * time.Millisecond

// refreshLoop updates the members' addresses until the client is closed.
func (c *Client) refreshLoop() {
	const first = 500 * time.Millisecond // later than the life of a short-lived client
	for pause := min(first, c.cfg.RefreshInterval); ; pause = c.cfg.RefreshInterval {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(pause):
		}
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		// After a failed refresh the members are the same. Calls find the leader by themselves.
		_ = c.Refresh(ctx)
		cancel()
	}
}
