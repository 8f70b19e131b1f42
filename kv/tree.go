package kv

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"
)

// A tree is a copy-on-write B-tree of records, ordered by key.
//
// The general-purpose B-tree that holds the sessions would not do here. It leaves its nodes half
// empty when it is loaded from a snapshot, and its split nodes share an array, in which stale slots
// keep deleted records alive.
type tree struct {
	root  *node
	count int    // number of records
	owner uint64 // the tree may modify the nodes that have this owner, and must copy all others
}

const (
	// maxSlots makes a node fit the Go allocator's size class of 1,536 bytes.
	maxSlots = 61
	// minSlots is the minimum for all nodes but the root.
	minSlots = maxSlots / 2
)

// A node has room for one slot more than maxSlots, which it uses until its parent splits it. Unused
// slots and children are zero, so that they keep nothing alive.
type node struct {
	owner    uint64
	count    int                  // number of slots in use
	children *[maxSlots + 2]*node // nil in a leaf; the keys of children[i] precede slots[i]
	slots    [maxSlots + 1]slot
}

// A slot is an element of the tree. It caches a prefix of its key so that a search rarely has to
// dereference the record, which would be a cache miss.
type slot struct {
	high, low uint64 // the first slotPrefixSize bytes of the key, big-endian and zero-padded
	record    *record
}

const slotPrefixSize = 16

var lastOwner atomic.Uint64

func newTree() *tree {
	t := &tree{owner: lastOwner.Add(1)}
	t.root = t.newNode(true)
	return t
}

func (t *tree) newNode(isLeaf bool) *node {
	n := &node{owner: t.owner}
	if !isLeaf {
		n.children = new([maxSlots + 2]*node)
	}
	return n
}

func (n *node) isLeaf() bool { return n.children == nil }

func keyPrefix(key []byte) (high, low uint64) {
	if len(key) >= slotPrefixSize {
		return binary.BigEndian.Uint64(key), binary.BigEndian.Uint64(key[8:])
	}
	var prefix [slotPrefixSize]byte
	copy(prefix[:], key)
	return binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:])
}

func newSlot(r *record) slot {
	high, low := keyPrefix(r.inline)
	return slot{high: high, low: low, record: r}
}

// search returns the position of the first slot whose key is at least key, and whether the two keys
// are equal.
func (n *node) search(key []byte) (position int, found bool) {
	high, low := keyPrefix(key)
	end := n.count
	for position < end {
		middle := int(uint(position+end) / 2)
		s := &n.slots[middle]
		isLess := s.high < high || (s.high == high && s.low < low)
		if s.high == high && s.low == low {
			order := bytes.Compare(s.record.inline, key)
			if order == 0 {
				return middle, true
			}
			isLess = order < 0
		}
		if isLess {
			position = middle + 1
		} else {
			end = middle
		}
	}
	return position, false
}

func (t *tree) size() int { return t.count }

// clone copies the tree in constant time. Afterward, both trees copy a node before modifying it.
func (t *tree) clone() *tree {
	t.owner = lastOwner.Add(1)
	return &tree{root: t.root, count: t.count, owner: lastOwner.Add(1)}
}

// get returns the record for key, or nil.
func (t *tree) get(key []byte) *record {
	for n := t.root; ; {
		i, found := n.search(key)
		if found {
			return n.slots[i].record
		}
		if n.isLeaf() {
			return nil
		}
		n = n.children[i]
	}
}

// ascend calls visit in key order for each record whose key is at least start, until visit returns
// false.
func (t *tree) ascend(start []byte, visit func(*record) bool) { t.root.ascend(start, visit) }

// scan calls visit in key order for each record, until visit returns false.
func (t *tree) scan(visit func(*record) bool) { t.root.ascend(nil, visit) }

// ascend returns false if visit did.
func (n *node) ascend(start []byte, visit func(*record) bool) bool {
	first := 0
	if len(start) > 0 {
		first, _ = n.search(start)
	}
	if !n.isLeaf() && !n.children[first].ascend(start, visit) {
		return false
	}
	for i := first; i < n.count; i++ {
		if !visit(n.slots[i].record) {
			return false
		}
		if !n.isLeaf() && !n.children[i+1].ascend(nil, visit) {
			return false
		}
	}
	return true
}
