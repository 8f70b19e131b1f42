package shaper

import (
	"context"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

// gate is where the callers of one direction of a Conn wait. It ends their waits at the deadline, or when
// the direction fails.
//
// Invariant: the socket has the deadline while the callers use it themselves, and none while a goroutine of
// the Conn does, because bytes that a write has accepted must outlive the deadline of that write.
type gate struct {
	setSocketDeadline func(time.Time) error

	mu         sync.Mutex
	changed    sync.Cond
	deadline   time.Time
	isDetached bool               // a goroutine of the Conn uses the socket
	err        error              // why the direction has ended
	interrupt  context.CancelFunc // ends the latest sleep
}

func newGate(setSocketDeadline func(time.Time) error) *gate {
	g := &gate{setSocketDeadline: setSocketDeadline, interrupt: func() {}}
	g.changed.L = &g.mu
	return g
}

func (g *gate) setDeadline(t time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == net.ErrClosed { //nolint:errorlint // the socket's own errors are wrapped
		return g.err
	}
	g.deadline = t
	if !g.isDetached {
		return g.setSocketDeadline(t)
	}
	g.wakeLocked()
	return nil
}

// setDetached passes the socket from the callers to a goroutine of the Conn, or back.
func (g *gate) setDetached(isDetached bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isDetached = isDetached
	if g.err != nil || g.deadline.IsZero() {
		return
	}
	deadline := g.deadline
	if isDetached {
		deadline = time.Time{}
	}
	_ = g.setSocketDeadline(deadline) // the next use of a broken socket fails too
}

// fail ends all waits for good. The first error is kept, unless err is net.ErrClosed.
func (g *gate) fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil || err == net.ErrClosed { //nolint:errorlint // the socket's own errors are wrapped
		g.err = err
	}
	g.wakeLocked()
}

func (g *gate) wakeLocked() {
	g.changed.Broadcast()
	g.interrupt()
}

func (g *gate) errLocked() error {
	if g.err == nil && !g.deadline.IsZero() && time.Until(g.deadline) <= 0 {
		return os.ErrDeadlineExceeded
	}
	return g.err
}

// waitUntil waits for a condition, which it evaluates with mu held. It fails if the direction has ended, or
// at the deadline.
func (g *gate) waitUntil(condition func() bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for {
		if err := g.errLocked(); err != nil || condition() {
			return err
		}
		if g.deadline.IsZero() {
			g.changed.Wait()
			continue
		}
		alarm := time.AfterFunc(time.Until(g.deadline), func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.changed.Broadcast()
		})
		g.changed.Wait()
		alarm.Stop()
	}
}

// sleep waits for d with a precise timer. It returns early if waitUntil may have a reason to fail.
func (g *gate) sleep(d time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	g.mu.Lock()
	g.interrupt = cancel
	if g.err != nil {
		d = 0
	} else if !g.deadline.IsZero() {
		d = min(d, time.Until(g.deadline))
	}
	g.mu.Unlock()

	t := timer.New(ctx, true)
	defer t.Close()
	_ = t.Wait(d) // an interruption is no failure
}

// semaphore admits one goroutine at a time. Unlike with a sync.Mutex, virtual time advances while others wait.
type semaphore struct {
	users   atomic.Int32 // the holder and the waiters
	handoff chan struct{}
}

func (s *semaphore) acquire() {
	if s.users.Add(1) > 1 {
		<-s.handoff
	}
}

func (s *semaphore) release() {
	if s.users.Add(-1) > 0 {
		s.handoff <- struct{}{}
	}
}
