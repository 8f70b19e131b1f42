package kv

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Views and the results of reads, failed swaps and batches remain valid when the key is
// overwritten, whether in place or not.
func TestResultsSurviveOverwrites(t *testing.T) {
	for _, size := range []int{0, 1, 256, maxOverwriteSize, maxOverwriteSize + 1, minSharedValueSize} {
		first := strings.Repeat("1", size)
		second := strings.Repeat("2", size)
		key := []byte("k")
		readValues := func(s *Store) [][]byte {
			item, _, _ := s.Get(key)
			r := apply(t, s,
				Command{Kind: KindCompareAndSwap, Key: key, Expect: []byte("other")},
				Command{Kind: KindBatch, Steps: []Command{{Kind: KindGet, Key: key}}})
			return [][]byte{item.Value, r[0].Value, r[1].Steps[0].Value}
		}
		s := NewStore()
		apply(t, s, put("k", first))
		got := readValues(s)
		apply(t, s, put("k", second))
		for i, v := range got {
			assert.Equal(t, first, string(v), "size %d, value %d was changed by a later put", size, i)
		}
		for i, v := range readValues(s) {
			assert.Equal(t, second, string(v), "size %d, value %d is not the latest one", size, i)
		}
		v := s.View()
		apply(t, s, put("k", first), put("k", first))
		item := scanItems(v, nil, nil)[0]
		require.Equal(t, second, string(item.Value), "size %d: the view changed", size)
		require.EqualValues(t, 2, item.Version, "size %d: the view changed", size)
	}
}

// A put that does not change the size of the value does not allocate.
func TestOverwriteDoesNotAllocate(t *testing.T) {
	s := NewStore()
	data := encodeEntry(0, put("k", strings.Repeat("v", 256)))
	results := make([]Result, 0, 1)
	index := uint64(0)
	n := testing.AllocsPerRun(100, func() {
		index++
		if _, err := s.Apply(index, 1, data, results); err != nil {
			t.Fatal(err)
		}
	})
	assert.Zero(t, n, "allocations per put")
}

// Two keys with the same hash remain accessible after a third one joins them.
func TestEmptyKeyWithHashCollisions(t *testing.T) {
	h := newHasher()
	h.mask = 0
	s := newStore(h)
	apply(t, s, put("a", "1"), put("b", "2"), put("", "3"))
	for _, key := range []string{"a", "b", ""} {
		_, _, found := s.Get([]byte(key))
		assert.True(t, found, "key %q is missing", key)
	}
}

// A store never overwrites a record in place that it shares with a view from another store.
func TestRestoredViewsAreNotOverwritten(t *testing.T) {
	a := NewStore()
	b := NewStore()
	apply(t, a, put("a", "1"))
	v := a.View()
	want := v.Hash()
	b.Restore(v)
	apply(t, b, put("a", "2"))
	apply(t, a, put("a", "3"))
	w := b.View()
	wantW := w.Hash()
	a.Restore(w)
	apply(t, a, put("a", "4"), put("a", "5"))
	apply(t, b, put("a", "6"), put("a", "7"))
	require.True(t, v.Hash() == want, "a view changed")
	require.True(t, w.Hash() == wantW)
}

// That also holds for the records of a full group, and for a view that is ahead of the store.
func TestWritesAfterRestoreDoNotChangeTheView(t *testing.T) {
	view := storeWithValues(t, 2*groupRecords, func(int) int { return 3 }).View()
	want := view.Hash()
	s := NewStore()
	s.Restore(view)
	apply(t, s, Command{Kind: KindPut, Key: benchKey(0), Value: []byte("new")})
	require.Equal(t, want, view.Hash())
}

// Whether a value shares memory with its entry does not depend on the value that it replaces.
func TestLargeValueIsSharedWhenReplacingSmallOne(t *testing.T) {
	s := NewStore()
	apply(t, s, put("k", "small"))
	data := encodeEntry(0, put("k", strings.Repeat("x", minSharedValueSize)))
	_, err := s.Apply(2, 1, data, nil)
	require.NoError(t, err)
	item, _, _ := s.Get([]byte("k"))
	data[bytes.IndexByte(data, 'x')] = 'y'
	assert.EqualValues(t, 'y', item.Value[0], "the value was copied")
	// A large value is copied if it is less than half of its entry.
	data = encodeEntry(0,
		put("k", strings.Repeat("x", minSharedValueSize)),
		put("l", strings.Repeat("z", minSharedValueSize+1000)))
	_, err = s.Apply(3, 1, data, nil)
	require.NoError(t, err)
	item, _, _ = s.Get([]byte("k"))
	data[bytes.IndexByte(data, 'x')] = 'y'
	assert.EqualValues(t, 'x', item.Value[0], "the value was not copied")
}

// The garbage collector can free undo records and applied entries.
func TestStoreDropsReferences(t *testing.T) {
	s := NewStore()
	for _, expect := range []string{"1", "2"} {
		swap := Command{Kind: KindCompareAndSwap, Key: []byte("a"), Expect: []byte(expect), Value: []byte("x")}
		apply(t, s, batch(put("a", "1"), put("b", "1"), swap))
		for _, c := range s.undo[:cap(s.undo)] {
			require.False(t, c.modified(), "the undo log still refers to a record")
		}
	}
	apply(t, s, put("a", "1"), put("b", "1"))
	c := s.decoder.command
	require.Nil(t, c.Key, "the decoder still refers to an entry")
	require.Nil(t, s.decoder.rest)
}

// The index drops deleted keys and the keys of a batch that was rolled back.
func TestIndexMatchesTree(t *testing.T) {
	s := NewStore()
	apply(t, s, put("a", "1"), put("b", "1"), Command{Kind: KindDelete, Key: []byte("a")},
		batch(put("c", "1"), Command{Kind: KindCompareAndSwap, Key: []byte("b"), Expect: []byte("2")}))
	assert.Equal(t, s.tree.size(), s.index.size())
}

// Concurrent readers of a key that is overwritten in place never see a torn value. The
// test takes no view, because that would prevent puts in place.
func TestConcurrentReadsSeeNoTornValues(t *testing.T) {
	s := NewStore()
	apply(t, s, put("k", strings.Repeat("0", maxOverwriteSize)))
	var wg sync.WaitGroup
	done := make(chan struct{})
	for range 2 {
		wg.Go(func() {
			for {
				item, state, _ := s.Get([]byte("k"))
				matching := bytes.Count(item.Value, item.Value[:1])
				if matching != len(item.Value) || item.ModRevision != state.Revision {
					t.Errorf("torn read: %d of %d bytes match, mod revision %d at revision %d",
						matching, len(item.Value), item.ModRevision, state.Revision)
					return
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	for i := range 20000 {
		apply(t, s, put("k", strings.Repeat(string(rune('0'+i%10)), maxOverwriteSize)))
	}
	close(done)
	wg.Wait()
}

// A failed batch rolls back all of its writes, even one that could have overwritten a value in
// place.
func TestFailedBatchRestoresAValueOfTheSameSize(t *testing.T) {
	s := NewStore()
	apply(t, s, put("k", "old"))
	mismatch := Command{Kind: KindCompareAndSwap, Key: []byte("absent"), Expect: []byte("something")}
	result := apply(t, s, Command{Kind: KindBatch, Steps: []Command{put("k", "new"), mismatch}})[0]
	require.False(t, result.Succeeded)
	item, state, _ := s.Get([]byte("k"))
	assert.Equal(t, "old", string(item.Value))
	assert.EqualValues(t, 1, item.Version)
	assert.Equal(t, state.Revision, item.ModRevision)
}
