package node

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/peer"

	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/listener"
)

const (
	// responseStallTimeout is how long a client may read nothing while other clients are waiting for
	// the budget. After that, its connection is closed.
	responseStallTimeout = 2 * time.Second
	// ownStallFactor extends the stall timeout while only the client's own responses are waiting.
	ownStallFactor = 5
	// connShareDivisor limits each connection to this fraction of the budget, so that one slow client
	// doesn't block the others.
	connShareDivisor = 4
	// responseChunkSize is the granularity in bytes at which the progress of a response is tracked.
	responseChunkSize = httpapi.ChunkSize
)

// responseBudget bounds the memory held by responses, from the moment a value is read from the
// store until the client has received it. Large responses wait while the budget is exhausted, which
// applies backpressure to clients that read slowly.
//
// A response counts with its full size. It only references the store's large values, but that keeps
// them in memory after they have been overwritten.
//
// A responseBudget is safe for concurrent use.
type responseBudget struct {
	// limit is the number of reserved bytes above which further responses wait.
	limit int64
	// exemptSize is the size in bytes up to which a response needs no reservation. Even maxStreams
	// such responses on one connection stay within limit, unless limit is below 4 MiB.
	exemptSize   int64
	stallTimeout time.Duration
	swaps        swapValueCache

	queue     chan struct{} // capacity 1; held by the response that is next in line
	waiters   atomic.Int64  // number of calls in acquire
	contended atomic.Bool   // some connection may be above its share

	mu            sync.Mutex
	released      sync.Cond // signaled when reservedBytes decreases
	reservedBytes int64
	sending       []*reservation // responses that are waiting for their clients to read them
}

func newResponseBudget(limit int64) *responseBudget {
	b := &responseBudget{
		limit:        limit,
		exemptSize:   min(max(limit/maxStreams, 4<<10), responseChunkSize),
		stallTimeout: responseStallTimeout,
		swaps:        swapValueCache{limit: limit},
		queue:        make(chan struct{}, 1),
	}
	b.released.L = &b.mu
	return b
}

// clientConn is the budget's view of a client's connection. The remote addresses of the connections
// from package listener implement it.
type clientConn interface {
	// ConnState returns the connection's *connAccount.
	ConnState() any
	// LimitUnsentBytes keeps the kernel from buffering so much that a slow client appears stalled.
	LimitUnsentBytes()
	// Disconnect closes the connection and logs the reason.
	Disconnect(reason string)
}

// newReservation finds the connection with a type assertion, which would otherwise fail silently.
var _ clientConn = listener.Addr{}

// connAccount tracks how much of the budget one connection holds.
type connAccount struct {
	queue         chan struct{} // capacity 1; held by the connection's response that is next in line
	reservedBytes int64         // guarded by responseBudget.mu
}

func newConnAccount() *connAccount { return &connAccount{queue: make(chan struct{}, 1)} }

// remoteAddr returns the address of the client that made an RPC, or nil if it is unknown.
func remoteAddr(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}

// mayBlock reports whether acquire might have to wait. If it returns false, a caller that sends its
// response immediately can skip estimating the size and call acquireNow instead.
func (b *responseBudget) mayBlock() bool { return b.contended.Load() || b.waiters.Load() > 0 }

