package kv

import (
	"bytes"
	"encoding/binary"

	"github.com/tidwall/btree"
)

// tree maps keys to records in order. Each slot holds the first 16 bytes of its key, so a
// search rarely has to read a record. Each such read is a cache miss.
type tree struct{ slots *btree.BTreeG[slot] }

type slot struct {
	high, low uint64 // first 16 bytes of the key, big endian, padded with zeros
	record    *record
}

func newTree() tree {
	return tree{btree.NewBTreeGOptions(slotLess, btree.Options{NoLocks: true})}
}

const slotPrefix = 16

func newSlot(r *record) slot {
	if len(r.inline) >= slotPrefix {
		return slot{binary.BigEndian.Uint64(r.inline), binary.BigEndian.Uint64(r.inline[8:]), r}
	}
	var prefix [slotPrefix]byte
	copy(prefix[:], r.inline)
	return slot{binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:]), r}
}

func slotLess(a, b slot) bool {
	switch {
	case a.high != b.high:
		return a.high < b.high
	case a.low != b.low:
		return a.low < b.low
	}
	if x, y := len(a.record.inline), len(b.record.inline); x <= slotPrefix && y <= slotPrefix {
		// The keys differ only in trailing zeros.
		return x < y
	}
	return bytes.Compare(a.record.inline, b.record.inline) < 0
}

// set stores a record and returns the one it replaces, or nil.
func (t tree) set(r *record) *record {
	before, _ := t.slots.Set(newSlot(r))
	return before.record
}

// get returns the record of a key, or nil.
func (t tree) get(key []byte) *record {
	s, _ := t.slots.Get(newSlot(&record{inline: key}))
	return s.record
}

// remove removes a key and returns its record, or nil.
func (t tree) remove(key []byte) *record {
	before, _ := t.slots.Delete(newSlot(&record{inline: key}))
	return before.record
}

// load appends a record. Its key must be the greatest.
func (t tree) load(r *record) { t.slots.Load(newSlot(r)) }

func (t tree) size() int { return t.slots.Len() }

// copy takes constant time. Afterwards both trees copy a node before they change it.
func (t tree) copy() tree { return tree{t.slots.Copy()} }

// ascend visits the records from a key onwards, in order, until visit returns false.
func (t tree) ascend(from []byte, visit func(*record) bool) {
	t.slots.Ascend(newSlot(&record{inline: from}), func(s slot) bool { return visit(s.record) })
}

func (t tree) scan(visit func(*record) bool) {
	t.slots.Scan(func(s slot) bool { return visit(s.record) })
}
