package kv

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func (x *hashIndex) size() (size int) {
	for _, t := range x.tables {
		size += t.count
	}
	return size
}

// An index that was built from a tree behaves like a map.
func TestIndexMatchesMap(t *testing.T) {
	const keys = 1500
	for name, mask := range map[string]uint64{
		"all tables":   math.MaxUint64,
		"one table":    math.MaxUint64 &^ (indexTables - 1),
		"eight hashes": 7 << 61,
	} {
		t.Run(name, func(t *testing.T) {
			h := newHasher()
			h.mask = mask
			tr, want := loadTree(keys / 10)
			index, _ := buildIndex(h, tr)
			rng := rand.New(rand.NewPCG(1, 2))
			for _, setPercent := range []int{50, 90, 50, 50, 10, 100, 0} {
				for _, key := range rng.Perm(keys) {
					if got := index.get(benchKey(key)); got != want[key] {
						t.Fatalf("key %d has record %p, want %p", key, got, want[key])
					}
					if rng.IntN(100) < setPercent {
						want[key] = &record{inline: benchKey(key)}
						index.set(want[key])
					} else {
						delete(want, key)
						index.remove(benchKey(key))
					}
				}
				require.Equal(t, len(want), index.size())
			}
		})
	}
}

// Removing an entry keeps those reachable that have wrapped around the end of the table.
func TestHashTableWrapsAround(t *testing.T) {
	hashes := []uint64{math.MaxUint64, 0, math.MaxUint64 - 1, 1, math.MaxUint64 - 2}
	for removed := range hashes {
		var table hashTable
		table.resize(8)
		for i, hash := range hashes {
			table.add(hashEntry{hash: hash, record: &record{inline: benchKey(i)}})
		}
		table.removeAt(table.find(hashes[removed], benchKey(removed)))
		for i, hash := range hashes {
			found := table.entries[table.find(hash, benchKey(i))].record != nil
			require.Equal(t, i != removed, found, "entry %d after removing entry %d", i, removed)
		}
	}
}

// Removing keys frees their entries, which would otherwise count toward the node's memory limit
// until the next restart.
func TestIndexShrinks(t *testing.T) {
	const keys = 20_000
	const remaining = 100
	tr, records := loadTree(keys)
	index, _ := buildIndex(newHasher(), tr)
	for key := remaining; key < keys; key++ {
		index.remove(benchKey(key))
	}

	entries := 0
	for _, table := range index.tables {
		entries += len(table.entries)
	}
	require.LessOrEqual(t, entries, 8*(remaining+indexTables))
	for key := range remaining {
		require.Same(t, records[key], index.get(benchKey(key)))
	}
}
