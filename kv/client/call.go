package client

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// kind decides which retries of a method are safe.
type kind uint8

const (
	write kind = iota
	read
	// exactlyOnce is a write in a session: the cluster applies it once, however often it is sent.
	exactlyOnce
	// declarative asks for a state of the cluster: a repeated call finds that state or waits
	// for the change in progress.
	declarative
)

type method struct {
	path     string
	kind     kind
	alone    bool // not gathered with other calls
	anywhere bool // for nodes of any cluster, or of none
	admin    bool // changes the cluster; with TLS, followers may be unable to forward it
}

func (m method) name() string { return path.Base(m.path) }

// destination selects the node for a call: one node, all nodes in turn, or by default the
// believed leader.
type destination struct {
	pinned *node
	spread bool
	err    error // the node's address can't be dialled
}

// at returns the node at an address as destination, by default the first endpoint.
func (c *Client) at(address string) destination {
	n, err := c.router.at(cmp.Or(address, c.cfg.Endpoints[0]))
	return destination{pinned: n, err: err}
}

// messageOf is a pointer to the generated message type R.
type messageOf[R any] interface {
	*R
	proto.Message
}

// call makes a call that returns an R, with retries. Its error is an *Error.
func call[R any, P messageOf[R]](
	ctx context.Context, c *Client, m method, to destination, req proto.Message,
) (P, error) {
	resp := P(new(R))
	if _, err := c.callWithRetries(ctx, m, to, req, resp); err != nil {
		return nil, err
	}
	return resp, nil
}

// callWithRetries repeats a call until a node answers it or another attempt can't help. It returns
// the node that answered.
func (c *Client) callWithRetries(
	ctx context.Context, m method, to destination, req, resp proto.Message,
) (*node, error) {
	if to.err != nil {
		return nil, m.notSent(codes.InvalidArgument, "%v", to.err)
	}
	var p patience
	var limit time.Duration // for each attempt, if another node may be tried
	if to.pinned == nil && m.kind != declarative {
		limit = c.cfg.AttemptTimeout
	}
	maybe := false    // whether an earlier attempt may have been applied
	var before *Error // error of the last attempt, preferably one that reached a node
	var detour *node  // for the next attempt only
	for {
		n := cmp.Or(detour, c.pick(to))
		e := c.try(ctx, m, n, limit, req, resp)
		if e == nil {
			if named, ok := resp.(namesLeader); ok && named.GetLeader() != nil {
				c.router.prefer(n, named.GetLeader())
			}
			return n, nil
		}
		if e.sessionEnded && !maybe {
			e.Applied = no // the node refused the only attempt
		}
		again := e.mayRepeat(m.kind, maybe)
		followed := again && c.redirect(n, to, e)
		detour = nil
		if m.admin && again && !followed && !c.cfg.EndpointsOnly {
			detour = c.router.advertised(e.NotLeader)
			followed = detour != nil
		}
		maybe = maybe || e.Applied == unknown
		p.reached = p.reached || !e.Unreachable
		if !again || !p.wait(ctx, c, followed) {
			if maybe {
				e.Applied = unknown
			}
			if e.Code == codes.DeadlineExceeded || e.Unreachable && p.reached {
				e.before = before
			}
			e.Unreachable = !p.reached
			return nil, e
		}
		if before == nil || !e.Unreachable {
			before = e
		}
		// The answer to several calls may have been too large for this value.
		m.alone = m.alone || m.kind == read && e.Code == codes.ResourceExhausted
	}
}

// namesLeader is a response in which a follower can name the leader.
type namesLeader interface{ GetLeader() *kvv1.NotLeader }

func (c *Client) pick(to destination) *node {
	switch {
	case to.pinned != nil:
		return to.pinned
	case to.spread:
		return c.router.spread()
	}
	return c.router.target.Load()
}

// try makes one attempt, limited by ctx and, if above 0, by limit.
func (c *Client) try(ctx context.Context, m method, n *node, limit time.Duration, req, resp proto.Message) *Error {
	bounded, cancel := within(ctx, limit)
	defer cancel()
	var reached reach
	var err error
	if c.cluster.Load() == nil && !m.anywhere {
		reached, err = c.learnCluster(bounded, n)
	}
	if size, known := proto.Size(req), c.cluster.Load(); err == nil && known != nil && size > known.maxRequest {
		e := m.notSent(codes.ResourceExhausted, "request of %d bytes exceeds the nodes' max-request-size, %d bytes: "+
			"send less at once, or raise it", size, known.maxRequest)
		e.TooLarge = true
		return e
	}
	if err == nil {
		if x := c.newStreamCall(m, req, resp); x != nil {
			reached, err = c.callStream(bounded, n, x)
		} else {
			reached, err = c.callUnary(bounded, m, n, req, resp)
		}
	}
	if err == nil {
		return nil
	}
	e := newError(m, err, reached == sent && status.Code(err) != codes.Unimplemented)
	e.Unreachable = reached == nowhere && e.Code == codes.Unavailable || e.Code == codes.Unimplemented
	// Client or server may have noticed the timeout, because gRPC sends the deadline to the server.
	if limit > 0 && e.Code == codes.DeadlineExceeded && ctx.Err() == nil {
		e.overdue = true
		e.status = status.Newf(e.Code, "no answer from %s within attempt timeout %v", n.address, limit)
	}
	return e
}

// cluster is what a client learns before its first call.
type cluster struct {
	id         string // in hexadecimal digits
	maxRequest int    // the nodes' setting
}

