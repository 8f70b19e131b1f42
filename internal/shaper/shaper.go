// Package shaper computes when bytes arrive over a simulated network link.
//
// A link transmits one packet at a time at its bandwidth, and each packet then propagates for the
// delay while the next one is being transmitted:
//
//	transmit   packet 1 [====]                 [====] is size / bandwidth
//	           packet 2      [====]
//	propagate                |<- delay ->|     packet 1 arrives here
//
// The connections that share a link are served round robin, so a heartbeat does not wait for
// everything that another connection has to send.
package shaper

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"raftlab/internal/metric"
	"raftlab/internal/timer"
)

const (
	// MaxBacklog is how far ahead of its transmission a packet may be scheduled. The backlog keeps the
	// link busy when a goroutine wakes up late.
	MaxBacklog = 4 * time.Millisecond
	// Quantum is how long a connection may send in each round.
	Quantum = time.Millisecond
	// PollInterval is the longest that a waiting goroutine takes to notice [Shaper.Retire].
	PollInterval = 20 * time.Millisecond

	// minPacketSize is how many bytes a connection may send in each round, however slow the link is.
	minPacketSize = 1500
)

// Shaper is one direction of a link with fixed properties. It is safe for concurrent use.
type Shaper struct {
	delay, jitter time.Duration
	bandwidth     float64
	busy          *metric.BusyTime

	// transmitter is a semaphore with one slot. Unlike a mutex, a channel serves its waiters in FIFO
	// order, which gives round robin. It guards idleAt.
	transmitter chan struct{}
	idleAt      time.Time // when the link will have transmitted all packets so far

	retired atomic.Bool
}

// New returns a Shaper with a one-way delay that varies uniformly by up to jitter in both
// directions. bandwidth is in bytes per second, and 0 means unlimited. The Shaper adds the time for
// which it transmits to busy.
func New(delay, jitter time.Duration, bandwidth int64, busy *metric.BusyTime) *Shaper {
	return &Shaper{
		delay:       delay,
		jitter:      jitter,
		bandwidth:   float64(bandwidth),
		busy:        busy,
		transmitter: make(chan struct{}, 1),
	}
}

// Retire ends all waits for the Shaper, so that its packets arrive at once. Call it when the link's
// properties change and another Shaper takes over.
func (s *Shaper) Retire() { s.retired.Store(true) }

// SleepUntil waits until the deadline, or until the Shaper is retired. It fails if the timer's
// context is done first.
func (s *Shaper) SleepUntil(t *timer.Timer, deadline time.Time) error {
	for !s.retired.Load() {
		remaining := time.Until(deadline)
		if remaining <= 0 {
			break
		}
		if err := t.Wait(min(remaining, PollInterval)); err != nil {
			return err
		}
	}
	return nil
}

// Transmit waits until the link has capacity, and schedules one packet of up to size bytes. It
// returns the packet's size and its arrival time, and fails only if ctx is done.
func (s *Shaper) Transmit(ctx context.Context, size int) (int, time.Time, error) {
	select {
	case s.transmitter <- struct{}{}:
		defer func() { <-s.transmitter }()
	case <-ctx.Done():
		return 0, time.Time{}, ctx.Err()
	}

	if s.bandwidth > 0 {
		t := timer.New(ctx, false)
		defer t.Close()
		if err := s.SleepUntil(t, s.idleAt.Add(-MaxBacklog)); err != nil {
			return 0, time.Time{}, err
		}
	}

	if now := time.Now(); s.idleAt.Before(now) {
		s.idleAt = now
	}
	if s.bandwidth > 0 {
		size = min(size, max(minPacketSize, int(s.bandwidth*Quantum.Seconds())))
		transmission := time.Duration(float64(size) / s.bandwidth * float64(time.Second))
		s.idleAt = s.idleAt.Add(transmission)
		s.busy.Schedule(transmission)
	}
	return size, s.ArrivalTime(s.idleAt), nil
}

// ArrivalTime adds the propagation delay, with jitter, to a departure time.
func (s *Shaper) ArrivalTime(departure time.Time) time.Time {
	delay := s.delay
	if s.jitter > 0 {
		delay += rand.N(2*s.jitter) - s.jitter //nolint:gosec // not a secret
	}
	return departure.Add(delay)
}
