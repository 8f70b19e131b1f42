package kv

import (
	"bytes"
	"math/bits"
	"slices"
)

// A hashTable is one part of a hashIndex. It uses open addressing with linear probing, and is at
// most three quarters full. It shrinks when it is less than about an eighth full. Call resize
// before using it.
type hashTable struct {
	entries []hashEntry
	count   int // entries in use
}

// A hashEntry is free if its record is nil.
type hashEntry struct {
	hash   uint64
	record *record
}

// home returns the position at which the search for a hash starts. It depends on the high bits of
// the hash, because the low bits select the table.
func (t *hashTable) home(hash uint64) int {
	position, _ := bits.Mul64(hash, uint64(len(t.entries)))
	return int(position)
}

func (t *hashTable) homeEntry(hash uint64) *hashEntry { return &t.entries[t.home(hash)] }

func (t *hashTable) next(i int) int {
	if i+1 == len(t.entries) {
		return 0
	}
	return i + 1
}

// probe returns the first position from i onward whose entry has the given hash or is free.
func (t *hashTable) probe(hash uint64, i int) int {
	for t.entries[i].hash != hash && t.entries[i].record != nil {
		i = t.next(i)
	}
	return i
}

// find returns the position of the entry for key, or of a free entry if there is none.
func (t *hashTable) find(hash uint64, key []byte) int {
	for i := t.home(hash); ; i = t.next(i) {
		i = t.probe(hash, i)
		if r := t.entries[i].record; r == nil || bytes.Equal(r.inline, key) {
			return i
		}
	}
}

// add adds an entry whose key is not yet in the table.
func (t *hashTable) add(e hashEntry) {
	if 4*(t.count+1) > 3*len(t.entries) {
		t.resize(len(t.entries) * 3 / 2)
	}
	i := t.home(e.hash)
	for t.entries[i].record != nil {
		i = t.next(i)
	}
	t.entries[i] = e
	t.count++
}

// resize moves the entries to an array of at least the given size.
func (t *hashTable) resize(size int) {
	const minSize = 4
	old := t.entries
	entries := slices.Grow([]hashEntry(nil), max(size, minSize))
	*t = hashTable{entries: entries[:cap(entries)]}
	for _, e := range old {
		if e.record != nil {
			t.add(e)
		}
	}
}

// removeAt frees an entry, and moves later entries back so that no search ends early at the gap
// (Knuth, The Art of Computer Programming, section 6.4, Algorithm R).
func (t *hashTable) removeAt(gap int) {
	for i := t.next(gap); t.entries[i].record != nil; i = t.next(i) {
		if t.distance(t.home(t.entries[i].hash), i) >= t.distance(gap, i) {
			t.entries[gap] = t.entries[i]
			gap = i
		}
	}
	t.entries[gap] = hashEntry{}
	t.count--
	if 8*(t.count+1) < len(t.entries) {
		t.resize(2 * t.count)
	}
}

// distance returns the number of steps that a search takes from one position to another.
func (t *hashTable) distance(from, to int) int {
	if to < from {
		return to + len(t.entries) - from
	}
	return to - from
}
