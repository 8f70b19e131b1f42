package kv

import (
	"bytes"
	"hash/maphash"
	"math"
)

// A hashIndex speeds up point lookups by mapping the hash of a key to its record.
//
// With 100,000 keys, almost every step of a tree search is a cache miss that depends on the
// previous one. The cache misses of several hash lookups are independent, so the CPU can overlap
// them.
//
// The index covers every key in the tree, except for keys whose hashes collide.
type hashIndex struct {
	hasher
	records map[uint64]*record
}

type hasher struct {
	seed maphash.Seed
	mask uint64 // tests use fewer bits to provoke collisions
}

func newHasher() hasher { return hasher{seed: maphash.MakeSeed(), mask: math.MaxUint64} }

func (h hasher) hash(key []byte) uint64 { return maphash.Bytes(h.seed, key) & h.mask }

// collisionMarker is stored in the index for a hash that several keys share. Lookups of such keys
// fall back to the tree.
var collisionMarker = new(record)

// buildIndex indexes the records of a tree. In the same pass it adds up the live records of each
// group.
func buildIndex(h hasher, t *tree) (hashIndex, groupUsage) {
	index := hashIndex{hasher: h, records: make(map[uint64]*record, t.size())}
	usage := groupUsage{live: make(map[*group]int, t.size()/groupRecords)}
	t.scan(func(r *record) bool {
		// The keys are distinct, so a hash that is already present is a collision.
		hash := h.hash(r.inline)
		size := len(index.records)
		index.records[hash] = r
		if len(index.records) == size {
			index.records[hash] = collisionMarker
		}
		if r.group != nil {
			usage.live[r.group] += r.groupedSize()
		}
		return true
	})
	return index, usage
}

// get returns the record for key, nil if the key does not exist, or collisionMarker if the caller
// has to search the tree.
func (x *hashIndex) get(key []byte) *record {
	r := x.records[x.hash(key)]
	if r == nil || r == collisionMarker || bytes.Equal(r.inline, key) {
		return r
	}
	return nil
}

// set adds a record, replacing any record with the same key.
func (x *hashIndex) set(r *record) {
	hash := x.hash(r.inline)
	old := x.records[hash]
	if old == collisionMarker || (old != nil && !bytes.Equal(old.inline, r.inline)) {
		r = collisionMarker
	}
	x.records[hash] = r
}

func (x *hashIndex) remove(key []byte) {
	if r := x.get(key); r != nil && r != collisionMarker {
		delete(x.records, x.hash(key))
	}
}

// prefetchWindow is the number of keys that are prefetched together.
const prefetchWindow = 16

// prefetch pulls the memory that get will read for up to prefetchWindow keys into the CPU cache.
//
// A single get suffers three dependent cache misses: the map entry, the record and the key. Here
// each of the three has its own loop, in which the loads are independent and their misses overlap.
// The caller must store the result somewhere, or the compiler may eliminate the loads.
func (x *hashIndex) prefetch(keys [][]byte) (sum int) {
	if len(keys) < 2 {
		return 0
	}
	var records [prefetchWindow]*record
	for i, key := range keys {
		records[i] = x.records[x.hash(key)]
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
