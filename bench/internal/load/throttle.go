package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

const (
	// minOverloadBackoff and maxOverloadBackoff bound a client's exponential backoff after an
	// [OverloadError]. The maximum leaves room for several attempts within a stall timeout.
	minOverloadBackoff = 100 * time.Millisecond
	maxOverloadBackoff = time.Second
	// maxToleratedPause is the longest pause that unmeasured work sits out.
	maxToleratedPause = time.Minute
)

// Throttle protects a store that others are using. It paces the unmeasured work, and makes every
// kind of load back off after an [OverloadError]. A nil Throttle does neither. It is safe for
// concurrent use, and loads that share one also share its pauses.
type Throttle struct {
	// Rate limits the requests per second of unmeasured work, including retries. Zero means no limit.
	// It must not change once the Throttle is in use.
	Rate float64

	pause atomic.Pointer[pause] // the one that ends last; nil if there has been none
	// lastWasOverload reports whether the latest response to an open loop was an OverloadError.
	lastWasOverload atomic.Bool

	mu       sync.Mutex
	lastSlot time.Time // when the most recently admitted request may be sent
}

// pause is a time during which no client may send.
type pause struct {
	end    time.Time
	length time.Duration
	cause  error // the store's response
}

// WithRate returns a new Throttle with the given rate, which continues any pause of t.
func (t *Throttle) WithRate(rate float64) *Throttle {
	next := &Throttle{Rate: rate}
	if t != nil {
		next.pause.Store(t.pause.Load())
	}
	return next
}

// TimeFor returns how long the given number of requests take at t.Rate, or 0 if there is no limit.
func (t *Throttle) TimeFor(requests int) time.Duration {
	if t == nil || t.Rate == 0 {
		return 0
	}
	return time.Duration(min(float64(requests)*1e9/t.Rate, 1<<61)) // a very low rate would overflow
}

// Do calls send as soon as the rate permits, and again after a backoff for as long as it returns an
// [OverloadError]. It returns the last error of send, or that of ctx if send was never called. If the
// store has asked for a pause of more than a minute, it returns a permanent error without waiting.
func (t *Throttle) Do(ctx context.Context, send func() error) error {
	if t == nil {
		return send()
	}
	var backoff time.Duration
	err := t.admit(ctx)
	for err == nil {
		sendErr := send()
		overload := t.overload(sendErr)
		if overload == nil {
			return sendErr
		}
		t.pauseFor(overload.RetryAfter, sendErr)
		backoff = nextOverloadBackoff(backoff)
		if err = timer.Sleep(ctx, jitter(backoff)); err == nil {
			err = t.admit(ctx)
		}
		if err != nil && !IsPermanent(err) {
			return sendErr
		}
	}
	return err
}

// admit blocks until one request may be sent.
func (t *Throttle) admit(ctx context.Context) error {
	for {
		wait := t.remainingPause()
		if wait > maxToleratedPause {
			return Permanent(fmt.Errorf("the store wants no requests for %v: %w", wait.Round(time.Second), t.pause.Load().cause))
		}
		if err := timer.Sleep(ctx, wait); err != nil {
			return err
		}
		if err := timer.Sleep(ctx, t.reserveSlot()); err != nil {
			return err
		}
		if t.remainingPause() == 0 { // otherwise a pause began meanwhile
			return nil
		}
	}
}

// reserveSlot returns the time until the next free slot. Unused slots are not saved up, so no burst
// follows an idle period.
func (t *Throttle) reserveSlot() time.Duration {
	if t.Rate == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	wait := max(0, t.lastSlot.Add(t.TimeFor(1)).Sub(now))
	t.lastSlot = now.Add(wait)
	return wait
}

// overload returns nil unless err calls for a backoff.
func (t *Throttle) overload(err error) *OverloadError {
	if t == nil {
		return nil
	}
	return AsOverload(err)
}

// pauseFor stops all clients for the given time, unless they are already stopped for longer.
func (t *Throttle) pauseFor(length time.Duration, cause error) {
	if length <= 0 {
		return
	}
	next := &pause{end: time.Now().Add(length), length: length, cause: cause}
	t.mu.Lock()
	defer t.mu.Unlock()
	if current := t.pause.Load(); current == nil || current.end.Before(next.end) {
		t.pause.Store(next)
	}
}

// remainingPause returns how long the clients must still wait, or 0.
func (t *Throttle) remainingPause() time.Duration {
	if t == nil || t.pause.Load() == nil {
		return 0
	}
	return max(0, time.Until(t.pause.Load().end))
}

// Allowance returns the time that a timeout must grant a single request for its wait in t.Do.
func (t *Throttle) Allowance() time.Duration {
	if t == nil || t.pause.Load() == nil {
		return t.TimeFor(1)
	}
	return t.TimeFor(1) + min(t.pause.Load().length, maxToleratedPause)
}

// shedding wraps the sender of an open loop, so that it pauses after an [OverloadError] and fails
// the operations that are due meanwhile. Delaying them would end each pause with a burst.
//
// Without RetryAfter, a pause takes two such errors in a row. Otherwise a store that rejects 1% of
// 1,000 requests per second would seem to fail half of them. A pause sets backedOff.
func (t *Throttle) shedding(send Sender, backedOff *atomic.Bool) Sender {
	if t == nil {
		return send
	}
	return func(ctx context.Context, op *Op) Result {
		if t.remainingPause() > 0 {
			backedOff.Store(true) // the pause may be that of an earlier load
			return Result{Err: fmt.Errorf("not sent, in order to back off: %w", t.pause.Load().cause)}
		}
		result := send(ctx, op)
		overload := AsOverload(result.Err)
		isRepeated := t.lastWasOverload.Swap(overload != nil)
		if overload != nil && (isRepeated || overload.RetryAfter > 0) {
			backedOff.Store(true)
			t.pauseFor(max(overload.RetryAfter, minOverloadBackoff), result.Err)
		}
		return result
	}
}

func nextOverloadBackoff(previous time.Duration) time.Duration {
	return min(max(2*previous, minOverloadBackoff), maxOverloadBackoff)
}

// jitter lengthens a backoff by up to half, so that the clients do not all return at once.
func jitter(backoff time.Duration) time.Duration {
	return backoff + rand.N(backoff/2) //nolint:gosec // not a secret
}
