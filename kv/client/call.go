package client

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A destination selects the node for a call. The zero value selects the presumed leader.
type destination struct {
	pinned       *node  // if not nil, every attempt goes to this node
	loadBalanced bool   // attempts go to the nearest nodes round-robin
	anyDistance  bool   // load-balanced attempts also go to the other nodes
	minHealth    health // of the nodes that load-balanced attempts go to
	err          error  // the address to pin the call to cannot be dialed
}

// destinationFor returns the destination for a read in the given mode.
func destinationFor(mode ReadMode) destination {
	dest := destination{loadBalanced: mode == ReadFollower || mode == ReadStale}
	if mode == ReadStale {
		dest.minHealth = staleOnly
	}
	return dest
}

// pinnedTo returns the destination for the node at address, or for the first endpoint if address is
// empty.
func (c *Client) pinnedTo(address string) destination {
	n, err := c.router.nodeAt(cmp.Or(address, c.cfg.Endpoints[0]))
	return destination{pinned: n, err: err}
}

// pick returns the node for the next attempt.
func (c *Client) pick(dest destination) *node {
	switch {
	case dest.pinned != nil:
		return dest.pinned
	case dest.loadBalanced:
		return c.router.roundRobin(dest)
	}
	return c.router.target.Load()
}

// A delivery tells how far the request of a failed attempt got. The values are in ascending order.
type delivery uint8

const (
	notConnected   delivery = iota // there was no connection to the node
	notDelivered                   // there was a connection, but the node will not process the request
	maybeDelivered                 // the node may have received the request
)

// A messagePointer is a pointer to the generated message type R.
type messagePointer[R any] interface {
	*R
	proto.Message
}

// A leaderHinter is a response in which a follower can name the leader.
type leaderHinter interface{ GetLeader() *kvv1.NotLeader }

// invoke calls a method whose response has type R, with retries. Any error is an *Error.
func invoke[R any, P messagePointer[R]](
	ctx context.Context, c *Client, m method, dest destination, req proto.Message,
) (P, error) {
	resp := P(new(R))
	if _, err := c.invokeWithRetries(ctx, m, dest, req, resp); err != nil {
		return nil, err
	}
	return resp, nil
}

// invokeWithRetries attempts a call until it succeeds, until a retry would be unsafe or useless, or
// until time runs out. On success it returns the node that served the call.
func (c *Client) invokeWithRetries(
	ctx context.Context, m method, dest destination, req, resp proto.Message,
) (*node, error) {
	if dest.err != nil {
		return nil, notSentError(m, codes.InvalidArgument, "%v", dest.err)
	}
	// An attempt timeout only helps if there is another node to try, and a membership change may
	// legitimately take long.
	var attemptTimeout time.Duration
	if dest.pinned == nil && m.kind != kindDeclarative {
		attemptTimeout = c.cfg.AttemptTimeout
	}

	var (
		retry        retrier
		maybeApplied bool   // an attempt so far may have been applied
		previous     *Error // of the latest earlier attempt, preferably one that reached a node
		override     *node  // replaces dest for the next attempt only
	)
	for {
		n := cmp.Or(override, c.pick(dest))
		e := c.attempt(ctx, m, n, attemptTimeout, req, resp)
		if e == nil {
			if hinter, ok := resp.(leaderHinter); ok && hinter.GetLeader() != nil {
				c.router.preferHint(n, hinter.GetLeader())
			}
			return n, nil
		}
		if e.sessionEnded && !maybeApplied {
			e.Applied = appliedNo // this attempt was rejected, and no earlier one can have been applied
		}

		canRetry := e.isRetryable(m.kind, maybeApplied)
		redirected := c.reroute(m, n, dest, e)
		override = nil
		if m.isAdmin && canRetry && !redirected && !c.cfg.EndpointsOnly {
			// A follower may be unable to forward this call, so try the leader even behind a proxy.
			override = c.router.advertisedNode(e.NotLeader)
			redirected = override != nil
		}
		maybeApplied = maybeApplied || e.Applied == appliedUnknown
		retry.reachedNode = retry.reachedNode || !e.Unreachable

		if !canRetry || !retry.wait(ctx, c, redirected) {
			// Make the error describe the call as a whole, not only its last attempt.
			if maybeApplied {
				e.Applied = appliedUnknown
			}
			if e.Code == codes.DeadlineExceeded || (e.Unreachable && retry.reachedNode) {
				e.previous = previous
			}
			e.Unreachable = !retry.reachedNode
			return nil, e
		}

		dest.anyDistance = true // the nearest nodes may be overloaded, which does not count against their health
		if previous == nil || !e.Unreachable {
			previous = e
		}
		if m.kind == kindRead && e.Code == codes.ResourceExhausted {
			m.forceUnary = true // the value may be too large to share a response with other calls
		}
	}
}

