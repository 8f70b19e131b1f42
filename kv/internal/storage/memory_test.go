package storage

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

func entry(index, term uint64, data []byte) *raftpb.Entry {
	return &raftpb.Entry{Index: new(index), Term: new(term), Type: raftpb.EntryNormal.Enum(), Data: data}
}

func entries(first, n, term uint64) []*raftpb.Entry {
	es := make([]*raftpb.Entry, n)
	for i := range es {
		es[i] = entry(first+uint64(i), term, make([]byte, 10))
	}
	return es
}

// A twin is a naive log: a map from which every answer is computed.
type twin struct {
	entries    map[uint64]*raftpb.Entry
	base, last uint64
	term       uint64
	restored   *raftpb.ConfState
	hard       *raftpb.HardState
	handed     [][]*raftpb.Entry // slices that Entries returned
	handedThen [][]*raftpb.Entry // copies made when they were returned
}

func (w *twin) termOf(i uint64) (uint64, error) {
	switch {
	case i < w.base:
		return 0, raft.ErrCompacted
	case i == w.base:
		return w.term, nil
	case i > w.last:
		return 0, raft.ErrUnavailable
	}
	return w.entries[i].GetTerm(), nil
}

func (w *twin) slice(lo, hi, maxSize uint64) []*raftpb.Entry {
	var es []*raftpb.Entry
	size := 0
	for i := lo; i < hi; i++ {
		size += proto.Size(w.entries[i])
		if len(es) > 0 && uint64(size) > maxSize {
			break
		}
		es = append(es, w.entries[i])
	}
	return es
}

func TestMemoryIsTwin(t *testing.T) {
	anyData := rapid.SliceOfN(rapid.Byte(), 0, 300)
	rapid.Check(t, func(t *rapid.T) {
		m := NewMemory()
		w := &twin{entries: map[uint64]*raftpb.Entry{}, restored: &raftpb.ConfState{}}
		term := uint64(1)
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				term += rapid.Uint64Range(0, 1).Draw(t, "terms")
				// Mostly append at the end. Sometimes replace a suffix, or include
				// compacted entries.
				first := w.last + 1 - min(w.last, rapid.SampledFrom([]uint64{0, 0, 0, 1, 5, 50}).Draw(t, "back"))
				var es []*raftpb.Entry
				for i := range rapid.Uint64Range(0, 20).Draw(t, "n") {
					es = append(es, entry(first+i, term, anyData.Draw(t, "data")))
				}
				var hs *raftpb.HardState
				if rapid.Bool().Draw(t, "hard state") {
					hs = &raftpb.HardState{Term: new(term), Commit: new(w.last)}
					w.hard = hs
				}
				require.NoError(t, m.Append(es, hs))
				for _, e := range es {
					if i := e.GetIndex(); i > w.base {
						w.entries[i], w.last = e, i
					}
				}
			},
			"gap": func(t *rapid.T) {
				es := entries(w.last+2, 2, term)
				require.Error(t, m.Append(es, &raftpb.HardState{Term: new(uint64(math.MaxUint64))}), "a gap was accepted")
			},
			"compact": func(t *rapid.T) {
				index := rapid.Uint64Range(w.base-min(w.base, 2), w.last+2).Draw(t, "index")
				want := error(nil)
				switch {
				case index <= w.base:
					want = raft.ErrCompacted
				case index > w.last:
					want = raft.ErrUnavailable
				}
				require.ErrorIs(t, m.Compact(index), want, "%v %v", w.base+1, w.last)
				if want == nil {
					w.base, w.term = index, w.entries[index].GetTerm()
				}
			},
			"restore": func(t *rapid.T) {
				term++
				w.base += rapid.Uint64Range(1, 100).Draw(t, "ahead")
				w.last, w.term = w.base, term
				w.restored = &raftpb.ConfState{Voters: []uint64{w.base}}
				m.Restore(&raftpb.SnapshotMetadata{Index: new(w.base), Term: new(term), ConfState: w.restored})
			},
			"entries": func(t *rapid.T) {
				if w.last == w.base {
					t.Skip("an empty log")
				}
				lo := rapid.Uint64Range(w.base+1, w.last).Draw(t, "lo")
				hi := rapid.Uint64Range(lo, w.last+1).Draw(t, "hi")
				maxSize := rapid.SampledFrom([]uint64{0, 100, 1000, math.MaxUint64}).Draw(t, "max size")
				if rapid.Bool().Draw(t, "exact") {
					maxSize = 0
					for i := lo; i < hi; i++ {
						maxSize += uint64(proto.Size(w.entries[i]))
					}
				}
				got, err := m.Entries(lo, hi, maxSize)
				require.NoError(t, err)
				if want := w.slice(lo, hi, maxSize); !slices.Equal(got, want) {
					t.Fatalf("Entries(%d, %d, %d): %d entries, want %d", lo, hi, maxSize, len(got), len(want))
				}
				w.handed, w.handedThen = append(w.handed, got), append(w.handedThen, slices.Clone(got))
				_ = append(got, entry(999, 999, nil)) // callers may append
			},
			"": func(t *rapid.T) {
				first, _ := m.FirstIndex()
				last, _ := m.LastIndex()
				require.Equal(t, w.base+1, first)
				require.Equal(t, w.last, last)
				var bytes uint64
				for i := w.base + 1; i <= w.last; i++ {
					bytes += uint64(len(w.entries[i].GetData()))
				}
				require.Equal(t, bytes, m.Bytes())
				for i := w.base - min(w.base, 2); i <= w.last+2; i++ {
					got, err := m.Term(i)
					want, wantErr := w.termOf(i)
					require.Equal(t, want, got, "Term(%d) = %d", i, got)
					require.ErrorIs(t, err, wantErr, "Term(%d) = %d", i, got)
				}
				if w.last > w.base {
					all, err := m.Entries(w.base+1, w.last+1, math.MaxUint64)
					require.NoError(t, err, "%v", len(all))
					require.Equal(t, w.slice(w.base+1, w.last+1, math.MaxUint64), all)
				}
				hs, cs, err := m.InitialState()
				require.NoError(t, err)
				require.EqualValues(t, w.hard, hs)
				require.NotNil(t, cs)
				require.True(t, proto.Equal(cs, w.restored))
				for i := range w.handed {
					require.True(t, slices.Equal(w.handed[i], w.handedThen[i]), "a slice that was handed out changed")
				}
				checkRetained(t, m)
			},
		})
	})
}

