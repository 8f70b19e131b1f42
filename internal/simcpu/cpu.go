package simcpu

import (
	"sync"
	"time"
)

// CPU is the processor of one host. It does the host's work in order, and treats N cores as one that is N
// times as fast. It is safe for concurrent use within one bubble. A nil CPU computes for free.
//
// A host takes its input in rounds, as Go's scheduler does from the network poller. A round begins when
// the work before it is done, and includes all that has arrived by then, so a busy host forms batches.
type CPU struct {
	meter *Meter
	cores float64

	// These fields are guarded by meter.mu.
	busy   time.Duration // in total, including the time until idleAt
	idleAt time.Time     // when the work that has been charged is done
	round  time.Time     // when the latest round begins

	queueMu sync.Mutex // held during the calls, to keep them in order; locked before meter.mu
	queue   []call     // sorted by due
}

// call is a function that waits for the work before it.
type call struct {
	due time.Time
	fn  func()
}

// NewCPU returns a CPU with a number of standard cores, or nil if m is nil. With 0 cores, its work
// is free. Even such a host needs a CPU, or its work would be charged to others.
func (m *Meter) NewCPU(cores float64) *CPU {
	if m == nil {
		return nil
	}
	return &CPU{meter: m, cores: cores}
}

// addLocked adds work, in nanoseconds on one standard core, that can begin at the given time.
func (c *CPU) addLocked(at time.Time, work float64) {
	if c.cores > 0 {
		duration := time.Duration(work / c.cores)
		c.idleAt = c.doneAtLocked(at).Add(duration)
		c.busy += duration
	}
}

// doneAtLocked returns when the CPU is idle, but no earlier than now.
func (c *CPU) doneAtLocked(now time.Time) time.Time {
	if c.idleAt.After(now) {
		return c.idleAt
	}
	return now
}

// Wake declares that a wait of the host has just ended, so that the work which follows is the host's.
func (c *CPU) Wake() {
	if c == nil {
		return
	}
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.wakeLocked(time.Now())
}

func (c *CPU) wakeLocked(now time.Time) {
	m := c.meter
	// Reading the clock is a system call, which is not needed between two kinds of free work.
	if staysFree := m.owner == nil && c.cores == 0; m.owner != c && !staysFree {
		m.chargeOwnerLocked()
	}
	m.assignLocked(c, now)
}

// Charge declares that the work which has led up to the call is the host's, and so is that which follows.
// It returns the time at which the former is done, and does not wait for it.
func (c *CPU) Charge() time.Time {
	now := time.Now()
	if c == nil {
		return now
	}
	m := c.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.owner == nil { // one of the host's timers has begun this instant
		m.assignLocked(c, now)
	}
	if m.owner != c || c.cores > 0 {
		m.chargeOwnerLocked()
	}
	m.assignLocked(c, now)
	return c.doneAtLocked(now)
}

// NextRound returns the time at which the host can take input that has arrived. If that is now, it
// implies [CPU.Wake]. Work that the host's timers add in the meantime does not postpone the round, so they
// cannot starve its readers.
func (c *CPU) NextRound() time.Time {
	now := time.Now()
	if c == nil {
		return now
	}
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	if c.round.Before(now) {
		c.round = c.doneAtLocked(now)
	}
	if c.round.Equal(now) {
		c.wakeLocked(now)
	}
	return c.round
}

// AwaitRound waits for [CPU.NextRound]. The caller must not hold a mutex that others may wait for.
func (c *CPU) AwaitRound() {
	if c != nil {
		time.Sleep(time.Until(c.NextRound()))
		c.Wake()
	}
}

// Block calls wait, which waits for a device, once the work that has led up to the call is done. It then
// waits for the next round. The caller must not hold a mutex that others may wait for.
func (c *CPU) Block(wait func()) {
	if c != nil {
		time.Sleep(time.Until(c.Charge()))
	}
	wait()
	c.AwaitRound()
}

// AfterWork implies [CPU.Charge], and calls fn when that work is done. It does not wait, so the caller
// may hold a mutex. The functions are called in order, and must neither wait nor call AfterWork.
func (c *CPU) AfterWork(fn func()) {
	if c == nil {
		fn()
		return
	}
	c.queueMu.Lock()
	defer c.queueMu.Unlock()
	c.queue = append(c.queue, call{due: c.Charge(), fn: fn})
	if len(c.queue) == 1 {
		c.callDueLocked()
	}
}

// callDueLocked makes the calls that are due, and sets a timer for the next one.
func (c *CPU) callDueLocked() {
	for ; len(c.queue) > 0; c.queue = c.queue[1:] {
		if wait := time.Until(c.queue[0].due); wait > 0 {
			time.AfterFunc(wait, func() {
				c.queueMu.Lock()
				defer c.queueMu.Unlock()
				c.callDueLocked()
			})
			return
		}
		c.queue[0].fn()
		c.queue[0] = call{}
	}
}

// Usage returns for how long the CPU has been busy so far, and the CPU time of all its cores together.
func (c *CPU) Usage() (busy, cpuTime time.Duration) {
	if c == nil {
		return 0, 0
	}
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	busy = c.busy - max(0, time.Until(c.idleAt))
	return busy, time.Duration(float64(busy) * c.cores)
}