// reroute steers later attempts, also those of other calls, away from n, where an attempt failed
// with e. It reports whether it followed a leader hint.
func (c *Client) reroute(m method, n *node, dest destination, e *Error) (redirected bool) {
	isRejectedRead := m.failsFast && e.hasOutcome && e.isUnavailable()
	switch {
	case isRejectedRead && dest.minHealth == healthy:
		c.suspectLeaderOf(n)
	case !m.anyCluster && (e.isUnavailable() || e.Code == codes.DeadlineExceeded):
		// The caller's deadline may just have been too short, so in that case only a failed probe moves
		// the target.
		c.suspect(n)
	}
	switch {
	case dest.pinned != nil, dest.loadBalanced:
	case e.NotLeader != nil && c.router.followHint(n, e.NotLeader):
		return true
	case isRejectedRead:
		c.raceForTarget(n)
	case e.NotLeader != nil, e.isUnavailable():
		c.router.failOver(n)
	}
	return false
}

// tooLargeError returns the error for a request of size bytes that exceeds the cluster's limit.
func tooLargeError(m method, size, limit int) *Error {
	remedy := "or raise that limit, whose maximum is"
	if size > kvv1.MaxRequestSize {
		remedy = "because the maximum of that limit is"
	}
	e := notSentError(m, codes.ResourceExhausted,
		"request of %d bytes exceeds the cluster's max-request-size=%d; send less data, %s %dMiB",
		size, limit, remedy, kvv1.MaxRequestSize>>20)
	e.TooLarge = true
	return e
}

// attempt sends a request to n once. It is limited by ctx and, if timeout is positive, by timeout.
func (c *Client) attempt(
	ctx context.Context, m method, n *node, timeout time.Duration, req, resp proto.Message,
) *Error {
	attemptCtx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()

	var delivered delivery
	var err error
	if c.cluster.Load() == nil && !m.anyCluster {
		delivered, err = c.discoverCluster(attemptCtx, n)
	}
	if err == nil {
		size := proto.Size(req)
		if cluster := c.cluster.Load(); cluster != nil && size > cluster.maxRequestSize {
			return tooLargeError(m, size, cluster.maxRequestSize)
		}
		if call := c.newBatchedCall(m, req, resp); call != nil {
			delivered, err = c.sendBatched(attemptCtx, n, call)
		} else {
			delivered, err = c.sendUnary(attemptCtx, m, n, req, resp)
		}
	}
	if err == nil {
		return nil
	}

	if c.ctx.Err() == nil { // Close cancels RPCs too
		err = dial.NormalizeError(attemptCtx, err)
	}
	e := newError(m, err, delivered == maybeDelivered)
	if e.Code == codes.Unimplemented && !e.hasOutcome {
		e.Applied = appliedNo // a server that does not implement the method is not a node
	}
	e.Unreachable = (delivered == notConnected && e.Code == codes.Unavailable) || e.Code == codes.Unimplemented

	// gRPC sends the deadline to the server, so either side may have noticed the timeout first.
	if timeout > 0 && e.Code == codes.DeadlineExceeded && ctx.Err() == nil {
		e.attemptTimedOut = true
		e.status = status.Newf(e.Code, "no response from %s within attempt-timeout=%v", n.address, timeout)
	}
	return e
}

// sendUnary sends a request as a unary RPC and waits for the response.
func (c *Client) sendUnary(ctx context.Context, m method, n *node, req, resp proto.Message) (delivery, error) {
	var server peer.Peer // gRPC fills it in once the request has a connection
	var trailers metadata.MD
	conn := n.conns[n.nextConnIndex()]
	if m.failsFast {
		ctx = c.withFailFast(ctx)
	}
	err := conn.Invoke(c.withClusterID(ctx), m.path, req, resp, grpc.Peer(&server), grpc.Trailer(&trailers))
	if server.Addr == nil {
		return notConnected, err
	}
	if dial.Unprocessed(err, trailers) {
		return notDelivered, err
	}
	return maybeDelivered, err
}

// withFailFast adds the [dial.FailFastHeader] to the outgoing metadata unless retries are disabled.
func (c *Client) withFailFast(ctx context.Context) context.Context {
	if c.cfg.RetryTimeout < 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, dial.FailFastHeader, "1")
}

// withOptionalTimeout is like context.WithTimeout, but returns ctx itself if timeout is not
// positive.
func withOptionalTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}