// checkRetained checks the memory that Compact may retain: at most a quarter of the live
// entries, and at most as much data.
func checkRetained(t *rapid.T, m *Memory) {
	if 4*m.compactedEntries > uint64(len(m.entries)) || 4*m.compactedBytes > m.bytes {
		t.Fatalf("%d entries and %d bytes kept for %d and %d", m.compactedEntries, m.compactedBytes, len(m.entries), m.bytes)
	}
}

// Compacting one entry at a time rarely moves the log, with or without data in the
// entries.
func TestCompactIsAmortised(t *testing.T) {
	for _, data := range [][]byte{nil, make([]byte, 100)} {
		m := NewMemory()
		var es []*raftpb.Entry
		for i := range uint64(10_000) {
			es = append(es, entry(i+1, 1, data))
		}
		require.NoError(t, m.Append(es, nil))
		moved := 0
		for i := range uint64(5000) {
			before := &m.entries[1]
			require.NoError(t, m.Compact(i+1))
			if before != &m.entries[0] {
				moved++
			}
		}
		assert.LessOrEqual(t, moved, 5, "entries of %d bytes: the log moved %d times", len(data), moved)
	}
}

func TestEncodedSizeIsProtoSize(t *testing.T) {
	for _, e := range []*raftpb.Entry{
		{},
		entry(0, 0, nil), entry(1, 1, []byte{}), entry(300, 1<<40, make([]byte, 127)), entry(math.MaxUint64, 7, make([]byte, 1<<20)),
		{Type: raftpb.EntryConfChangeV2.Enum(), Data: make([]byte, 128)},
	} {
		got, want := encodedSize(e), uint64(proto.Size(e))
		assert.Equal(t, want, got, "%d bytes, proto.Size says %d", got, want)
	}
}

func TestEntriesOutOfRange(t *testing.T) {
	m := NewMemory()
	require.NoError(t, m.Append(entries(1, 5, 1), nil))
	require.NoError(t, m.Compact(2))
	_, err := m.Entries(2, 4, math.MaxUint64)
	require.ErrorIs(t, err, raft.ErrCompacted)
	_, err = m.Entries(3, 7, math.MaxUint64)
	require.ErrorIs(t, err, raft.ErrUnavailable)
	_, err = m.Snapshot()
	require.ErrorIs(t, err, raft.ErrSnapshotTemporarilyUnavailable)
	require.Error(t, m.Append([]*raftpb.Entry{entry(6, 1, nil), entry(8, 1, nil)}, nil))
}
