package kv

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A few remaining keys do not pin the memory of many deleted ones, and compaction does not affect
// views.
func TestSparseGroupsAreCompacted(t *testing.T) {
	const keys = 20_000
	key := func(i int) string { return fmt.Sprintf("key-%d", i) }
	for _, c := range []struct {
		name  string
		write func(i int) Command
	}{
		{"deleted", func(i int) Command { return Command{Kind: KindDelete, Key: []byte(key(i))} }},
		{"resized", func(i int) Command { return put(key(i), strings.Repeat("x", 3000)) }},
	} {
		s := NewStore()
		for i := range keys {
			apply(t, s, put(key(i), strings.Repeat("v", i%300)))
		}
		view := s.View()
		want := view.Hash()
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(keys) {
			if i%50 != 0 {
				apply(t, s, c.write(i))
			}
		}
		const maxGroups = 2 * keys / 50 / (groupRecords / 2)
		assert.LessOrEqual(t, len(s.usage.live), maxGroups, "%s: groups for %d records", c.name, keys/50)
		for i := 0; i < keys; i += 50 {
			item, _, found := s.Get([]byte(key(i)))
			require.True(t, found, "%v", c.name)
			require.Len(t, item.Value, i%300, "%v", c.name)
			require.EqualValues(t, 1, item.Version, "%v", c.name)
			require.EqualValues(t, uint64(i+2), item.ModRevision, "%v", c.name)
		}
		assert.True(t, view.Hash() == want, "%s: the view changed", c.name)
	}
}

func liveHeapBytes() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// requireExactUsage verifies the store's accounting against its tree, and that no group is sparse.
func requireExactUsage(t *testing.T, s *Store) {
	t.Helper()
	_, want := buildIndex(s.hasher, s.tree)
	require.Len(t, s.usage.live, len(want.live))
	for g, live := range want.live {
		require.Equal(t, live, s.usage.live[g])
		require.True(t, g == s.allocator.group || 2*live > g.size, "%d of %d bytes are live", live, g.size)
	}
}

// Whatever the pattern of writes, the garbage collector can free deleted and overwritten data. The
// live heap is also what decides whether a node is full.
func TestRemovedDataIsFreed(t *testing.T) {
	const keys = 6000
	large := make([]byte, maxGroupedSize-100)
	set := func(s *Store, i int, value []byte) {
		apply(t, s, Command{Kind: KindPut, Key: benchKey(i), Value: value})
	}
	remove := func(s *Store, i int) { apply(t, s, Command{Kind: KindDelete, Key: benchKey(i)}) }
	restored := func(keys int, size func(i int) int) *Store {
		return restoreFromSnapshot(t, storeWithValues(t, keys, size))
	}
	removeAllBut := func(s *Store, keep func(i int) bool) *Store {
		for i := range int(s.State().Keys) {
			if !keep(i) {
				remove(s, i)
			}
		}
		return s
	}
	allLarge := func(int) int { return len(large) }

	for name, build := range map[string]func() *Store{
		"a few keys of a snapshot remain": func() *Store {
			return removeAllBut(restored(keys, allLarge), func(i int) bool { return i%100 == 0 })
		},
		"the values of a snapshot shrink": func() *Store {
			s := restored(keys, allLarge)
			for i := range keys {
				if i%100 != 0 {
					set(s, i, nil)
				}
			}
			return s
		},
		"most keys of a snapshot remain, but only the small ones": func() *Store {
			s := restored(keys, func(i int) int { return i % 3 / 2 * len(large) })
			return removeAllBut(s, func(i int) bool { return i%3 != 2 })
		},
		"the large values of a snapshot are deleted": func() *Store {
			s := restored(200, func(i int) int { return i % 10 / 9 * 2 * minSharedValueSize })
			return removeAllBut(s, func(i int) bool { return i%10 != 9 })
		},
		"most keys are deleted at once": func() *Store {
			s := NewStore()
			for i := range keys {
				set(s, i, large)
				if i%groupRecords != groupRecords-1 {
					remove(s, i)
				}
			}
			return s
		},
		"a view follows every write": func() *Store {
			s := NewStore()
			for i := range keys {
				set(s, i, large)
				s.View()
			}
			return removeAllBut(s, func(i int) bool { return i%100 == 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := liveHeapBytes()
			s := build()
			used := liveHeapBytes() - before
			requireExactUsage(t, s)

			live := 0
			s.tree.scan(func(r *record) bool {
				live += recordSize + len(r.inline) + len(r.value())
				return true
			})
			// The slack covers the tree, the index and the open group. Each case has written over 3 MiB.
			require.Less(t, used, 2*live+1<<20)
		})
	}
}

func TestGroupFitsItsSizeClass(t *testing.T) {
	const allocationHeaderSize = 8
	assert.LessOrEqual(t, int(reflect.TypeFor[record]().Size()), recordSize)
	assert.LessOrEqual(t, int(reflect.TypeFor[group]().Size()), 8<<10-allocationHeaderSize)
}

// A store that restores a view does not touch the group that the view's store is still filling.
func TestRestoreLeavesTheOpenGroup(t *testing.T) {
	a := storeWithValues(t, groupRecords+10, func(int) int { return 10 })
	apply(t, a, Command{Kind: KindDelete, Key: benchKey(groupRecords + 1)})
	view := a.View()
	open := a.allocator.group

	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range groupRecords {
			_, err := a.Apply(a.State().Index+1, 1, encodeEntry(0, put(fmt.Sprint(i), "v")), nil)
			assert.NoError(t, err)
		}
	})
	b := NewStore()
	b.Restore(view)
	wg.Wait()

	require.Zero(t, b.usage.live[open])
	require.Equal(t, view.Hash(), b.View().Hash())
	requireExactUsage(t, b)
}
