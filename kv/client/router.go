package client

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A node is a client address together with the connections to it.
type node struct {
	address     string
	distance    time.Duration // see Config.Distance
	conns       []*grpc.ClientConn
	streams     []atomic.Pointer[stream] // for batched calls; one per connection, opened on demand
	connCounter atomic.Uint32            // for nextConnIndex
	health      atomic.Uint32            // a health; see Client.suspect
	isRacing    atomic.Bool              // a probe of Client.raceForTarget is in flight
	id          atomic.Uint64            // the member that last responded at this address, or 0 if unknown
}

// nextConnIndex selects a connection round-robin.
func (n *node) nextConnIndex() int {
	if len(n.conns) == 1 {
		return 0
	}
	return int(n.connCounter.Add(1) % uint32(len(n.conns)))
}

// A router tracks the nodes of the cluster and decides where calls go. It is safe for concurrent
// use.
type router struct {
	cfg       Config
	endpoints []*node // the nodes of Config.Endpoints; immutable

	target            atomic.Pointer[node]    // the presumed leader, to which calls go by default
	ring              atomic.Pointer[[]*node] // the endpoints, followed by the other members
	roundRobinCounter atomic.Uint32

	// endpointsOnly keeps calls on the endpoints, because Config.EndpointsOnly is set or because one
	// of the endpoints turned out to be a proxy.
	endpointsOnly atomic.Bool

	mu             sync.Mutex
	closed         bool
	nodes          map[string]*node // every address that has ever been used
	failOverCursor int              // index in ring of the node that failOver last selected
}

func newRouter(cfg Config) (*router, error) {
	r := &router{cfg: cfg, nodes: map[string]*node{}}
	first, err := r.nodeAt(cfg.Endpoints[0])
	if err != nil {
		return nil, err
	}
	r.target.Store(first)
	r.endpointsOnly.Store(cfg.EndpointsOnly)
	r.updateMembers(nil)
	r.endpoints = *r.ring.Load()
	return r, nil
}

// nodeAt returns the node for an address, creating it if necessary.
func (r *router) nodeAt(address string) (*node, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.nodes[address]; n != nil {
		return n, nil
	}
	if r.closed {
		return nil, errClosed
	}

	n := &node{address: address, streams: make([]atomic.Pointer[stream], r.cfg.Conns)}
	if r.cfg.Distance != nil {
		n.distance = r.cfg.Distance(address)
	}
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

// leaderEndpoint returns the endpoint that is known to lead to the leader in hint, or nil.
//
// A matching node ID takes precedence over a matching address, because a local port that happens to
// have the leader's port number may be forwarded to another node.
func (r *router) leaderEndpoint(hint *kvv1.NotLeader) *node {
	var sameAddress *node
	for _, n := range r.endpoints {
		switch {
		case hint.GetLeaderId() != 0 && n.id.Load() == hint.GetLeaderId():
			return n
		case n.address == hint.GetLeaderAddress():
			sameAddress = n
		}
	}
	return sameAddress
}

// advertisedNode returns the node at the leader's advertised address, or nil if hint has no usable
// address.
func (r *router) advertisedNode(hint *kvv1.NotLeader) *node {
	if hint.GetLeaderAddress() == "" {
		return nil
	}
	n, _ := r.nodeAt(hint.GetLeaderAddress()) // n is nil after an error
	return n
}

// resolveHint returns the healthy node through which calls may reach the leader directly, or nil.
// The hint came from the follower at from.
func (r *router) resolveHint(from *node, hint *kvv1.NotLeader) *node {
	leader := r.leaderEndpoint(hint)
	if leader == nil && !r.endpointsOnly.Load() {
		leader = r.advertisedNode(hint)
	}
	if leader == from {
		// The address belongs to a load balancer, or it now leads to a different node.
		from.id.Store(0)
		return nil
	}
	if leader == nil || !leader.isAtLeast(healthy) {
		return nil
	}
	return leader
}

// followHint handles a rejection by the follower at from. It makes the leader in hint the target,
// unless another call has already changed the target. It reports whether there is a route to the
// leader.
func (r *router) followHint(from *node, hint *kvv1.NotLeader) bool {
	leader := r.resolveHint(from, hint)
	if leader == nil {
		return false
	}
	r.target.CompareAndSwap(from, leader)
	return true
}

// preferHint is like followHint for a call that the follower at from has forwarded successfully.
// Calls work where they are, so they move only once there is a connection to the leader.
func (r *router) preferHint(from *node, hint *kvv1.NotLeader) {
	leader := r.resolveHint(from, hint)
	switch {
	case leader == nil:
	case leader.conns[0].GetState() == connectivity.Ready:
		r.target.CompareAndSwap(from, leader)
	default:
		leader.conns[0].Connect()
	}
}

// failOver moves the target from the failed node to the next healthy one in the ring, unless another
// call has already done so. If no other node is healthy, it takes the healthiest.
//
// It advances from its own cursor rather than from the failed node. Otherwise calls would bounce
// between a former leader and a follower that keeps naming it, and would never try the third node.
func (r *router) failOver(failed *node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.target.Load() != failed {
		return
	}
	ring := *r.ring.Load()
	for _, minHealth := range []health{healthy, staleOnly, suspected} {
		for range ring {
			r.failOverCursor = (r.failOverCursor + 1) % len(ring)
			if next := ring[r.failOverCursor]; next != failed && next.isAtLeast(minHealth) {
				r.target.CompareAndSwap(failed, next)
				return
			}
		}
	}
}

// updateMembers rebuilds the ring from the endpoints and, unless calls must stay on those, from the
// nodes in membership, which may be nil.
func (r *router) updateMembers(membership *kvv1.Membership) {
	addresses := slices.Clone(r.cfg.Endpoints)
	if !r.endpointsOnly.Load() {
		for _, member := range membership.GetNodes() {
			addresses = append(addresses, member.GetAddress())
		}
	}

	var ring []*node
	for _, address := range addresses {
		if address == "" {
			continue
		}
		if n, err := r.nodeAt(address); err == nil && !slices.Contains(ring, n) {
			ring = append(ring, n)
		}
	}
	r.ring.Store(&ring)
}

// roundRobin returns the next node for a load-balanced read. It spreads reads evenly over the nodes
// that dest allows, or over the healthiest if none is healthy enough.
func (r *router) roundRobin(dest destination) *node {
	ring := *r.ring.Load()
	candidates := make([]*node, 0, 16) // stays on the stack
	for _, n := range ring {
		switch {
		case !n.isAtLeast(dest.minHealth):
		case len(candidates) == 0, dest.anyDistance, n.distance == candidates[0].distance:
			candidates = append(candidates, n)
		case n.distance < candidates[0].distance:
			candidates = append(candidates[:0], n)
		}
	}
	if len(candidates) == 0 {
		// During an election no node is healthy, but those that respond are the better choice. The
		// recursion ends at suspected, which admits every node, and the ring always has the first endpoint.
		return r.roundRobin(destination{minHealth: dest.minHealth + 1, anyDistance: true})
	}
	return candidates[r.roundRobinCounter.Add(1)%uint32(len(candidates))]
}

func (r *router) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	// Close waits for the network, so it must not hold the mutex. r.nodes no longer changes.
	for _, n := range r.nodes {
		for _, conn := range n.conns {
			_ = conn.Close() // fails only if the connection is already closed
		}
	}
}
