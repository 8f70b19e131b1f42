package kv

import (
	"bytes"
	"encoding/binary"

	"github.com/tidwall/btree"
)

// A tree is a copy-on-write B-tree of records, ordered by key.
type tree struct{ slots *btree.BTreeG[slot] }

// A slot is an element of the tree. It caches a prefix of its key so that a search rarely has to
// dereference the record, which would be a cache miss.
type slot struct {
	high, low uint64 // the first slotPrefixSize bytes of the key, big-endian and zero-padded
	record    *record
}

const slotPrefixSize = 16

func newTree() tree {
	return tree{slots: btree.NewBTreeGOptions(slotLess, btree.Options{NoLocks: true})}
}

func newSlot(r *record) slot {
	if key := r.inline; len(key) >= slotPrefixSize {
		return slot{high: binary.BigEndian.Uint64(key), low: binary.BigEndian.Uint64(key[8:]), record: r}
	}
	var prefix [slotPrefixSize]byte
	copy(prefix[:], r.inline)
	return slot{high: binary.BigEndian.Uint64(prefix[:]), low: binary.BigEndian.Uint64(prefix[8:]), record: r}
}

// slotLess orders slots like bytes.Compare orders their keys.
func slotLess(a, b slot) bool {
	switch {
	case a.high != b.high:
		return a.high < b.high
	case a.low != b.low:
		return a.low < b.low
	}
	keyA := a.record.inline
	keyB := b.record.inline
	if len(keyA) <= slotPrefixSize && len(keyB) <= slotPrefixSize {
		// The keys can differ only in their number of trailing zeros.
		return len(keyA) < len(keyB)
	}
	return bytes.Compare(keyA, keyB) < 0
}

// set inserts a record and returns the record that it replaces, or nil.
func (t tree) set(r *record) *record {
	replaced, _ := t.slots.Set(newSlot(r))
	return replaced.record
}

// get returns the record for key, or nil.
func (t tree) get(key []byte) *record {
	found, _ := t.slots.Get(newSlot(&record{inline: key}))
	return found.record
}

// remove deletes key and returns its record, or nil.
func (t tree) remove(key []byte) *record {
	removed, _ := t.slots.Delete(newSlot(&record{inline: key}))
	return removed.record
}

// load is a faster set for bulk loading. The record's key must be greater than all others.
func (t tree) load(r *record) { t.slots.Load(newSlot(r)) }

func (t tree) size() int { return t.slots.Len() }

// clone copies the tree in constant time. Afterward, both trees copy a node before modifying it.
func (t tree) clone() tree { return tree{slots: t.slots.Copy()} }

// ascend calls visit in key order for each record whose key is at least start, until visit returns
// false.
func (t tree) ascend(start []byte, visit func(*record) bool) {
	t.slots.Ascend(newSlot(&record{inline: start}), func(s slot) bool { return visit(s.record) })
}

// scan calls visit in key order for each record, until visit returns false.
func (t tree) scan(visit func(*record) bool) {
	t.slots.Scan(func(s slot) bool { return visit(s.record) })
}
