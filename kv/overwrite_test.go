package kv

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Results of reads, failed swaps and batches stay valid when the key is overwritten, in
// place or not. So do views.
func TestAnswersStay(t *testing.T) {
	for _, size := range []int{0, 1, 256, maxOverwriteSize, maxOverwriteSize + 1, minSharedValueSize} {
		first, second := strings.Repeat("1", size), strings.Repeat("2", size)
		key := []byte("k")
		answers := func(s *Store) [][]byte {
			it, _, _ := s.Get(key)
			r := apply(t, s,
				Command{Kind: KindCompareAndSwap, Key: key, Expect: []byte("other")},
				Command{Kind: KindBatch, Steps: []Command{{Kind: KindGet, Key: key}}})
			return [][]byte{it.Value, r[0].Value, r[1].Steps[0].Value}
		}
		s := NewStore()
		apply(t, s, put("k", first))
		got := answers(s)
		apply(t, s, put("k", second))
		for i, v := range got {
			assert.Equal(t, first, string(v), "size %d, answer %d: changed by a later put", size, i)
		}
		for i, v := range answers(s) {
			assert.Equal(t, second, string(v), "size %d, answer %d: not what was put last", size, i)
		}
		v := s.View()
		apply(t, s, put("k", first), put("k", first))
		it := collect(v, nil, nil)[0]
		require.Equal(t, second, string(it.Value), "size %d: the view changed", size)
		require.EqualValues(t, 2, it.Version, "size %d: the view changed", size)
	}
}

// A put that keeps the size of the value allocates nothing.
func TestOverwritingAllocatesNothing(t *testing.T) {
	s := NewStore()
	data := encode(0, put("k", strings.Repeat("v", 256)))
	results := make([]Result, 0, 1)
	index := uint64(0)
	n := testing.AllocsPerRun(100, func() {
		index++
		if _, err := s.Apply(index, 1, data, results); err != nil {
			t.Fatal(err)
		}
	})
	assert.True(t, n <= 0, "%v allocations", n)
}

// Two keys with the same hash remain accessible after a third one joins them.
func TestEmptyKeyInACrowd(t *testing.T) {
	h := newHasher()
	h.mask = 0
	s := newStore(h)
	apply(t, s, put("a", "1"), put("b", "2"), put("", "3"))
	for _, key := range []string{"a", "b", ""} {
		_, _, found := s.Get([]byte(key))
		assert.True(t, found, "%q is lost", key)
	}
}

// Only the store that took a view may compare its revision with those of records.
func TestViewsInOtherStoresStay(t *testing.T) {
	a, b := NewStore(), NewStore()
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

// Sharing with an entry does not depend on the old value.
func TestSharedWhenWrittenOver(t *testing.T) {
	s := NewStore()
	apply(t, s, put("k", "small"))
	data := encode(0, put("k", strings.Repeat("x", minSharedValueSize)))
	_, err := s.Apply(2, 1, data, nil)
	require.NoError(t, err)
	it, _, _ := s.Get([]byte("k"))
	data[bytes.IndexByte(data, 'x')] = 'y'
	assert.EqualValues(t, 'y', it.Value[0], "not shared")
	// A large value in an entry of several commands is copied.
	data = encode(0, put("k", strings.Repeat("x", minSharedValueSize)), put("l", strings.Repeat("z", minSharedValueSize+1000)))
	_, err = s.Apply(3, 1, data, nil)
	require.NoError(t, err)
	it, _, _ = s.Get([]byte("k"))
	data[bytes.IndexByte(data, 'x')] = 'y'
	assert.EqualValues(t, 'x', it.Value[0], "shared")
}

// The garbage collector can free undo records and applied entries.
func TestStoreLetsGo(t *testing.T) {
	s := NewStore()
	for _, last := range []string{"1", "2"} {
		apply(t, s, Command{Kind: KindBatch, Steps: []Command{
			put("a", "1"), put("b", "1"), {Kind: KindCompareAndSwap, Key: []byte("a"), Expect: []byte(last), Value: []byte("x")},
		}})
		for _, c := range s.undo[:cap(s.undo)] {
			require.False(t, c.modified(), "undo holds on to a record")
		}
	}
	apply(t, s, put("a", "1"), put("b", "1"))
	c := s.decoder.command
	require.Nil(t, c.Key, "decoder holds on to an entry")
	require.Nil(t, s.decoder.rest)
}

// The index forgets deleted keys and keys of an undone batch.
func TestIndexHoldsTheTreeOnly(t *testing.T) {
	s := NewStore()
	apply(t, s, put("a", "1"), put("b", "1"), Command{Kind: KindDelete, Key: []byte("a")},
		Command{Kind: KindBatch, Steps: []Command{put("c", "1"), {Kind: KindCompareAndSwap, Key: []byte("b"), Expect: []byte("2")}}})
	assert.Len(t, s.index.records, s.tree.size())
}

// Concurrent readers of a key that is overwritten in place never see a torn value. The
// test takes no view, because that would prevent puts in place.
func TestReadersOfWhatIsOverwritten(t *testing.T) {
	s := NewStore()
	apply(t, s, put("k", strings.Repeat("0", maxOverwriteSize)))
	var wg sync.WaitGroup
	done := make(chan struct{})
	for range 2 {
		wg.Go(func() {
			for {
				it, state, _ := s.Get([]byte("k"))
				if c := bytes.Count(it.Value, it.Value[:1]); c != len(it.Value) || it.ModRevision != state.Revision {
					t.Errorf("torn: %d of %d, mod %d at %d", c, len(it.Value), it.ModRevision, state.Revision)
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

// A batch that fails keeps none of its writes, even one that could have overwritten a value in place.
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
