// Package timer provides waits that are precise to well below a millisecond.
//
// Go's timers wake an idle process through epoll_wait, whose timeout is in whole milliseconds, so a
// wait of 1.3 ms can take 2.1 ms. That is too coarse to pace an open-loop load or to emulate a
// network delay. On Linux, a [Timer] instead waits on a timerfd, which wakes the network poller on
// time. [ShortenTimeSlices] also reduces the scheduling latency after the wakeup.
package timer

import (
	"context"
	"os"
	"time"
)

// Timer waits for durations until its context is canceled. It must be used by one goroutine at a
// time. Only its first wait allocates.
type Timer struct {
	ctx     context.Context
	precise bool

	timerFD       *os.File                  // nil unless a kernel timer is in use
	arm           func(time.Duration) error // starts the kernel timer
	stopAfterFunc func() bool               // unregisters the callback that interrupts a read of timerFD

	runtimeTimer *time.Timer // the fallback
}

// New returns a Timer, which the caller must close. It uses Go's runtime timers if precise is false,
// if the kernel offers nothing better, or in virtual time, which does not drive the kernel's timers.
func New(ctx context.Context, precise bool) *Timer {
	return &Timer{ctx: ctx, precise: precise && !IsVirtual()}
}

// IsVirtual reports whether the calling goroutine runs in a bubble of testing/synctest.
func IsVirtual() bool {
	// Go has no API for this, but only a bubble's clock lacks the monotonic reading that Round strips.
	now := time.Now()
	return now == now.Round(0) //nolint:staticcheck // Equal would not see the difference
}

// Wait blocks for d. If the timer's context is canceled first, Wait returns the context's error.
func (t *Timer) Wait(d time.Duration) error {
	if d <= 0 {
		return t.ctx.Err()
	}

	if t.precise && t.timerFD == nil {
		t.openKernelTimer()
	}
	if t.timerFD != nil && t.arm(d) == nil {
		var expirations [8]byte
		if _, err := t.timerFD.Read(expirations[:]); err == nil || t.ctx.Err() != nil {
			return t.ctx.Err()
		}
	}

	if t.runtimeTimer == nil {
		t.runtimeTimer = time.NewTimer(d)
	} else {
		t.runtimeTimer.Reset(d)
	}
	select {
	case <-t.runtimeTimer.C:
		return nil
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

func (t *Timer) openKernelTimer() {
	t.timerFD, t.arm = newTimerFD()
	if t.timerFD == nil {
		t.precise = false
		return
	}
	t.stopAfterFunc = context.AfterFunc(t.ctx, func() {
		// A deadline in the past interrupts the read. Setting it fails only after Close.
		_ = t.timerFD.SetReadDeadline(time.Unix(1, 0))
	})
}

// Close releases the timer's resources.
func (t *Timer) Close() {
	if t.runtimeTimer != nil {
		t.runtimeTimer.Stop()
	}
	if t.timerFD != nil {
		t.stopAfterFunc()
		_ = t.timerFD.Close() // a timer has no data to lose
	}
}

// SleepPrecisely is like [Sleep] for a wait that Go's timers would prolong: they can double a delay of 1 ms.
func SleepPrecisely(ctx context.Context, d time.Duration) error {
	t := New(ctx, true)
	defer t.Close()
	return t.Wait(d)
}

// Sleep blocks for d, using Go's runtime timers. If ctx is canceled first, it returns ctx's error.
func Sleep(ctx context.Context, d time.Duration) error {
	t := New(ctx, false)
	defer t.Close()
	return t.Wait(d)
}
