package load

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// maxQueueDelay limits the queue that added clients may build up inside the target.
	maxQueueDelay = time.Second
	// minLaneClients is the number of clients that a lane with a limit always may have, so that a rare
	// operation does not have to wait for the one before it.
	minLaneClients = 2
)

// A lane is a group of the clients of an open loop, with the operations that only they send. It adds
// a client whenever its last free one begins to send, so that the next operation finds one. Its times
// count from the start of the load. It is safe for concurrent use.
type lane struct {
	pacer

	limit   int64 // of clients, or 0 if their number is fixed
	clients atomic.Int64
	free    atomic.Int64 // the clients that have no operation in flight

	acknowledged  atomic.Int64
	firstResponse atomic.Int64 // the time of the first acknowledgment, or 0
}

// newLanes returns the lanes of a load, without any clients. A closed loop has none. An open loop that
// may add clients has one for each type of operation, or else puts that wait for a stalled disk would
// take all clients from the gets. A fixed number of clients share all operations.
func newLanes(c *Config) (lanes []*lane) {
	if !c.isOpenLoop() {
		return nil
	}
	schedules := newSchedules(c)
	if c.MaxClients == 0 {
		return []*lane{{pacer: pacer{schedules: schedules}}}
	}
	for _, s := range schedules {
		lanes = append(lanes, &lane{pacer: pacer{schedules: []*schedule{s}}, limit: int64(c.MaxClients)})
	}
	return lanes
}

// SharingClients returns the classes of operations that use the same clients as any of the given ones.
func (c *Config) SharingClients(classes []Class) []Class {
	return slices.DeleteFunc(slices.Clone(AllClasses), func(other Class) bool {
		hasItsType := func(class Class) bool { return class.small() == other.small() }
		return c.isOpenLoop() && c.MaxClients > 0 && !slices.ContainsFunc(classes, hasItsType)
	})
}

// dealLanes returns the lane of each client with which a load begins, or nil for each in a closed loop.
// These are more than the given clients if a lane would have none otherwise.
func dealLanes(lanes []*lane, clients int) []*lane {
	dealt := make([]*lane, max(clients, len(lanes)))
	for i, l := range lanes {
		for client := i; client < len(dealt); client += len(lanes) {
			dealt[client] = l
			l.clients.Add(1)
			l.free.Add(1)
		}
	}
	return dealt
}

// beginOperation notes that a client is no longer free. If it was the last, and the lane has room for
// another, the caller must start that one.
func (l *lane) beginOperation(now time.Duration) (needsClient bool) {
	if l.limit == 0 || l.free.Add(-1) > 0 {
		return false
	}
	for n := l.clients.Load(); n < l.limit && !l.isSaturated(n, now); n = l.clients.Load() {
		if l.clients.CompareAndSwap(n, n+1) {
			l.free.Add(1)
			return true
		}
	}
	return false
}

// isSaturated reports whether the operations of so many clients would queue in the target for more
// than maxQueueDelay, by Little's law and the throughput so far. More clients would then only move
// the backlog into the target, where the load can drop it neither after the warm-up nor after the
// window.
func (l *lane) isSaturated(clients int64, now time.Duration) bool {
	unloadedLatency := time.Duration(l.firstResponse.Load())
	if unloadedLatency == 0 || clients < minLaneClients {
		return false
	}
	timePerOperation := (now - unloadedLatency) / time.Duration(max(1, l.acknowledged.Load()))
	return time.Duration(clients)*timePerOperation > unloadedLatency+maxQueueDelay
}

// endOperation notes that a client is free again, because its operation has ended with err.
func (l *lane) endOperation(now time.Duration, err error) {
	if l.limit == 0 {
		return
	}
	l.free.Add(1)
	if err == nil && l.acknowledged.Add(1) == 1 {
		l.firstResponse.Store(int64(now))
	}
}
