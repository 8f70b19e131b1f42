package kv

import (
	"hash/maphash"
	"math"
	"runtime"
)

// A hashIndex speeds up point lookups by mapping each key of the tree to its record.
//
// With 100,000 keys, almost every step of a tree search is a cache miss that depends on the
// previous one. The cache misses of several hash lookups are independent, so the CPU can overlap
// them. That needs the address of an entry in advance, which a Go map does not reveal.
//
// The keys are spread over many tables, so that growing one of them delays a write only briefly.
type hashIndex struct {
	hasher
	tables *[indexTables]hashTable
}

const indexTables = 256

type hasher struct {
	seed maphash.Seed
	mask uint64 // tests use fewer bits to provoke collisions
}

func newHasher() hasher { return hasher{seed: maphash.MakeSeed(), mask: math.MaxUint64} }

func (h hasher) hash(key []byte) uint64 { return maphash.Bytes(h.seed, key) & h.mask }

// newIndex returns an empty index with room for about the given number of keys.
func newIndex(h hasher, keys int) hashIndex {
	x := hashIndex{hasher: h, tables: new([indexTables]hashTable)}
	for i := range x.tables {
		x.tables[i].resize(keys / indexTables * 3 / 2)
	}
	return x
}

// buildIndex indexes the records of a tree. In the same pass it adds up the live records of each
// group.
func buildIndex(h hasher, t *tree) (hashIndex, groupUsage) {
	index := newIndex(h, t.size())
	usage := groupUsage{live: make(map[*group]int, t.size()/groupRecords)}
	batch := make([]hashEntry, 0, 4*prefetchWindow)
	t.scan(func(r *record) bool {
		usage.bytes += r.snapshotSize()
		if r.group != nil {
			usage.live[r.group] += r.groupedSize()
		}
		batch = append(batch, hashEntry{hash: h.hash(r.inline), record: r})
		if len(batch) == cap(batch) {
			index.addAll(batch)
			batch = batch[:0]
		}
		return true
	})
	index.addAll(batch)
	return index, usage
}

// addAll adds entries whose keys are not yet in the index.
func (x *hashIndex) addAll(entries []hashEntry) {
	// In a loop this short, the cache misses overlap.
	var sum uint64
	for _, e := range entries {
		sum += x.table(e.hash).homeEntry(e.hash).hash
	}
	runtime.KeepAlive(sum)
	for _, e := range entries {
		x.table(e.hash).add(e)
	}
}

func (x *hashIndex) table(hash uint64) *hashTable { return &x.tables[hash%indexTables] }

// get returns the record for key, or nil.
func (x *hashIndex) get(key []byte) *record {
	hash := x.hash(key)
	t := x.table(hash)
	return t.entries[t.find(hash, key)].record
}

// set adds a record, replacing any record with the same key.
func (x *hashIndex) set(r *record) {
	hash := x.hash(r.inline)
	t := x.table(hash)
	if e := &t.entries[t.find(hash, r.inline)]; e.record != nil {
		e.record = r
		return
	}
	t.add(hashEntry{hash: hash, record: r})
}

func (x *hashIndex) remove(key []byte) {
	hash := x.hash(key)
	t := x.table(hash)
	if i := t.find(hash, key); t.entries[i].record != nil {
		t.removeAt(i)
	}
}

// prefetchWindow is the number of keys that are prefetched together.
const prefetchWindow = 16

// prefetch pulls the memory that get will read for up to prefetchWindow keys into the CPU cache.
//
// A single get suffers three dependent cache misses: the table's entry, the record and the key. Here
// each of the three has its own loop, in which the loads are independent and their misses overlap.
// The caller must store the result somewhere, or the compiler may eliminate the loads.
func (x *hashIndex) prefetch(keys [][]byte) (sum int) {
	if len(keys) < 2 {
		return 0
	}
	var hashes [prefetchWindow]uint64
	for i, key := range keys {
		hashes[i] = x.hash(key)
	}
	for _, hash := range hashes[:len(keys)] {
		sum += int(x.table(hash).homeEntry(hash).hash)
	}
	var records [prefetchWindow]*record
	for i, hash := range hashes[:len(keys)] {
		t := x.table(hash)
		records[i] = t.entries[t.probe(hash, t.home(hash))].record
	}
	for _, r := range records {
		if r != nil {
			sum += len(r.inline)
		}
	}
	for _, r := range records {
		if r != nil && len(r.inline) > 0 {
			sum += int(r.inline[0])
		}
	}
	return sum
}
