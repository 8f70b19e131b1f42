package driver

import (
	"cmp"
	"math/bits"
	"sync"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/internal/metric"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// This file divides the time of a put among the emulated hardware, queueing, and the code of hosted nodes.
//
// The lab cannot see what a put waits for inside that code, and a long latency proves nothing: the put may be queued
// behind others for a disk, a link or a limit on the appends in flight. But such a queue keeps moving, so some put
// completes after every round of replication. The meter therefore looks at silences, in which puts are waiting and
// none completes. Whatever a silence lasts longer than the links and the fsyncs can explain is a stall of the code,
// and counts for every put that waits during it. Code that is slow without ever falling silent counts as queueing.

const (
	// minRoundTrips is the number of round trips that a silence may take: an append can wait for the previous one.
	minRoundTrips = 2
	// bytesPerRoundTrip adds round trips for large writes, which wait for slow start, flow control or chunks.
	bytesPerRoundTrip = 32 << 10
	// minFsyncs is the number of fsyncs that a silence may take with a single put: the leader and a follower may sync
	// one after the other, and each may first have to finish an earlier fsync.
	minFsyncs = 4
	// minReportedStall is the shortest stall that is recorded by itself, and not only in the stages.
	minReportedStall = 20 * time.Millisecond
)

// PutPath describes what the emulated hardware does to the puts of hosted nodes.
type PutPath struct {
	// Unqueued is the typical time of a put that waits for nothing but its round trips and one fsync.
	Unqueued Cost
	// Transfer is the most that the links take for a batch of puts, apart from RoundTrip.
	Transfer Cost
	// RoundTrip is the longest one between two nodes.
	RoundTrip time.Duration
	// ChunkSize is the size of the chunks of a put if each is a unary RPC, and otherwise 0. All but the last add a
	// ChunkRoundTrip.
	ChunkSize      int
	ChunkRoundTrip time.Duration
}

// Cost is a time that grows with the size of a write.
type Cost struct {
	// Fixed is the time for no bytes.
	Fixed time.Duration
	// SecondsPerByte is added for each byte.
	SecondsPerByte float64
}

func (c Cost) of(bytes int) time.Duration {
	return c.Fixed + time.Duration(c.SecondsPerByte*float64(bytes)*float64(time.Second))
}

// putMeter times the puts of one cluster. It is safe for concurrent use. A nil meter records nothing.
type putMeter struct {
	path    PutPath
	stages  *metric.Histogram
	bySize  *metric.BySize // divides stages by the size of the value
	stalls  metric.Histogram
	syncing metric.BusyTime // the time in which any node was in an fsync

	mu          sync.Mutex
	puts, bytes int           // in flight
	silence     *silence      // the current one; nil if no put is in flight
	stalled     time.Duration // the sum of all stalls so far
	inChunks    time.Duration // the sum of the round trips of chunks, over the puts that have succeeded
	lastFsync   fsync         // the one that has ended last, on any node
}

// fsync is a call of Sync. deviation is by how much its latency has exceeded the mean of its disk.
type fsync struct {
	start     time.Time
	deviation time.Duration
}

// silence is a time in which puts are in flight, and none completes.
type silence struct {
	start        time.Time
	backlog      int           // the number of puts that were in flight at its start
	syncedBefore time.Duration // putMeter.syncing at its start
	slowestFsync time.Duration // of those that have ended in it

	// These are set at its end. Its stall, if it has one, is its last part.
	end          time.Time
	stall        time.Duration
	stalledAfter time.Duration // putMeter.stalled at its end
}

// newPutMeter returns nil if path is nil.
func newPutMeter(path *PutPath) *putMeter {
	if path == nil {
		return nil
	}
	stages := []string{"hardware", "chunks", "behind_chunks", "queueing", "code"}
	return &putMeter{path: *path, stages: metric.NewBreakdown(stages...), bySize: metric.NewBySize(stages...)}
}

// timeSync returns a Sync that tells the meter how long it takes. deviation is [host.Host.FsyncDeviation].
func (m *putMeter) timeSync(sync func(size int), deviation func() time.Duration) func(size int) {
	if m == nil {
		return sync
	}
	return func(size int) {
		start := time.Now()
		m.syncing.Begin()
		sync(size)
		m.syncing.End()

		m.mu.Lock()
		defer m.mu.Unlock()
		m.lastFsync = fsync{start: start, deviation: deviation()}
		if m.silence != nil {
			m.silence.slowestFsync = max(m.silence.slowestFsync, time.Since(start))
		}
	}
}

// timePut calls put, which writes a key and a value of the given sizes, and records its stages if it succeeds.
func (m *putMeter) timePut(keySize, valueSize int, put func() response) response {
	if m == nil {
		return put()
	}
	size := keySize + valueSize
	m.mu.Lock()
	start := time.Now()
	m.puts++
	m.bytes += size
	if m.silence == nil {
		m.beginSilence(start)
	}
	first, inChunksBefore := m.silence, m.inChunks
	m.mu.Unlock()

	r := put()

	m.mu.Lock()
	end := time.Now()
	m.endSilence(end)
	m.puts--
	m.bytes -= size
	if m.puts > 0 {
		m.beginSilence(end)
	}
	code := min(first.stall, first.end.Sub(start)) + m.stalled - first.stalledAfter
	unqueued := m.path.Unqueued.of(size)
	if !m.lastFsync.start.Before(start) { // it has most likely completed the quorum, and a slow one is no queue
		unqueued = max(0, unqueued+m.lastFsync.deviation)
	}
	var chunks time.Duration
	if m.path.ChunkSize > 0 && r.err == nil { // framing makes a put of exactly one chunk's size need two
		chunks = time.Duration(size/m.path.ChunkSize) * m.path.ChunkRoundTrip
	}
	behindChunks := m.inChunks - inChunksBefore
	m.inChunks += chunks
	m.mu.Unlock()

	if r.err == nil {
		rest := end.Sub(start)
		take := func(d time.Duration) int64 {
			d = min(d, rest)
			rest -= d
			return int64(d)
		}
		hardware, ownChunks, stalled := take(unqueued), take(chunks), take(code)
		otherChunks := take(behindChunks)
		stages := []int64{hardware, ownChunks, otherChunks, int64(rest), stalled}
		m.stages.RecordParts(1, stages...)
		m.bySize.Of(metric.SizeClassOf(valueSize)).RecordParts(1, stages...)
	}
	return r
}

func (m *putMeter) beginSilence(now time.Time) {
	m.silence = &silence{start: now, backlog: m.puts, syncedBefore: m.syncing.Total()}
}

func (m *putMeter) endSilence(now time.Time) {
	s := m.silence
	m.silence = nil

	roundTrips := minRoundTrips + m.bytes/min(bytesPerRoundTrip, cmp.Or(m.path.ChunkSize, bytesPerRoundTrip))
	onLinks := m.path.Transfer.of(m.bytes) + m.path.RoundTrip*time.Duration(roundTrips)
	// A Raft loop that chooses at random between storing a batch and responding to one can store several in a row,
	// and each further one is half as likely. So the allowance grows with the logarithm of the backlog. It needs a
	// limit at all because new puts keep the disks busy while a state machine stalls.
	fsyncs := minFsyncs + bits.Len(uint(s.backlog)) - 1
	onDisks := min(m.syncing.Total()-s.syncedBefore, time.Duration(fsyncs)*s.slowestFsync)

	s.end = now
	s.stall = max(0, now.Sub(s.start)-onLinks-onDisks)
	m.stalled += s.stall
	s.stalledAfter = m.stalled
	if s.stall >= minReportedStall {
		m.stalls.Record(int64(s.stall))
	}
}

// histograms returns what has been recorded so far, for [Observation.Histograms].
func (m *putMeter) histograms() []*labv1.Histogram {
	if m == nil {
		return nil
	}
	var all []*labv1.Histogram
	add := func(name string, h *metric.Histogram) {
		snapshot := h.Snapshot()
		out := &labv1.Histogram{Name: name, Sum: snapshot.Sum, Parts: h.Parts}
		for _, b := range snapshot.Buckets {
			out.Buckets = append(out.Buckets, &labv1.Bucket{UpperBound: b.UpperBound, Count: b.Count, Sums: b.Sums})
		}
		all = append(all, out)
	}
	add(results.HistogramWrites, m.stages)
	add(results.HistogramCodeStalls, &m.stalls)
	m.bySize.Each(results.HistogramWrites, add)
	return all
}
