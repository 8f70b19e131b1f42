package replica

import (
	"cmp"
	"time"
)

const (
	// latencyTolerance and timerSlack say how far chunks may raise the commit latency: by this factor,
	// plus the precision of timers or the jitter, whichever is more. Some queue is needed to keep the
	// link busy. The factor is also the one by which the window grows in a round trip.
	latencyTolerance = 1.25
	timerSlack       = time.Millisecond

	// roundsPerPeriod is the number of round trips after which the base latency is measured again. That
	// costs a busy link up to one round trip.
	roundsPerPeriod = 24

	// jitterSmoothing is the inverse of the weight that a new sample has in the estimates of jitter.
	jitterSmoothing = 8
)

// chunkWindow limits the chunks that are proposed but not committed, so that they keep the links to
// a quorum busy without forming a queue in front of small writes.
//
// It is a delay-based congestion window, after FAST TCP (Wei et al., 2006). By Little's law, n bytes
// in flight that commit with the latency l have the throughput n/l. The window is what that
// throughput needs at the target latency, plus one chunk, so it never closes. The last chunk that it
// admits may exceed it, so up to two chunks wait beyond the target. As in BBR (Cardwell et al., 2016),
// chunks are spread over a round trip, and the queue is drained now and then. Otherwise a link that
// has become slower would look like a queue forever.
//
// All times are relative to core.startTime, and all sizes are in bytes.
type chunkWindow struct {
	chunkSize int
	size      int
	inFlight  int
	nextAt    time.Duration // when the next chunk is due, if chunks are spread evenly

	// A round ends when a chunk that was proposed during it commits.
	roundStart time.Duration
	roundMin   time.Duration // lowest latency in this round, or 0
	rounds     int           // completed in this period

	// periodMin is the lowest latency in this period and in the previous one, or 0. Keeping two makes
	// the base latency immune to one hiccup.
	periodMin [2]time.Duration
	// drained is true if a chunk has been proposed with no other in flight during this period.
	drained bool

	jitter jitterEstimator
}

// jitterEstimator estimates how much the commit latency varies for other reasons than a queue of
// chunks. The base latency is that of the luckiest chunk, so with an uneven link or disk, nearly all
// others would seem to have waited in a queue.
//
// It takes the lower of two measures, because each can be far too high. The deviation includes the
// changes of the queue, so on its own it could justify an ever longer one. The peak includes no queue,
// but has few samples, so it remembers a stall, or jitter that has ended, for a long time.
type jitterEstimator struct {
	last      time.Duration // latency of the chunk that ended the previous round, or 0
	deviation time.Duration // moving average of its change from round to round, as in RFC 3550
	peak      time.Duration // decaying maximum of the latency of chunks with no other in front of them
}

// roundEnded records the latency of the chunk that ended a round. Chunks of the same round would
// understate the jitter, because they share fsyncs and wait for each other's packets.
func (j *jitterEstimator) roundEnded(latency time.Duration) {
	change := (latency - cmp.Or(j.last, latency)).Abs()
	j.deviation += (change - j.deviation) / jitterSmoothing
	j.last = latency
}

// committedAlone records the latency of a chunk that was proposed with no other in flight.
func (j *jitterEstimator) committedAlone(latency time.Duration) {
	j.peak = max(latency, j.peak+(latency-j.peak)/jitterSmoothing)
}

// estimate returns how far above the given base latency a chunk may commit through bad luck alone.
// Both measures are doubled, because they are less than the range of the latencies.
func (j *jitterEstimator) estimate(base time.Duration) time.Duration {
	return 2 * max(0, min(j.deviation, j.peak-base))
}

// sentChunk is what the window needs to know about a chunk when it commits.
type sentChunk struct {
	size       int
	inFlight   int // when it was proposed, including itself
	proposedAt time.Duration
}

func newChunkWindow(chunkSize int) chunkWindow {
	return chunkWindow{chunkSize: chunkSize, size: 2 * chunkSize}
}

// baseLatency returns the commit latency of a chunk that waits for no other, or 0 if it is unknown.
func (w *chunkWindow) baseLatency() time.Duration { return minKnown(w.periodMin[0], w.periodMin[1]) }

// minKnown returns the lower of two latencies, of which 0 stands for an unknown one.
func minKnown(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// admits reports whether a chunk may be proposed now. If not, it may be after wait or, if that is 0,
// after a commit.
func (w *chunkWindow) admits(now time.Duration) (ok bool, wait time.Duration) {
	isDraining := w.rounds >= roundsPerPeriod && !w.drained
	switch {
	case w.inFlight == 0:
		return true, 0
	case w.inFlight >= w.size || isDraining:
		return false, 0
	}
	wait = max(0, w.nextAt-timerSlack-now)
	return wait == 0, wait
}

// proposed records that a chunk has been proposed.
func (w *chunkWindow) proposed(size int, now time.Duration) sentChunk {
	if w.inFlight == 0 {
		w.drained = true
		w.nextAt = now
	}
	w.inFlight += size
	// A late timer is made up for, as far as the resulting queue is tolerable. Otherwise a busy leader
	// would propose one chunk each time it wakes up, and the window would never grow.
	base := float64(w.baseLatency())
	maxLag := max(0, time.Duration((latencyTolerance-1)*base)-timerSlack)
	roundTrip := base + float64(w.jitter.estimate(w.baseLatency()))
	w.nextAt = max(w.nextAt, now-maxLag) + time.Duration(roundTrip*float64(size)/float64(w.size))
	return sentChunk{size: size, inFlight: w.inFlight, proposedAt: now}
}

// committed records that a chunk has been committed, and adjusts the window. One fast chunk proves
// that there is room, whereas one slow chunk may be jitter. The window therefore grows at once, but
// shrinks only if a whole round was slower than jitter explains. Growth allows for only a part of the
// jitter, because the luckiest chunks drive it, and the rest would become a queue.
func (w *chunkWindow) committed(chunk sentChunk, now time.Duration) {
	latency := max(now-chunk.proposedAt, 1)
	if w.inFlight >= w.size {
		w.nextAt = max(w.nextAt, now) // the next chunk waited for this one, and not for a timer
	}
	w.inFlight -= chunk.size
	w.roundMin = minKnown(w.roundMin, latency)
	w.periodMin[0] = minKnown(w.periodMin[0], latency)
	if chunk.inFlight == chunk.size {
		w.jitter.committedAlone(latency)
	}
	jitter := w.jitter.estimate(w.baseLatency())
	w.size = max(w.size, w.sizeFor(chunk.inFlight, latency, jitter/4))
	if chunk.proposedAt < w.roundStart {
		return
	}

	w.size = min(w.size, w.sizeFor(w.size, w.roundMin, jitter))
	w.jitter.roundEnded(latency)
	w.roundStart = now
	w.roundMin = 0
	w.rounds++
	if w.rounds > roundsPerPeriod && w.drained {
		w.periodMin = [2]time.Duration{0, w.periodMin[0]}
		w.rounds = 0
		w.drained = false
	}
}

// sizeFor returns the right window if inFlight bytes commit with the given latency, of which up to
// jitter is not due to a queue.
func (w *chunkWindow) sizeFor(inFlight int, latency, jitter time.Duration) int {
	const maxGrowth = 2 // timerSlack may be many times the latency of a fast link
	target := latencyTolerance*float64(w.baseLatency()) + float64(max(timerSlack, jitter))
	return int(float64(inFlight)*min(target/float64(latency), maxGrowth)) + w.chunkSize
}
