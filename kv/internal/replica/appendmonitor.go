package replica

import (
	"math"
	"slices"
	"time"
)

// appendMonitor times the appends to this node's WAL, and compares them with the followers' appends
// of the same entries. An entry that is committed before it is durable on the leader has been
// written by a quorum of followers.
//
// The comparison favors this node. The followers' time includes the network and the wait for their
// previous fsync, and this node's time includes neither. Otherwise one of several equal disks would
// look twice as slow whenever its appends just miss an fsync.
//
// Old measurements give way to those of later writes, and the sooner the longer writes have paused.
type appendMonitor struct {
	appends   []timedAppend // issued and not yet observed to be durable, oldest first
	committed int           // the number of leading appends that are committed
	durable   int           // the number of leading appends that are durable
	startedAt time.Time     // when the WAL started its current write
	// uncommitted is an append that is durable but not committed yet, or the zero value. Without it,
	// quorumLatency would stand still for as long as this node's WAL is the fastest.
	uncommitted timedAppend

	latencies     [2]time.Duration // of the last two writes
	quorumLatency time.Duration    // moving average of timedAppend.quorumLatency
	idleTime      time.Duration    // the time without writes since quorumLatency was updated
}

// timedAppend is a MsgStorageAppend with entries.
type timedAppend struct {
	lastIndex     uint64
	issuedAt      time.Time
	quorumLatency time.Duration // the time until it was committed, once it is
}

// quorumLatencyWeight is the reciprocal of a new sample's weight in the moving average.
const quorumLatencyWeight = 8

// fadeTime is the time without writes in which a measurement shrinks to about a third.
const fadeTime = 10 * time.Second

// fade returns what is left of a measurement after some time without writes.
func fade(measured, idleTime time.Duration) time.Duration {
	return time.Duration(float64(measured) * math.Exp(-float64(idleTime)/float64(fadeTime)))
}

// start records that an append has been passed to the WAL.
func (a *appendMonitor) start(lastIndex uint64, now time.Time) {
	if len(a.appends) == 0 {
		a.startedAt = now
	}
	a.appends = append(a.appends, timedAppend{lastIndex: lastIndex, issuedAt: now})
}

// finish records that the oldest unfinished append is durable. Appends that finish between two calls
// of completeWrite count as one write.
func (a *appendMonitor) finish() { a.durable++ }

// isPending reports whether an append is not durable yet.
func (a *appendMonitor) isPending() bool { return a.durable < len(a.appends) }

// commit records the commit index.
func (a *appendMonitor) commit(index uint64, now time.Time) {
	for ; a.committed < len(a.appends) && a.appends[a.committed].lastIndex <= index; a.committed++ {
		timed := &a.appends[a.committed]
		timed.quorumLatency = now.Sub(timed.issuedAt)
		a.addQuorumLatency(timed.quorumLatency)
	}
	if a.uncommitted.lastIndex != 0 && a.uncommitted.lastIndex <= index {
		a.addQuorumLatency(now.Sub(a.uncommitted.issuedAt))
		a.uncommitted = timedAppend{}
	}
}

// addQuorumLatency updates the moving average. A pause reduces the weight of the earlier samples and
// not their values, because equally slow disks are no faster under a light load.
func (a *appendMonitor) addQuorumLatency(sample time.Duration) {
	a.quorumLatency = sample + fade(a.quorumLatency-sample, a.idleTime)
	a.quorumLatency += (sample - a.quorumLatency) / quorumLatencyWeight
	a.idleTime = 0
}

// completeWrite removes the finished appends, and returns the excess of their write. It must be
// called before commit, because their durability may be what has committed them.
func (a *appendMonitor) completeWrite(now time.Time) time.Duration {
	if a.durable == 0 {
		return 0
	}
	excess := a.excess(now)
	a.latencies = [2]time.Duration{a.age(now), a.latencies[0]}
	if a.committed < a.durable && a.uncommitted.lastIndex == 0 {
		a.uncommitted = a.appends[a.committed]
	}
	a.appends = slices.Delete(a.appends, 0, a.durable)
	a.committed = max(0, a.committed-a.durable)
	a.durable = 0
	a.startedAt = now
	return excess
}

// age returns how long the current write has taken so far, or 0 if the WAL is idle.
func (a *appendMonitor) age(now time.Time) time.Duration {
	if len(a.appends) == 0 {
		return 0
	}
	return now.Sub(a.startedAt)
}

// excess returns how much longer the current write has taken than the followers took for any of the
// appends that wait for it.
func (a *appendMonitor) excess(now time.Time) time.Duration {
	var slowest time.Duration
	if !a.isAllCommitted() {
		slowest = now.Sub(a.appends[a.committed].issuedAt)
	}
	for _, timed := range a.appends[:a.committed] {
		slowest = max(slowest, timed.quorumLatency)
	}
	return max(0, a.age(now)-slowest)
}

// isAllCommitted reports whether the followers have nothing left to write.
func (a *appendMonitor) isAllCommitted() bool { return a.committed == len(a.appends) }

// latency returns the lower latency of the last two writes, which filters out a single outlier, or
// the age of the current write if that is higher. It returns 0 once the WAL has been idle for fadeTime.
func (a *appendMonitor) latency(now time.Time) time.Duration {
	if len(a.appends) == 0 && now.Sub(a.startedAt) >= fadeTime {
		return 0
	}
	return max(min(a.latencies[0], a.latencies[1]), a.age(now))
}
