package kv

// mutable returns the node that link points to, after replacing it with a copy if the tree shares
// it with another. The link must be the root or belong to a mutable node.
func (t *tree) mutable(link **node) *node {
	n := *link
	if n.owner == t.owner {
		return n
	}
	n = new(*n)
	n.owner = t.owner
	if !n.isLeaf() {
		n.children = new(*n.children)
	}
	*link = n
	return n
}

// set inserts a record and returns the record that it replaces, or nil.
func (t *tree) set(r *record) *record {
	replaced := t.setBelow(t.mutable(&t.root), r)
	if replaced == nil {
		t.count++
	}
	if t.root.count > maxSlots {
		t.addRoot()
		t.split(t.root, 0)
	}
	return replaced
}

// setBelow may leave n with one slot too many.
func (t *tree) setBelow(n *node, r *record) (replaced *record) {
	i, found := n.search(r.inline)
	switch {
	case found:
		replaced = n.slots[i].record
		n.slots[i].record = r
	case n.isLeaf():
		insertAt(n.slots[:n.count+1], i, newSlot(r))
		n.count++
	default:
		child := t.mutable(&n.children[i])
		replaced = t.setBelow(child, r)
		if child.count > maxSlots {
			t.split(n, i)
		}
	}
	return replaced
}

// addRoot makes the root the only child of a new root.
func (t *tree) addRoot() {
	root := t.newNode(false)
	root.children[0] = t.root
	t.root = root
}

// split divides the mutable child i of parent in two, and moves its median to parent.
func (t *tree) split(parent *node, i int) {
	left := parent.children[i]
	right := t.newNode(left.isLeaf())
	insertAt(parent.slots[:parent.count+1], i, left.slots[minSlots])
	insertAt(parent.children[:parent.count+2], i+1, right)
	parent.count++

	right.count = copy(right.slots[:], left.slots[minSlots+1:left.count])
	left.count = minSlots
	clear(left.slots[minSlots:])
	if !left.isLeaf() {
		copy(right.children[:], left.children[minSlots+1:])
		clear(left.children[minSlots+1:])
	}
}

// remove deletes key and returns its record, or nil.
func (t *tree) remove(key []byte) *record {
	removed := t.removeBelow(t.mutable(&t.root), key)
	if removed != nil {
		t.count--
	}
	if t.root.count == 0 && !t.root.isLeaf() {
		t.root = t.root.children[0]
	}
	return removed
}

// removeBelow may leave n with one slot too few.
func (t *tree) removeBelow(n *node, key []byte) (removed *record) {
	i, found := n.search(key)
	if n.isLeaf() {
		if found {
			removed = removeAt(n.slots[:n.count], i).record
			n.count--
		}
		return removed
	}

	child := t.mutable(&n.children[i])
	if found {
		// The slot separates two children, so its predecessor has to take its place.
		removed = n.slots[i].record
		n.slots[i] = child.lastSlot()
		t.removeBelow(child, n.slots[i].record.inline)
	} else {
		removed = t.removeBelow(child, key)
	}
	if child.count < minSlots {
		t.rebalance(n, max(i-1, 0))
	}
	return removed
}

// lastSlot returns the slot with the greatest key in the subtree of n, which must not be empty.
func (n *node) lastSlot() slot {
	for !n.isLeaf() {
		n = n.children[n.count]
	}
	return n.slots[n.count-1]
}

// rebalance gives the children i and i+1 of parent at least minSlots each, or merges them if they
// have too few for that.
func (t *tree) rebalance(parent *node, i int) {
	left := t.mutable(&parent.children[i])
	right := t.mutable(&parent.children[i+1])
	if left.count+right.count < 2*minSlots {
		left.slots[left.count] = removeAt(parent.slots[:parent.count], i)
		removeAt(parent.children[:parent.count+1], i+1)
		parent.count--
		copy(left.slots[left.count+1:], right.slots[:right.count])
		if !left.isLeaf() {
			copy(left.children[left.count+1:], right.children[:right.count+1])
		}
		left.count += 1 + right.count
		return
	}

	for left.count < minSlots {
		left.slots[left.count] = parent.slots[i]
		parent.slots[i] = removeAt(right.slots[:right.count], 0)
		if !left.isLeaf() {
			left.children[left.count+1] = removeAt(right.children[:right.count+1], 0)
		}
		left.count++
		right.count--
	}
	for right.count < minSlots {
		insertAt(right.slots[:right.count+1], 0, parent.slots[i])
		parent.slots[i] = removeAt(left.slots[:left.count], left.count-1)
		if !left.isLeaf() {
			insertAt(right.children[:right.count+2], 0, removeAt(left.children[:left.count+1], left.count))
		}
		left.count--
		right.count++
	}
}

// load appends a record whose key is greater than all others, without a search and filling every
// node completely. The tree must be new. Only load and size may be called until finishLoad.
func (t *tree) load(r *record) {
	// The record belongs in the lowest node on the right edge that has room.
	var target *node
	levelsBelow := 0
	for n := t.root; ; n = n.children[n.count] {
		levelsBelow++
		if n.count < maxSlots {
			target = n
			levelsBelow = 0
		}
		if n.isLeaf() {
			break
		}
	}
	if target == nil {
		t.addRoot()
		target = t.root
	}
	target.slots[target.count] = newSlot(r)
	target.count++
	t.count++

	// Empty nodes to the right of the record receive the next ones.
	for n := target; levelsBelow > 0; levelsBelow-- {
		n.children[n.count] = t.newNode(levelsBelow == 1)
		n = n.children[n.count]
	}
}

// finishLoad fills up the nodes on the right edge from their left siblings, which are full.
func (t *tree) finishLoad() {
	for n := t.root; !n.isLeaf(); n = n.children[n.count] {
		t.rebalance(n, n.count-1)
	}
}

// insertAt shifts s[i:] to the right, which drops the last element, and sets s[i] to v.
func insertAt[T any](s []T, i int, v T) {
	copy(s[i+1:], s[i:])
	s[i] = v
}

// removeAt returns s[i], shifts the elements after it to the left and zeroes the last one.
func removeAt[T any](s []T, i int) T {
	v := s[i]
	copy(s[i:], s[i+1:])
	clear(s[len(s)-1:])
	return v
}
