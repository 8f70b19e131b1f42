package kv

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Slots sort like their keys, whatever the cached prefixes are.
func TestSlotOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// A small alphabet makes keys share prefixes and end in zeros.
		key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 0, 1, 255}), 0, 20)
		a := key.Draw(t, "a")
		b := key.Draw(t, "b")
		if rapid.Bool().Draw(t, "related") {
			b = append(bytes.Clone(a), b...)
		}
		tr := newTree()
		tr.set(&record{inline: a})
		position, found := tr.root.search(b)
		require.Equal(t, bytes.Compare(a, b) < 0, position == 1, "%x < %x", a, b)
		require.Equal(t, bytes.Equal(a, b), found, "%x == %x", a, b)
	})
}

// checkNode verifies the invariants of a subtree and returns its height and its number of nodes.
func checkNode(t *testing.T, n *node, isRoot bool) (height, nodes int) {
	if n.count > maxSlots || (!isRoot && n.count < minSlots) || (!n.isLeaf() && n.count == 0) {
		t.Fatalf("a node has %d slots", n.count)
	}
	for i, s := range n.slots {
		var want slot
		if i < n.count {
			want = newSlot(s.record)
		}
		if s != want {
			t.Fatalf("slot %d of a node with %d slots is %v, want %v", i, n.count, s, want)
		}
	}
	if n.isLeaf() {
		return 1, 1
	}
	for i, child := range n.children {
		if (child != nil) != (i <= n.count) {
			t.Fatalf("child %d of a node with %d slots is %p", i, n.count, child)
		}
		if child == nil {
			continue
		}
		childHeight, childNodes := checkNode(t, child, false)
		if i > 0 && childHeight != height {
			t.Fatalf("siblings have heights %d and %d", height, childHeight)
		}
		height = childHeight
		nodes += childNodes
	}
	return height + 1, nodes + 1
}

// checkTree verifies that a tree is valid and holds the records of want, whose keys are arguments
// of benchKey.
func checkTree(t *testing.T, tr *tree, want map[int]*record) {
	t.Helper()
	checkNode(t, tr.root, true)
	require.Equal(t, len(want), tr.size())
	keys := slices.Sorted(maps.Keys(want))
	var sorted []*record
	for _, key := range keys {
		sorted = append(sorted, want[key])
	}

	var got []*record
	tr.scan(func(r *record) bool {
		got = append(got, r)
		return true
	})
	require.True(t, slices.Equal(sorted, got), "scan")

	const limit = maxSlots + 10
	for start := 0; len(keys) > 0 && start < keys[len(keys)-1]+100; start += 97 {
		got = got[:0]
		tr.ascend(benchKey(start), func(r *record) bool {
			got = append(got, r)
			return len(got) < limit
		})
		first, _ := slices.BinarySearch(keys, start)
		require.True(t, slices.Equal(sorted[first:min(first+limit, len(sorted))], got), "ascend from %d", start)
		require.Same(t, want[start], tr.get(benchKey(start)))
	}
}

func loadTree(size int) (*tree, map[int]*record) {
	tr := newTree()
	records := map[int]*record{}
	for i := range size {
		records[i] = &record{inline: benchKey(i)}
		tr.load(records[i])
	}
	tr.finishLoad()
	return tr, records
}

// Loading yields a valid tree of full nodes, also around the sizes at which it gains a level or a
// node.
func TestTreeLoad(t *testing.T) {
	const fanout = maxSlots + 1
	for _, boundary := range []int{2, fanout, 2 * fanout, fanout * fanout, fanout*fanout + fanout, 2 * fanout * fanout} {
		for size := boundary - 2; size <= boundary+2; size++ {
			tr, records := loadTree(size)
			checkTree(t, tr, records)
			height, nodes := checkNode(t, tr.root, true)
			require.LessOrEqual(t, nodes, size/maxSlots+height, "nodes for %d records", size)
		}
	}
}

// A tree and its clones behave like independent maps while they grow to three levels and shrink to
// nothing.
func TestTreeMatchesMap(t *testing.T) {
	const keys = 12_000
	type version struct {
		tree    *tree
		records map[int]*record
	}
	for _, loaded := range []int{0, keys} {
		rng := rand.New(rand.NewPCG(1, uint64(loaded)))
		tr, records := loadTree(loaded)
		var versions []version
		for _, setPercent := range []int{90, 50, 0, 100, 10, 0} {
			order := rng.Perm(keys)
			if setPercent == 100 {
				slices.Sort(order)
			}
			for step, key := range order {
				want := records[key]
				var got *record
				if rng.IntN(100) < setPercent {
					records[key] = &record{inline: benchKey(key)}
					got = tr.set(records[key])
				} else {
					delete(records, key)
					got = tr.remove(benchKey(key))
				}
				if got != want {
					t.Fatalf("key %d had record %p, want %p", key, got, want)
				}
				if step%5000 == 4999 {
					other := tr.clone()
					if rng.IntN(2) == 0 {
						tr, other = other, tr
					}
					versions = append(versions, version{tree: other, records: maps.Clone(records)})
				}
			}
			checkTree(t, tr, records)
		}
		for _, v := range versions {
			checkTree(t, v.tree, v.records)
		}
	}
}
