package driver

import (
	"sync/atomic"

	"raftlab/bench/internal/results"
	"raftlab/internal/host"
)

// fsyncLedger checks that a quorum has begun and completed a Sync between the call of each put and its response.
// It does not know what a Sync has written, so it proves only that a put was not durable, and never that one was.
// It is safe for concurrent use.
//
// Its clock is a counter, because in virtual time, a Sync can begin at the instant of a put, but before it.
type fsyncLedger struct {
	clock atomic.Uint64
	// synced has, by the ID of each voter minus 1, the latest time at which one of its completed Syncs began.
	// The nodes that join have no vote.
	synced []atomic.Uint64

	acknowledged, unsynced atomic.Uint64 // puts
}

func newFsyncLedger(voters int) *fsyncLedger {
	return &fsyncLedger{synced: make([]atomic.Uint64, voters)}
}

// attach returns the Sync of a node that is about to start on h, which calls sync.
func (l *fsyncLedger) attach(h *host.Host, sync func(size int)) func(size int) {
	if h.Joins() {
		return sync
	}
	synced := &l.synced[h.ID()-1]
	// A killed node keeps all that it has written, so after a restart it may acknowledge that without another Sync.
	raise(synced, l.clock.Add(1))
	return func(size int) {
		began := l.clock.Add(1)
		sync(size)
		if h.IsAlive() { // a kill cuts it short
			raise(synced, began)
		}
	}
}

// raise sets a value unless it is higher already, as it may be after Syncs that overlap.
func raise(value *atomic.Uint64, to uint64) {
	for old := value.Load(); old < to && !value.CompareAndSwap(old, to); {
		old = value.Load()
	}
}

// now returns a time that precedes all Syncs that have yet to begin.
func (l *fsyncLedger) now() uint64 { return l.clock.Load() }

// hasQuorumSince reports whether a majority of the voters has begun and completed a Sync after a time.
func (l *fsyncLedger) hasQuorumSince(call uint64) bool {
	voters := 0
	for i := range l.synced {
		if l.synced[i].Load() > call {
			voters++
		}
	}
	return 2*voters > len(l.synced)
}

// count records a put that a client has seen succeed.
func (l *fsyncLedger) count(wasSynced bool) {
	l.acknowledged.Add(1)
	if !wasSynced {
		l.unsynced.Add(1)
	}
}

// result returns the counts since the start of the cluster.
func (l *fsyncLedger) result() results.FsyncCheck {
	unsynced := l.unsynced.Load() // first, so that it cannot exceed the total
	return results.FsyncCheck{Puts: l.acknowledged.Load(), Unsynced: unsynced}
}
