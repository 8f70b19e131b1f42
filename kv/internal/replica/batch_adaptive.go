package replica

import "time"

// BatchAdaptive lets the clients of a closed loop share one fsync. With BatchGreedy, they fall into
// groups, each of which waits for another's fsync before its own.
//
// After a commit, the leader awaits as many writes as it has just answered. It gives up after an
// fsync, or sooner if the missing writers would gain less than the others lose. In a closed loop,
// nearly all writes arrive while they are awaited. In an open loop, the share that does is just the
// share of the time, because arrivals do not depend on commits. The leader compares the two shares,
// which delays no write. Only while the first is much larger does it hold the queue back, until the
// batch in flight is committed and its writers are no longer awaited.
const BatchAdaptive = "adaptive"

var adaptiveBatching = BatchStrategy{
	Name:       BatchAdaptive,
	Help:       "waits briefly for the clients that just got a response, so that their next writes share an fsync",
	Uses:       []string{"batch-count", "batch-size"},
	newBatcher: func(b Batching) batcher { return &adaptiveBatcher{cfg: b} },
}

const (
	// minAdaptiveFsync is the shortest fsync that is worth a wait; see wakeTimer for its accuracy.
	minAdaptiveFsync = 2 * time.Millisecond
	// minAwaitedExcess is by how much the share of the writes that were awaited must exceed the share
	// of the time. For minSampleWrites Poisson arrivals, that is at least 4.5 standard deviations.
	minAwaitedExcess = 0.4
	// minConcurrency is the mean number of writes that must be present. Two clients cannot be told from
	// an open loop that sends one write per fsync at even intervals.
	minConcurrency = 2.5
	// minDiskBoundShare is the share of the writes that must be disk-bound, because holding makes the
	// links and the disks take turns. A majority is too few: the first writes of a burst cross even a
	// slow link quickly, but a held batch takes as long as its last.
	minDiskBoundShare = 0.75
	// A sample is complete once it has minSampleWrites writes and has lasted for minSampleFsyncs fsyncs.
	// If that takes longer than maxSampleTime, too few writes overlap to gain anything.
	minSampleWrites = 32
	minSampleFsyncs = 8
	maxSampleTime   = 3 * time.Second
)

type adaptiveBatcher struct {
	cfg       Batching
	isHolding bool // the result of the last sample
	sample    arrivalSample

	busySince   time.Duration // the last commit, or the last proposal with nothing else in flight
	committedAt time.Duration // of the last entry
	awaited     int           // answered writers that have not returned
	awaitUntil  time.Duration // when they are given up
}

// arrivalSample compares arrivals with commits. It leaves out the time without any write in the queue
// or in flight, because a write that arrives then has no fsync to share.
type arrivalSample struct {
	start, end             time.Duration
	writes, awaitedWrites  int
	busyTime, awaitingTime time.Duration
	writeTime              time.Duration // busyTime, weighted by the number of writes present
	// Of the committed writes, the disk-bound ones spent less than half an fsync on the network.
	committedWrites, diskBoundWrites int
}

func (b *adaptiveBatcher) next(s batchState) (int, time.Duration) {
	if wait := b.holdTime(s); wait > 0 && b.cfg.hasRoom(s.queue, s.bytes) {
		return 0, wait
	}
	if s.inFlight == 0 {
		b.busySince = s.now
	}
	return b.cfg.largestBatch(s.queue, s.bytes), 0
}

func (b *adaptiveBatcher) holdTime(s batchState) time.Duration {
	// Paced chunks start an fsync whether or not the queue waits.
	if !b.isHolding || s.fsync < minAdaptiveFsync || s.isPacing {
		return 0
	}
	until := b.awaitUntil
	if s.inFlight > 0 { // a commit that takes longer than this is held up by something else
		until = b.busySince + 2*s.fsync
	}
	return max(0, until-s.now)
}

func (b *adaptiveBatcher) arrived(s batchState, writes int) {
	present := len(s.queue) + s.inFlight
	b.observe(s, present)
	returned := min(writes, b.awaited)
	if present > 0 {
		b.sample.writes += writes
		b.sample.awaitedWrites += returned
	}
	b.await(s, b.awaited-returned, present+writes)
}

func (b *adaptiveBatcher) committed(s batchState, e committedEntry) {
	present := len(s.queue) + s.inFlight
	b.observe(s, present+e.writes)
	b.sample.committedWrites += e.writes
	if e.networkTime < s.fsync/2 {
		b.sample.diskBoundWrites += e.writes
	}
	b.busySince = s.now
	b.committedAt = s.now
	b.await(s, b.awaited+e.writes, present)
}

// await sets the number of awaited writers. Each of them gains an fsync by joining the writes that are
// present, and each of those loses the time that it takes.
func (b *adaptiveBatcher) await(s batchState, awaited, present int) {
	breakEven := s.fsync * time.Duration(awaited) / time.Duration(max(present, 1))
	if b.isHolding { // a writer that misses this batch also waits for the next one to form
		breakEven += breakEven / 2
	}
	b.awaited = awaited
	b.awaitUntil = min(s.now+breakEven, b.committedAt+s.fsync)
}

// observe extends the sample to the current time, until which the given number of writes were present.
// If the sample is complete, it decides whether to hold the queue back during the next one.
func (b *adaptiveBatcher) observe(s batchState, present int) {
	m := &b.sample
	if present > 0 {
		m.busyTime += s.now - m.end
		m.writeTime += time.Duration(present) * (s.now - m.end)
		m.awaitingTime += max(0, min(s.now, b.awaitUntil)-m.end)
	}
	m.end = s.now
	if s.now >= b.awaitUntil {
		b.awaited = 0
	}

	switch {
	case m.end-m.start > maxSampleTime:
		b.isHolding = false
	case m.writes >= minSampleWrites && m.busyTime > minSampleFsyncs*s.fsync:
		excess := float64(m.awaitedWrites)/float64(m.writes) - float64(m.awaitingTime)/float64(m.busyTime)
		concurrency := float64(m.writeTime) / float64(m.busyTime)
		isDiskBound := float64(m.diskBoundWrites) > minDiskBoundShare*float64(m.committedWrites)
		b.isHolding = isDiskBound && concurrency >= minConcurrency && excess >= minAwaitedExcess
	default:
		return
	}
	*m = arrivalSample{start: s.now, end: s.now}
}
