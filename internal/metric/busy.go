package metric

import (
	"sync"
	"time"
)

// BusyTime measures for how long a resource, such as a link or a disk, has had work to do. It grows
// while the work is in progress, and never faster than the clock, so its rate is the resource's
// utilization. The zero value is ready to use, and it is safe for concurrent use.
//
// raftbench reports the utilization of every counter whose name is the kind of a resource followed by
// [BusySuffix].
type BusyTime struct {
	mu      sync.Mutex
	updated time.Time // the time to which the other fields refer
	total   time.Duration
	running int           // calls of Begin without their End
	backlog time.Duration // scheduled work that is still to be done
}

// BusySuffix ends the name of each counter that holds the total of a [BusyTime].
const BusySuffix = "_busy_nanos"

// Begin records the start of work whose duration is not known yet. Work that overlaps counts once.
func (b *BusyTime) Begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateLocked()
	b.running++
}

// End records the end of the work of one call of [BusyTime.Begin].
func (b *BusyTime) End() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateLocked()
	b.running--
}

// Schedule records work that takes d, and starts when the work that was scheduled before it is done.
func (b *BusyTime) Schedule(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateLocked()
	b.backlog += d
}

// Total returns the busy time up to now.
func (b *BusyTime) Total() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateLocked()
	return b.total
}

func (b *BusyTime) updateLocked() {
	now := time.Now()
	elapsed := now.Sub(b.updated)
	b.updated = now

	done := min(b.backlog, elapsed)
	b.backlog -= done
	if b.running > 0 {
		b.total += elapsed
	} else {
		b.total += done
	}
}
