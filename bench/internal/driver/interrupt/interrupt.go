// Package interrupt closes a connection if the context of the call that is using it is canceled.
//
// context.AfterFunc does the same, but registering it for every call allocates, and locks a context
// that all clients of a load share. A [Guard] keeps its registration for as long as the context
// stays the same.
package interrupt

import (
	"context"
	"io"
	"sync"
)

// Guard watches the calls on one connection, of which at most one may be in flight.
type Guard struct {
	conn io.Closer

	mu          sync.Mutex
	watched     <-chan struct{} // the Done channel of the registered context
	stop        func() bool     // ends the registration; nil if there is none
	inFlight    bool
	interrupted bool
}

// NewGuard returns a guard for conn. Use [Guard.Close] to close the connection.
func NewGuard(conn io.Closer) *Guard { return &Guard{conn: conn} }

// Begin starts a call, which [Guard.End] must end. If ctx is already done, it returns that error
// instead.
func (g *Guard) Begin(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if done := ctx.Done(); done != g.watched {
		g.unwatch()
		g.watched = done
		g.stop = context.AfterFunc(ctx, func() { g.interrupt(done) })
	}
	g.inFlight = true
	return nil
}

// End ends the call with ctx, and reports whether the connection was closed to interrupt it.
func (g *Guard) End(ctx context.Context) (interrupted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight = false
	// A context with a deadline usually serves one call, and its cancellation would start a goroutine.
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		g.unwatch()
	}
	return g.interrupted
}

// Close closes the connection and stops watching.
func (g *Guard) Close() error {
	g.mu.Lock()
	g.unwatch()
	g.mu.Unlock()
	return g.conn.Close()
}

func (g *Guard) unwatch() {
	if g.stop != nil {
		g.stop()
	}
	g.watched, g.stop = nil, nil
}

// interrupt leaves the connection open if it is idle, or is already serving another context.
func (g *Guard) interrupt(done <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight && g.watched == done {
		g.interrupted = true
		_ = g.conn.Close() // the call reports the context's error
	}
}
