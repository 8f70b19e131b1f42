package kv

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// cut returns the chunks of a command.
func cut(id uint64, c Command, size int) (chunks []Chunk) {
	encoded := AppendCommand(nil, &c)
	for data := range slices.Chunk(encoded, size) {
		chunks = append(chunks, Chunk{ID: id, Offset: uint64(len(chunks) * size), Size: uint64(len(encoded)), Data: data})
	}
	return chunks
}

// applyChunks applies each chunk as the next entry of term 1.
func applyChunks(t *testing.T, s *Store, chunks ...Chunk) (results []Result) {
	t.Helper()
	for _, c := range chunks {
		var err error
		results, err = s.Apply(s.State().Index+1, 1, AppendChunkEntry(nil, 0, c), results)
		require.NoError(t, err)
	}
	return results
}

func storedValue(s *Store, key string) string {
	item, _, _ := s.Get([]byte(key))
	return string(item.Value)
}

func TestCommandTakesEffectWithItsLastChunk(t *testing.T) {
	large := strings.Repeat("0123456789", 30_000)
	swap := Command{Kind: KindCompareAndSwap, Key: []byte("k"), Expect: []byte("between"), Value: []byte(large)}
	for _, command := range []Command{put("k", large), swap, batch(put("other", "1"), swap)} {
		s := NewStore()
		chunks := cut(2, command, 70_000)
		other := cut(1, put("interleaved", large), 200_000)
		last := len(chunks) - 1
		for _, c := range slices.Insert(slices.Clone(chunks[:last]), 1, other[0]) {
			assert.Empty(t, applyChunks(t, s, c))
			assert.Zero(t, s.State().Keys)
			hash := s.View().Hash()
			s = restoreFromSnapshot(t, s)
			require.Equal(t, hash, s.View().Hash())
		}
		apply(t, s, put("k", "between"))

		results := applyChunks(t, s, chunks[last], other[1])
		require.Len(t, results, 2)
		assert.True(t, results[0].Succeeded)
		assert.True(t, storedValue(s, "k") == large && storedValue(s, "interleaved") == large)
		assert.Zero(t, s.View().UnfinishedCommands())
	}
}

func TestChunkedRetryIsAppliedOnce(t *testing.T) {
	s := NewStore()
	command := inSession(put("k", "a value"), openSession(t, s, 0, 1e9), 1, 1)
	first := cut(1, command, 8)
	results := applyChunks(t, s, slices.Concat(first[:1], cut(2, command, 8), first[1:])...)
	require.Len(t, results, 2)
	assert.Equal(t, results[0].Revision, results[1].Revision)
	assert.EqualValues(t, 1, results[1].Version)
}

func TestEntriesThatDropUnfinishedCommands(t *testing.T) {
	chunks := cut(1, put("k", "a value"), 8)
	for name, drop := range map[string]func(s *Store){
		"abort":                       func(s *Store) { applyChunks(t, s, Chunk{ID: 1}) },
		"empty entry of a new term":   func(s *Store) { _, _ = s.Apply(2, 2, nil, nil) },
		"normal entry of a new term":  func(s *Store) { _, _ = s.Apply(2, 2, encodeEntry(0), nil) },
		"configuration of a new term": func(s *Store) { s.SetMembership(2, 2, &kvv1.Membership{}) },
	} {
		s := NewStore()
		empty := s.View().Hash()
		applyChunks(t, s, chunks[0])
		assert.NotEqual(t, empty, s.View().Hash())
		drop(s)
		assert.Equal(t, empty, s.View().Hash(), name)

		_, err := s.Apply(3, s.State().Term, AppendChunkEntry(nil, 0, chunks[1]), nil)
		assert.ErrorContains(t, err, "continues command 1 at byte 8 of 16, but the store has 0 bytes", name)
	}
}

func TestStoresDoNotShareTheRestOfACommand(t *testing.T) {
	prefix := strings.Repeat("x", minSharedValueSize)
	a := NewStore()
	b := NewStore()
	chunks := cut(1, put("k", prefix+"a"), minSharedValueSize)
	applyChunks(t, a, chunks[0])
	view := a.View()
	hash := view.Hash()
	b.Restore(view)

	applyChunks(t, a, chunks[1])
	applyChunks(t, b, cut(1, put("k", prefix+"b"), minSharedValueSize)[1])
	assert.Equal(t, "a", storedValue(a, "k")[len(prefix):])
	assert.Equal(t, hash, view.Hash())
}

func TestOnlyChunksHaveNewFormatVersions(t *testing.T) {
	chunks := cut(7, put("k", "a value"), 8)
	var entry kvv1.Entry
	require.NoError(t, proto.Unmarshal(encodeEntry(0, put("k", "v")), &entry))
	assert.EqualValues(t, 3, entry.GetHeader().GetFormat())
	require.NoError(t, proto.Unmarshal(AppendChunkEntry(nil, 0, chunks[1]), &entry))
	assert.EqualValues(t, 4, entry.GetHeader().GetFormat())
	assert.True(t, proto.Equal(&kvv1.Chunk{Id: 7, Offset: 8, Size: 16, Data: chunks[1].Data}, entry.GetChunk()))

	s := NewStore()
	for i, want := range []uint32{2, 1} {
		applyChunks(t, s, chunks[i])
		var record kvv1.SnapshotRecord
		require.NoError(t, protodelim.UnmarshalFrom(bytes.NewReader(encodeSnapshot(t, s.View())), &record))
		assert.Equal(t, want, record.GetHeader().GetFormat())
	}
}

func TestMalformedChunks(t *testing.T) {
	data := []byte("ab")
	valid := AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: 9, Data: data})
	for name, entry := range map[string][]byte{
		"too large":      AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: MaxChunkedSize + 1, Data: data}),
		"beyond the end": AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: 1, Data: data}),
		"no data":        AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: 1}),
		"no command":     AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: 2, Data: data}),
		"no chunk":       valid[:HeaderSize],
		"truncated":      valid[:len(valid)-1],
		"two chunks":     slices.Concat(valid, valid[HeaderSize:]),
		"old version":    append(AppendHeader(nil, 0), valid[HeaderSize:]...),
	} {
		_, err := NewStore().Apply(1, 1, entry, nil)
		assert.ErrorContains(t, err, "malformed", name)
	}
}

func TestInspectEntry(t *testing.T) {
	command := &Command{Key: []byte("key")}
	two := AppendCommand(AppendCommand(AppendHeader(nil, 0), command), command)
	for name, tt := range map[string]struct {
		data []byte
		want int
	}{
		"empty":       {},
		"packed":      {data: two, want: 2},
		"truncated":   {data: two[:len(two)-1], want: 1},
		"first chunk": {data: AppendChunkEntry(nil, 0, Chunk{ID: 1, Size: 2, Data: []byte{0}})},
		"last chunk":  {data: AppendChunkEntry(nil, 0, Chunk{ID: 1, Offset: 1, Size: 2, Data: []byte{0}}), want: 1},
		"abort":       {data: AppendChunkEntry(nil, 0, Chunk{ID: 1})},
	} {
		var got int
		assert.Zero(t, testing.AllocsPerRun(100, func() { got, _ = InspectEntry(tt.data) }), name)
		assert.Equal(t, tt.want, got, name)
	}
}
