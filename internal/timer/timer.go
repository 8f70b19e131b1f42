// Package timer waits with a precision well below a millisecond.
package timer

import (
	"context"
	"os"
	"time"
)

// Timer waits for a duration or until its context ends. One goroutine at a time may use it.
// Only its first wait allocates.
//
// Go's timers wake an idle process through epoll_wait, which counts whole milliseconds: a
// wait of 1.3 ms can take 2.1 ms. A kernel timer with a file descriptor wakes the poller on
// time.
type Timer struct {
	ctx     context.Context
	precise bool
	file    *os.File // nil without a kernel timer
	set     func(time.Duration) error
	unwatch func() bool
	timer   *time.Timer
}

// New returns a timer. If it need not be precise, it uses Go's timers, which testing/synctest can control.
func New(ctx context.Context, precise bool) *Timer {
	return &Timer{ctx: ctx, precise: precise && ctx.Value(fakeTime{}) == nil}
}

type fakeTime struct{}

// WithFakeTime returns a context for testing/synctest, in which no timer is precise: a kernel timer would never end there.
func WithFakeTime(ctx context.Context) context.Context {
	return context.WithValue(ctx, fakeTime{}, true)
}

// Wait returns after d. It returns earlier, with an error, if the context ends.
func (t *Timer) Wait(d time.Duration) error {
	if d <= 0 {
		return t.ctx.Err()
	}
	if t.precise && t.file == nil {
		t.open()
	}
	if t.file != nil && t.set(d) == nil {
		var fired [8]byte
		if _, err := t.file.Read(fired[:]); err == nil || t.ctx.Err() != nil {
			return t.ctx.Err()
		}
	}
	if t.timer == nil {
		t.timer = time.NewTimer(d)
	} else {
		t.timer.Reset(d)
	}
	select {
	case <-t.timer.C:
		return nil
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

func (t *Timer) open() {
	if t.file, t.set = newFile(); t.file == nil {
		t.precise = false
		return
	}
	t.unwatch = context.AfterFunc(t.ctx, func() {
		t.file.SetReadDeadline(time.Unix(1, 0)) //nolint:errcheck,gosec // unblocks the read; fails only after Close
	})
}

// Close frees the timer.
func (t *Timer) Close() {
	if t.timer != nil {
		t.timer.Stop()
	}
	if t.file != nil {
		t.unwatch()
		t.file.Close() //nolint:errcheck,gosec // closing a timer loses nothing
	}
}

// Sleep waits for d with Go's timers. It returns an error if the context ends earlier.
func Sleep(ctx context.Context, d time.Duration) error {
	t := New(ctx, false)
	defer t.Close()
	return t.Wait(d)
}
