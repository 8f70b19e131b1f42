package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/internal/timer"
)

// pollInterval is the pause between two questions to a node while there is no leader. It bounds
// what the search adds to a measured downtime.
const pollInterval = 20 * time.Millisecond

// successorTimeout limits the wait for a node that may have succeeded the leader, but is paused.
const successorTimeout = 250 * time.Millisecond

// role is what a node says about itself.
type role int

const (
	roleUnreachable role = iota
	roleLeaderless
	roleLearner
	roleUnknown // it responds, but does not reveal its role
	roleFollower
	roleLeader
)

// acceptsWrites reports whether a node may be able to forward a put to the leader.
func (r role) acceptsWrites() bool { return r >= roleUnknown }

// nodeState is the outcome of asking one node for its role.
type nodeState struct {
	node int
	role role
	term uint64 // of a leader, if its status has one
	err  error  // why the node is not the leader
}

// leaderFinder asks nodes for their roles.
type leaderFinder struct {
	*nodes

	member call // nil if the description lacks it, as is status
	status call
}

// HasLeader reports whether the description says how to find the leader.
func (s *Service) HasLeader() bool {
	return !s.description.Status.Leader.IsZero() || !s.description.Member.Call.IsZero()
}

// Leader waits until one of the endpoints is the leader, and returns its number, counting from 1.
// A node that does not respond delays no other. Leader fails when ctx is done.
func (s *Service) Leader(ctx context.Context, connection target.Connection) (int, error) {
	n, err := s.dial(ctx, connection)
	if err != nil {
		return 0, err
	}
	defer n.close()
	f, err := newLeaderFinder(ctx, n)
	if err != nil {
		return 0, err
	}
	state, err := f.find(ctx, false)
	if err != nil {
		return 0, err
	}
	return state.node + 1, nil
}

func newLeaderFinder(ctx context.Context, n *nodes) (f *leaderFinder, err error) {
	f = &leaderFinder{nodes: n}
	if f.member, err = n.compile(ctx, n.service.description.Member.Call, query("member.call")); err != nil {
		return nil, err
	}
	f.status, err = n.compileStatus(ctx)
	return f, err
}

// isWithheld reports whether an error comes from a node that is up, but does not give this client
// the response, for example because the user lacks a permission.
func isWithheld(err error) bool { return load.IsPermanent(err) && !isTLSError(err) }

// ask returns the state of a node. It has no timeout, because a node under load may take long to
// respond.
func (f *leaderFinder) ask(ctx context.Context, node int) nodeState {
	d := f.service.description
	patterns := f.service.patterns
	if f.member != nil {
		text, err := f.text(ctx, node, f.member)
		leader := patterns.first(d.Member.LeaderID, text)
		switch {
		case isWithheld(err) && d.Status.Leader.IsZero():
			return nodeState{node: node, role: roleUnknown, err: err}
		case isWithheld(err):
		case err != nil:
			return nodeState{node: node, role: roleUnreachable, err: err}
		case patterns.match(d.Member.Learner, text):
			return nodeState{node: node, role: roleLearner, err: errors.New("it is a learner, which does not accept writes")}
		case leader == "" || leader == "0":
			return nodeState{node: node, role: roleLeaderless, err: errors.New("it has no leader")}
		case leader == patterns.first(d.Member.ID, text):
			return nodeState{node: node, role: roleLeader}
		default:
			return nodeState{node: node, role: roleFollower, err: errors.New("it is a follower")}
		}
	}

	text, err := f.text(ctx, node, f.status)
	switch {
	case err == nil && patterns.match(d.Status.Leader, text):
		return nodeState{node: node, role: roleLeader, term: uint64(patterns.sum(d.Status.Term, text))}
	case err == nil:
		return nodeState{node: node, role: roleFollower, err: fmt.Errorf("its status does not match %q", d.Status.Leader)}
	case f.member != nil || isWithheld(err) || !d.Status.Port.IsZero():
		return nodeState{node: node, role: roleUnknown, err: err}
	default:
		return nodeState{node: node, role: roleUnreachable, err: err}
	}
}