// acquire reserves size bytes for a response, waiting until they are available or ctx is done. It
// returns a nil reservation if the response is small enough to be exempt.
//
// A response first waits for its connection's share and then for the overall budget. As a result,
// each connection's responses are served in order, and connections are served round-robin. While it
// waits, acquire disconnects clients that have stopped reading.
func (b *responseBudget) acquire(ctx context.Context, size int64) (*reservation, error) {
	if size <= b.exemptSize {
		return nil, nil //nolint:nilnil // a nil reservation is valid
	}
	b.waiters.Add(1)
	defer b.waiters.Add(-1)

	r := b.newReservation(remoteAddr(ctx))
	if r.account != nil {
		select {
		case r.account.queue <- struct{}{}:
			defer func() { <-r.account.queue }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if err := b.waitForConnShare(ctx, r.account); err != nil {
			return nil, err
		}
	}

	select {
	case b.queue <- struct{}{}:
		defer func() { <-b.queue }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.reservedBytes > b.limit {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if recheck := b.evictStalledLocked(b.sending, b.stallTimeout); recheck > 0 {
			b.waitLocked(ctx, recheck)
		}
	}
	b.resizeLocked(r, size)
	return r, nil
}

// waitForConnShare waits until a connection holds no more than its share of the budget.
func (b *responseBudget) waitForConnShare(ctx context.Context, account *connAccount) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for account.reservedBytes > b.limit/connShareDivisor {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		own := slices.DeleteFunc(slices.Clone(b.sending), func(r *reservation) bool { return r.account != account })
		if recheck := b.evictStalledLocked(own, ownStallFactor*b.stallTimeout); recheck > 0 {
			b.waitLocked(ctx, recheck)
		}
	}
	return nil
}

// acquireNow returns r if it isn't nil. Otherwise, if the response has turned out to be too large
// to be exempt, it returns a new reservation without waiting. The size is counted once the caller
// starts sending.
func (b *responseBudget) acquireNow(ctx context.Context, r *reservation, size int64) *reservation {
	if r != nil || size <= b.exemptSize {
		return r
	}
	return b.newReservation(remoteAddr(ctx))
}

// newReservation returns an empty reservation for a response to the client at addr, which may be
// nil.
func (b *responseBudget) newReservation(addr net.Addr) *reservation {
	r := &reservation{budget: b}
	if conn, ok := addr.(clientConn); ok {
		r.conn = conn
		r.account = conn.ConnState().(*connAccount)
		conn.LimitUnsentBytes()
	}
	return r
}

// waitLocked waits until bytes are released, ctx is done or the timeout expires. It unlocks b.mu
// while it waits.
func (b *responseBudget) waitLocked(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.released.Broadcast()
	})
	defer stop()
	b.released.Wait()
}

// evictStalledLocked finds the candidate that has gone longest without progress, and disconnects
// its client if that client has read nothing for the duration of timeout. It returns how long to
// wait before checking again.
func (b *responseBudget) evictStalledLocked(candidates []*reservation, timeout time.Duration) time.Duration {
	if len(candidates) == 0 {
		return timeout
	}
	slowest := slices.MinFunc(candidates, func(x, y *reservation) int { return x.lastProgress.Compare(y.lastProgress) })
	if remaining := time.Until(slowest.lastProgress.Add(timeout)); remaining > 0 {
		return remaining
	}

	// The response may just be queued behind another one that the client is still reading.
	for _, other := range candidates {
		sameConn := other.account != nil && other.account == slowest.account
		if sameConn && other.lastProgress.After(slowest.lastProgress) {
			slowest.lastProgress = other.lastProgress
		}
	}
	if time.Since(slowest.lastProgress) >= timeout {
		b.releaseLocked(slowest)
		if slowest.conn != nil {
			slowest.conn.Disconnect("the client stopped reading its responses while others were waiting")
		}
	}
	return 0
}

// resizeLocked changes the number of bytes that r holds.
func (b *responseBudget) resizeLocked(r *reservation, size int64) {
	delta := size - r.size
	r.size = size
	b.reservedBytes += delta
	if r.account != nil {
		r.account.reservedBytes += delta
	}
	b.contended.Store(b.reservedBytes > b.limit/connShareDivisor)
	if delta < 0 {
		b.released.Broadcast()
	}
}

// releaseLocked returns the bytes of r to the budget. It is idempotent.
func (b *responseBudget) releaseLocked(r *reservation) {
	b.resizeLocked(r, 0)
	if r.isSending {
		r.isSending = false
		b.sending = slices.DeleteFunc(b.sending, func(other *reservation) bool { return other == r })
	}
}
