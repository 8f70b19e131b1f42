package simnet

import (
	"sync"
	"time"
)

// alarm is a condition variable that can also wake its waiters at a given time. That lets a writer
// schedule the reader's wakeup for the arrival of a packet, without waking it twice. Its callers
// must hold the lock.
type alarm struct {
	sync.Cond

	timer *time.Timer
	due   time.Time // zero unless the timer is running
}

// wakeBy wakes the waiters at t or earlier. It ignores the zero time.
func (a *alarm) wakeBy(t time.Time) {
	if t.IsZero() || (!a.due.IsZero() && !t.Before(a.due)) {
		return
	}
	a.due = t
	if a.timer == nil {
		a.timer = time.AfterFunc(time.Until(t), a.ring)
	} else {
		a.timer.Reset(time.Until(t))
	}
}

func (a *alarm) ring() {
	a.L.Lock()
	defer a.L.Unlock()
	a.due = time.Time{}
	a.Broadcast()
}

// wakeNow wakes the waiters, which must call wakeBy again if they continue to wait.
func (a *alarm) wakeNow() {
	if !a.due.IsZero() {
		a.timer.Stop()
		a.due = time.Time{}
	}
	a.Broadcast()
}