// find polls all nodes concurrently until one is the leader. If settle is true, it waits only until
// each node has responded or timed out once, and then returns any node that accepts writes.
func (f *leaderFinder) find(ctx context.Context, settle bool) (nodeState, error) {
	var pollers sync.WaitGroup
	defer pollers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if settle {
		defer time.AfterFunc(probeTimeout, cancel).Stop()
	}

	updates := make(chan nodeState)
	states := make([]nodeState, len(f.endpoints))
	for node := range states {
		states[node] = nodeState{node: node, err: errNoResponse}
		pollers.Go(func() { f.poll(ctx, node, updates) })
	}
	isSilent := func(s nodeState) bool { return errors.Is(s.err, errNoResponse) }
	for ctx.Err() == nil && (!settle || slices.ContainsFunc(states, isSilent)) {
		select {
		case state := <-updates:
			if state.role == roleLeader {
				return state, nil
			}
			states[state.node] = state
		case <-ctx.Done():
		}
	}
	best := slices.MaxFunc(states, func(a, b nodeState) int { return int(a.role - b.role) })
	if settle && best.role.acceptsWrites() {
		return best, nil
	}
	return nodeState{}, f.noLeaderError(states, best.role)
}

var errNoResponse = errors.New("it did not respond")

// poll reports the state of a node again and again, until ctx is done.
func (f *leaderFinder) poll(ctx context.Context, node int, updates chan<- nodeState) {
	for {
		state := f.ask(ctx, node)
		if ctx.Err() != nil {
			return
		}
		select {
		case updates <- state:
		case <-ctx.Done():
		}
		if timer.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// noLeaderError explains why none of the nodes is usable. best is the highest of their roles.
func (f *leaderFinder) noLeaderError(states []nodeState, best role) error {
	var errs []error
	for _, s := range states {
		name := f.connection.Endpoints[s.node]
		if isTLSError(s.err) { // the other endpoints would repeat the same advice
			return fmt.Errorf("endpoint %s: %w", name, s.err)
		}
		// Avoid %w: a node that is still starting may reject a call that it will accept later.
		errs = append(errs, fmt.Errorf("endpoint %s: %s", name, s.err.Error()))
	}
	if best == roleUnreachable {
		return f.unreachableError(errs)
	}
	return fmt.Errorf("no node is the leader: %w", errors.Join(errs...))
}

// chooseLeader directs the operations to the leader, which saves a hop. At --endpoints, it falls
// back to any node that accepts writes.
func (c *client) chooseLeader(ctx context.Context) (err error) {
	if c.finder, err = newLeaderFinder(ctx, c.nodes); err != nil {
		return err
	}
	external := c.nodes.connection.External
	state, err := c.finder.find(ctx, external)
	if err != nil {
		return err
	}
	if state.role == roleLeader {
		state.node = c.settleClaims(ctx, state.node)
	}
	c.current.Store(int64(state.node))
	// Only Member tells a follower that has a leader from a replica that has lost its primary.
	c.mayUseFollower = external && (state.role != roleLeader || c.finder.member != nil)
	if external {
		return c.noteEndpoint(ctx, state)
	}
	return nil
}

// settleClaims returns the first of the endpoints that claim to lead, of which known is one, so
// that all clients choose the same. If there are several, it adds a note. During a fault that is
// normal, so failOver does not ask.
func (c *client) settleClaims(ctx context.Context, known int) int {
	leaders := c.finder.allLeaders(ctx, known)
	if len(leaders) > 1 && !c.finder.isOneNode(ctx, leaders) {
		var names []string
		for _, node := range leaders {
			name := fmt.Sprint("node ", node+1) // its port differs from trial to trial
			if c.nodes.connection.External {
				name = c.nodes.connection.Endpoints[node]
			}
			names = append(names, name)
		}
		c.addNote("%s each claim to be the leader, so they may belong to different clusters: the load goes to %s",
			strings.Join(names, " and "), names[0])
	}
	return leaders[0]
}

// allLeaders asks each node other than a known leader once, and returns all leaders in order.
func (f *leaderFinder) allLeaders(ctx context.Context, known int) (leaders []int) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	roles := make([]role, len(f.endpoints))
	roles[known] = roleLeader
	var wg sync.WaitGroup
	for node := range roles {
		if node != known {
			wg.Go(func() { roles[node] = f.ask(ctx, node).role })
		}
	}
	wg.Wait()
	for node, role := range roles {
		if role == roleLeader {
			leaders = append(leaders, node)
		}
	}
	return leaders
}

// findSuccessor returns a leader with a higher term than one at which an operation has failed, or
// else that one. A leader that is partitioned from its peers may never learn that it has been
// deposed.
func (f *leaderFinder) findSuccessor(ctx context.Context, leader nodeState) nodeState {
	if leader.term == 0 {
		return leader
	}
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	states := make([]nodeState, len(f.endpoints))
	var wg sync.WaitGroup
	for node := range states {
		if node != leader.node {
			wg.Go(func() { states[node] = f.ask(ctx, node) })
		}
	}
	wg.Wait()
	for _, state := range states {
		if state.term > leader.term {
			leader = state
		}
	}
	return leader
}

// isOneNode reports whether several endpoints are known to lead to the same node, as a proxy may.
func (f *leaderFinder) isOneNode(ctx context.Context, nodes []int) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	first, identifyAgain := f.identify(ctx, nodes[0])
	return first != "" && !slices.ContainsFunc(nodes[1:], func(node int) bool { return identifyAgain(node) != first })
}

