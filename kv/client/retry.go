package client

import (
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
)

const (
	initialBackoff = 4 * time.Millisecond

	// maxBackoff is short so that calls find a new leader soon after an election, which takes about a
	// second.
	maxBackoff = 100 * time.Millisecond

	// maxImmediateRedirects is the number of leader hints that a call follows without backing off. One
	// is normal, and two occur if leadership moves in the meantime. More mean that the nodes disagree.
	maxImmediateRedirects = 2
)

// isRetryable reports whether another attempt is both safe and useful. It relies on the details of
// the error, never on the status code alone. maybeApplied is true if an earlier attempt may have
// been applied. A proxy's report of a dead node counts as no response; see dial.NormalizeError.
//
//	failure                          applied      next attempt
//	node is not the leader           no           at the leader
//	node is overloaded               no           after a backoff
//	node is unreachable              no           at another node
//	node did not respond             unknown      at another node, if the method is idempotent
//	membership change was rejected   no           if maybeApplied: our own change is still running
//	anything else                    as reported  none
func (e *Error) isRetryable(kind methodKind, maybeApplied bool) bool {
	switch {
	case e.isUnavailable():
		return e.Applied == appliedNo || kind == kindSessionWrite || kind == kindDeclarative
	case e.Applied != appliedNo:
		return false
	case e.NotLeader != nil:
		return true
	case e.Code == codes.ResourceExhausted:
		// Overload is temporary. gRPC's size limits, whose errors have no outcome, are permanent.
		return e.hasOutcome
	}
	return e.Code == codes.FailedPrecondition && kind == kindDeclarative && maybeApplied
}

// A retrier paces the attempts of one call with exponential backoff. The zero value is ready to
// use.
type retrier struct {
	start       time.Time // when the first attempt failed
	backoff     time.Duration
	attempts    int
	redirects   int  // leader hints that were followed without backing off
	reachedNode bool // at least one attempt has reached a node
}

// wait sleeps until the next attempt is due, and reports whether there should be one. If redirected
// is true, the next attempt follows a leader hint and usually starts immediately.
func (r *retrier) wait(ctx context.Context, c *Client, redirected bool) bool {
	if c.cfg.RetryTimeout < 0 || ctx.Err() != nil || c.ctx.Err() != nil {
		return false
	}
	now := time.Now()
	if r.start.IsZero() {
		r.start = now
	}
	r.attempts++
	if redirected && r.redirects < maxImmediateRedirects {
		r.redirects++
		return true
	}

	r.backoff = min(max(2*r.backoff, initialBackoff), maxBackoff)
	// Jitter keeps clients that failed together from retrying together.
	delay := r.backoff/2 + rand.N(r.backoff/2) //nolint:gosec // jitter needs no secure randomness

	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = r.start.Add(c.cfg.RetryTimeout)
	}
	if r.isClusterUnreachable(c, now) || now.Add(delay).After(deadline) {
		return false
	}

	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return false
}

// isClusterUnreachable reports whether Config.UnreachableTimeout ends the call. A single attempt at
// a suspended node can take seconds to fail, so the timeout applies only after every node has had
// one.
func (r *retrier) isClusterUnreachable(c *Client, now time.Time) bool {
	timeout := c.cfg.UnreachableTimeout
	if r.reachedNode || timeout <= 0 {
		return false
	}
	triedAllNodes := r.attempts >= len(*c.router.ring.Load())
	return triedAllNodes && now.Sub(r.start) > timeout
}