// learnCluster asks a node for its cluster before the first call, and the other endpoints at the same time.
// If raftkv cluster init was used on each node, a write would go to any of several clusters.
func (c *Client) learnCluster(ctx context.Context, n *node) (reach, error) {
	rest := slices.DeleteFunc(slices.Clone(c.cfg.Endpoints), func(e string) bool { return e == n.address })
	asking, enough := context.WithCancel(ctx)
	defer enough()
	ids := make([]uint64, len(rest))
	var asked sync.WaitGroup
	for i, endpoint := range rest {
		asked.Go(func() {
			there, _ := c.describe(asking, endpoint)
			ids[i] = there.GetClusterId()
			if there != nil {
				c.identify(asking, c.at(endpoint).pinned, there)
			}
		})
	}
	there := &clusterv1.DescribeResponse{}
	reached, err := c.callUnary(ctx, methodDescribe, n, &clusterv1.DescribeRequest{}, there)
	id, places := there.GetClusterId(), ""
	if err == nil && id == 0 {
		err = c.checkCluster(n, id)
	}
	if err != nil { // perhaps with an answer, if the node stopped meanwhile
		return min(reached, queued), err
	}
	c.identify(ctx, n, there)
	defer time.AfterFunc(c.discoveryGrace, enough).Stop() // a silent endpoint must not delay the call
	asked.Wait()
	for i, other := range ids {
		if other != 0 && other != id {
			places += fmt.Sprintf(", %s to %016x", rest[i], other)
		}
	}
	if places != "" {
		return queued, status.Errorf(codes.FailedPrecondition, "the endpoints belong to different clusters: %s to %016x%s. "+
			"Name those of one cluster; raftkv cluster status says how to add the others to it", n.address, id, places)
	}
	limit := cmp.Or(int(there.GetMaxRequestSize()), math.MaxInt32)
	c.cluster.CompareAndSwap(nil, &cluster{fmt.Sprintf("%016x", id), limit})
	return queued, c.checkCluster(n, id)
}

// checkCluster returns an error if a node belongs to another cluster than the client, or to none.
func (c *Client) checkCluster(n *node, id uint64) error {
	if id == 0 {
		return status.Errorf(codes.Unavailable,
			"the node at %s is in no cluster yet: raftkv cluster status says what it waits for", n.address)
	}
	if name, own := fmt.Sprintf("%016x", id), c.cluster.Load().id; name != own {
		return status.Errorf(codes.Unavailable, "the node at %s belongs to cluster %s, this client to %s", n.address, name,
			own)
	}
	return nil
}

func (c *Client) callUnary(ctx context.Context, m method, n *node, req, resp proto.Message) (reach, error) {
	var server peer.Peer // gRPC sets it when the request has a connection
	var trailers metadata.MD
	err := n.conns[n.turn()].Invoke(c.inCluster(ctx), m.path, req, resp, grpc.Peer(&server), grpc.Trailer(&trailers))
	if server.Addr == nil {
		return nowhere, err
	}
	// The node's gRPC refuses a request for its size without headers: the trailers have the content type. After
	// headers came an answer, which this client's gRPC refused.
	if status.Code(err) == codes.ResourceExhausted && len(trailers.Get("content-type")) > 0 {
		return queued, err
	}
	return sent, err
}

func (c *Client) inCluster(ctx context.Context) context.Context {
	if known := c.cluster.Load(); known != nil {
		return dial.WithCluster(ctx, known.id)
	}
	return ctx
}

// within returns ctx with a timeout of limit, if limit is above 0.
func within(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, limit)
}

// redirect directs later attempts away from n, which failed with e. It reports whether e named
// a leader.
func (c *Client) redirect(n *node, to destination, e *Error) (followed bool) {
	if e.silent() {
		n.lastFailure.Store(new(time.Now()))
	}
	switch {
	case to.pinned != nil, to.spread:
	case e.NotLeader != nil && c.router.followHint(n, e.NotLeader):
		return true
	case e.NotLeader != nil, e.silent():
		c.router.failOver(n)
	}
	return false
}

// patience determines the pauses between the attempts of one call.
type patience struct {
	start    time.Time
	delay    time.Duration
	attempts int
	followed int
	reached  bool // a node has answered
}

const (
	firstDelay = 4 * time.Millisecond
	// Short, so that calls find a new leader soon after an election of about a second.
	delayMax = 100 * time.Millisecond
	// Redirects to another leader without a pause. One is usual, two if leadership moves in
	// the meantime, more if nodes disagree.
	freeHops = 2
)

// wait pauses before the next attempt, unless a node named the leader. It returns false if
// there is no time for another attempt.
func (p *patience) wait(ctx context.Context, c *Client, followed bool) bool {
	if c.cfg.RetryTimeout < 0 || ctx.Err() != nil || c.ctx.Err() != nil {
		return false
	}
	now := time.Now()
	if p.start.IsZero() {
		p.start = now
	}
	p.attempts++
	if followed && p.followed < freeHops {
		p.followed++
		return true
	}
	if p.delay = min(2*p.delay, delayMax); p.delay == 0 {
		p.delay = firstDelay
	}
	// Half of the pause is random, so that clients that failed together don't return
	// together.
	pause := p.delay/2 + rand.N(p.delay/2) //nolint:gosec // jitter
	until, ok := ctx.Deadline()
	if !ok {
		until = p.start.Add(c.cfg.RetryTimeout)
	}
	// It takes seconds to find out that a stopped node is one, so each node gets its turn.
	unreachable := !p.reached && p.attempts >= len(*c.router.ring.Load()) &&
		c.cfg.UnreachableTimeout > 0 && now.Sub(p.start) > c.cfg.UnreachableTimeout
	if unreachable || now.Add(pause).After(until) {
		return false
	}
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return false
}