// failOver is called after an operation at the given node has failed. It does not wait. Until a new
// leader is known, operations stay with the old one, because a replica might serve stale values.
func (c *client) failOver(failed int64) {
	if c.finder == nil {
		c.current.CompareAndSwap(failed, (failed+1)%int64(len(c.nodes.endpoints)))
		return
	}
	if c.current.Load() != failed || !c.searching.TryLock() {
		return
	}
	go func() {
		defer c.searching.Unlock()
		if state, err := c.finder.find(c.lifetime, c.mayUseFollower); err == nil {
			if state.role == roleLeader && state.node == int(failed) {
				state = c.finder.findSuccessor(c.lifetime, state)
			}
			c.current.Store(int64(state.node))
		}
		_ = timer.Sleep(c.lifetime, pollInterval) // limits the rate of searches while operations fail
	}()
}

// noteEndpoint adds notes to the report unless the endpoint that receives the load is the leader
// and serves its status.
func (c *client) noteEndpoint(ctx context.Context, state nodeState) error {
	d := c.service.description
	proxyCall, err := c.nodes.compile(ctx, d.Member.Proxy.Call, query("member.proxy.call"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var isProxy bool
	if proxyCall != nil {
		text, err := c.nodes.text(ctx, state.node, proxyCall)
		isProxy = err == nil && c.service.patterns.match(d.Member.Proxy.Match, text)
	}

	name := c.nodes.connection.Endpoints[state.node]
	const extraHop = "puts and linearizable gets include a hop to the leader"
	switch {
	case isProxy:
		c.addNote("endpoint %s is a proxy, not the leader: latency includes the hop through it, "+
			"and any metrics are those of one member behind it", name)
	case c.finder.reachesSeveralNodes(ctx, state.node):
		c.addNote("endpoint %s is a load balancer: connections may reach followers, and metrics may be missing", name)
	case state.role == roleUnknown:
		c.addNote("endpoint %s does not reveal whether it is the leader: if not, %s", name, extraHop)
	case state.role != roleLeader:
		c.addNote("endpoint %s is not the leader: %s", name, extraHop)
	}
	if c.finder.status != nil {
		if _, err := c.nodes.statusText(ctx, state.node, c.finder.status); err != nil {
			c.addNote("endpoint %s serves no metrics, so the report lacks its CPU time, counters and stages", name)
		}
	}
	return nil
}

// reachesSeveralNodes reports whether two new connections to an endpoint lead to different nodes.
func (f *leaderFinder) reachesSeveralNodes(ctx context.Context, node int) bool {
	first, identifyAgain := f.identify(ctx, node)
	second := identifyAgain(node)
	return first != "" && second != "" && first != second
}

// identify returns the identity of the node that a new connection to an endpoint reaches, or "" if
// it is unknown. again asks an endpoint the same question, so that the results can be compared.
func (f *leaderFinder) identify(ctx context.Context, node int) (id string, again func(node int) string) {
	d := f.service.description
	c, selector := f.member, d.Member.ID
	again = func(node int) string {
		if c == nil || selector.IsZero() {
			return ""
		}
		l := f.newLink(f.endpoints[node], f.session.Load().headers)
		defer l.close()
		r, _ := c.send(ctx, l, arguments{}) // after an error, the identity is empty
		return f.service.patterns.first(selector, string(r.data))
	}
	if id = again(node); id == "" {
		c, selector = f.status, d.Status.ID
		id = again(node)
	}
	return id, again
}
