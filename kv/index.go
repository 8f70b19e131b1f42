package kv

import (
	"bytes"
	"hash/maphash"
	"math"
)

// hashIndex finds the record of a key by its hash. With 100,000 keys, almost every step of a
// tree search is a cache miss that waits for the one before. The cache misses of hash
// lookups overlap.
//
// The index contains every key of the tree, except keys with a crowded hash.
type hashIndex struct {
	hasher
	records map[uint64]*record
}

type hasher struct {
	seed maphash.Seed
	mask uint64 // shorter in tests, to cause collisions
}

func newHasher() hasher { return hasher{maphash.MakeSeed(), math.MaxUint64} }

func (h hasher) hash(key []byte) uint64 { return maphash.Bytes(h.seed, key) & h.mask }

// collisionMarker marks a hash that several keys share. Only the tree can tell them apart.
var collisionMarker = new(record)

// newIndex builds the index of a tree and counts the records in use in each group.
func newIndex(h hasher, t tree) (hashIndex, groupUsage) {
	x, u := hashIndex{h, make(map[uint64]*record, t.size())}, groupUsage{live: map[*group]int{}}
	t.scan(func(r *record) bool {
		x.set(r)
		u.add(r)
		return true
	})
	return x, u
}

// get returns the record of a key, nil if the key does not exist, or crowded.
func (x *hashIndex) get(key []byte) *record {
	r := x.records[x.hash(key)]
	if r == nil || r == collisionMarker || bytes.Equal(r.inline, key) {
		return r
	}
	return nil
}

// set adds a record or replaces the one with the same key.
func (x *hashIndex) set(r *record) {
	h := x.hash(r.inline)
	if old := x.records[h]; old == collisionMarker || old != nil && !bytes.Equal(old.inline, r.inline) {
		r = collisionMarker
	}
	x.records[h] = r
}

func (x *hashIndex) remove(key []byte) {
	if r := x.get(key); r != nil && r != collisionMarker {
		delete(x.records, x.hash(key))
	}
}

// prefetchWindow is the number of keys that are prefetched together.
const prefetchWindow = 16

// prefetch loads the memory that get will read for these keys, at most ahead of them.
// The loads within each loop are independent, so their cache misses overlap; a single get
// waits for three in a row. The sum keeps the compiler from removing the loads.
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
