package driver

import (
	"slices"
	"sync"
)

// putTracker synthesizes the revisions of one key for a store that does not report them, so that
// the read-back can detect lost writes.
//
// The key's revision is the logical time at which the latest acknowledged put started. A get
// reports that revision if it finds the value of this put, of a concurrent one or of one whose
// outcome is unknown. If it finds an older value, the put was lost, and the get reports
// revision 0.
type putTracker struct {
	mu          sync.Mutex
	clock       uint64     // logical time; advances when a put starts or is acknowledged
	latestStart uint64     // when the latest acknowledged put started
	pending     int        // puts that are in flight
	candidates  []ackedPut // puts whose value the key may still have
	inDoubt     []uint64   // value hashes of the puts that have failed, and may be applied at any time
}

// trackerTable holds the putTracker of each key. It is sharded so that clients rarely wait for each
// other, which costs less per call than a sync.Map.
type trackerTable [64]struct {
	mu     sync.Mutex
	byHash map[uint64]*putTracker
}

// of returns the tracker of the key with the given hash, creating it if necessary.
func (t *trackerTable) of(hash uint64) *putTracker {
	shard := &t[hash%uint64(len(t))]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	tracker := shard.byHash[hash]
	if tracker == nil {
		if shard.byHash == nil {
			shard.byHash = map[uint64]*putTracker{}
		}
		tracker = new(putTracker)
		shard.byHash[hash] = tracker
	}
	return tracker
}

// ackedPut is an acknowledged put.
type ackedPut struct {
	valueHash uint64
	ackedAt   uint64
}

// begin records the start of a put and returns its logical time.
func (t *putTracker) begin() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock++
	t.pending++
	return t.clock
}

// acknowledge records that the put with the given start time succeeded, and returns the key's
// revision.
func (t *putTracker) acknowledge(start, valueHash uint64) (revision uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock++
	t.pending--
	t.latestStart = max(t.latestStart, start)
	t.candidates = append(t.candidates, ackedPut{valueHash: valueHash, ackedAt: t.clock})
	t.candidates = slices.DeleteFunc(t.candidates, func(p ackedPut) bool { return p.ackedAt < t.latestStart })
	return t.latestStart
}

// fail records that a put has failed. Its value may turn up at any time, whatever the error: etcd,
// for example, applies the put that exceeds its quota and then reports that it has no space.
func (t *putTracker) fail(valueHash uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending--
	t.inDoubt = append(t.inDoubt, valueHash)
}

// revision returns the revision to report for a get that found a value with the given hash.
func (t *putTracker) revision(valueHash uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	matches := func(p ackedPut) bool { return p.valueHash == valueHash }
	if t.pending > 0 || slices.ContainsFunc(t.candidates, matches) || slices.Contains(t.inDoubt, valueHash) {
		return t.latestStart
	}
	return 0
}
