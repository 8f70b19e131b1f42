// Package simcpu gives the hosts of a simulation a CPU. It measures the CPU time that their work really
// takes, and makes them wait in the virtual time of testing/synctest for as long as a standard core would need.
//
// Go has no CPU clock for a goroutine, so the package divides that of the process by virtual instants.
// Hosts affect each other only after a random delay, and nearly all work of one instant therefore belongs
// to the host that reads, writes or syncs in it:
//
//	CPU clock    ··|== read, decode, append ==|== apply ==|·······|== next host ==
//	               Wake                       Charge      end of the instant
//
// The process must have GOMAXPROCS=1, and must run nothing but the simulation. An instant in which no host
// reads, writes or syncs is free, unless it directly precedes one that begins with [CPU.Charge].
//
// The speed of a real core differs between machines, and on a shared one from moment to moment. Between two
// instants, the package therefore times a fixed piece of work, and scales the CPU time by its recent speed. That
// removes most of the difference, but less of it for work that mostly waits for memory.
//
// A host also pays for the emulation of its links, and for the lab's status requests. The latter can be a quarter
// of its CPU time in a short trial with a light load.
package simcpu

import (
	"sync"
	"time"
)

// checkInterval is the CPU time after which the meter checks the speed of the core, and calls [Process.Collect].
const checkInterval = 2 * time.Millisecond

// Process is the real process in which a simulation runs.
type Process interface {
	// CPUTime returns the CPU time that the process has used so far.
	CPUTime() time.Duration
	// Time calls work, and returns the CPU time that it took.
	Time(work func()) time.Duration
	// Collect collects garbage if that is due, and returns the CPU time that the hosts have to pay for
	// that, or 0 if it was not due. Any other time that it takes is free.
	Collect() time.Duration
}

// Meter divides the CPU time of a process among the CPUs of its hosts. It is safe for concurrent use
// within one bubble. A nil Meter measures nothing.
type Meter struct {
	process Process

	mu      sync.Mutex    // also guards the CPUs
	reading time.Duration // of the CPU clock; all time before it has been charged or skipped
	owner   *CPU          // of the current instant, or nil
	instant time.Time     // valid if there is an owner
	end     *time.Timer   // fires right after that instant

	core     *speedometer
	measured time.Duration // CPU time of all instants that had an owner
	standard float64       // the same in nanoseconds on a standard core

	// All hosts share one heap, so a collection would stall whichever of them it happened to hit. It runs
	// between two instants instead, and all work pays a surcharge for it.
	surcharge   float64       // CPU time of the latest collection, per CPU time since the one before
	collectedAt time.Duration // reading after the latest collection, or 0 before the first
	checkedAt   time.Duration // reading at the latest call of Process.Collect
}

// NewMeter returns a meter for the work that a process does from now on.
func NewMeter(process Process) *Meter {
	m := &Meter{process: process, core: newSpeedometer(process)}
	m.reading = process.CPUTime()
	m.checkedAt = m.reading
	m.end = time.AfterFunc(time.Hour, m.endInstant)
	m.end.Stop()
	return m
}

// Skip declares the work that has just been done to be no host's. It has no effect in an instant that
// belongs to a host.
func (m *Meter) Skip() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.owner == nil {
		m.chargeOwnerLocked()
	}
}

// MeanSpeed returns how many standard cores the real one was worth during the hosts' work so far, or 0 if they
// have done none.
func (m *Meter) MeanSpeed() float64 {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.standard / float64(max(1, m.measured))
}

// assignLocked gives the rest of the current instant to a CPU.
func (m *Meter) assignLocked(c *CPU, now time.Time) {
	if m.owner == nil || !m.instant.Equal(now) {
		m.end.Reset(time.Nanosecond) // the clock advances only once all work is done
	}
	m.owner = c
	m.instant = now
}

// chargeOwnerLocked reads the clock, and charges the time since the last reading to the owner, if any.
func (m *Meter) chargeOwnerLocked() {
	previous := m.reading
	m.reading = m.process.CPUTime()
	if m.owner == nil {
		return
	}
	measured := m.reading - previous
	standard := float64(measured) * m.core.speed
	m.measured += measured
	m.standard += standard
	m.owner.addLocked(m.instant, standard*(1+m.surcharge))
}

func (m *Meter) endInstant() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.instant.Equal(time.Now()) {
		return // a host has already taken this instant, and has set the timer again
	}
	m.chargeOwnerLocked()
	m.owner = nil
	if m.reading-m.checkedAt >= checkInterval {
		m.core.update()
		m.collectLocked()
	}
}

func (m *Meter) collectLocked() {
	work := m.reading - m.collectedAt
	collection := m.process.Collect()
	m.reading = m.process.CPUTime()
	m.checkedAt = m.reading
	if collection == 0 {
		return
	}
	// The first collection ends only a part of a cycle, whose work would have to pay for a whole one.
	if isWholeCycle := m.collectedAt > 0; isWholeCycle {
		m.surcharge = float64(collection) / float64(work)
	}
	m.collectedAt = m.reading
}
