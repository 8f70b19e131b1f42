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

// A modelLog is a naive reference implementation that computes every result from a map.
type modelLog struct {
	entries        map[uint64]*raftpb.Entry
	base, last     uint64
	term           uint64
	confState      *raftpb.ConfState
	hardState      *raftpb.HardState
	returned       [][]*raftpb.Entry // slices that Entries returned
	returnedCopies [][]*raftpb.Entry // copies made when they were returned
}

func (l *modelLog) termOf(i uint64) (uint64, error) {
	switch {
	case i < l.base:
		return 0, raft.ErrCompacted
	case i == l.base:
		return l.term, nil
	case i > l.last:
		return 0, raft.ErrUnavailable
	}
	return l.entries[i].GetTerm(), nil
}

func (l *modelLog) slice(lo, hi, maxSize uint64) []*raftpb.Entry {
	var es []*raftpb.Entry
	size := 0
	for i := lo; i < hi; i++ {
		size += proto.Size(l.entries[i])
		if len(es) > 0 && uint64(size) > maxSize {
			break
		}
		es = append(es, l.entries[i])
	}
	return es
}

func TestMemoryMatchesModel(t *testing.T) {
	dataGen := rapid.SliceOfN(rapid.Byte(), 0, 300)
	rapid.Check(t, func(t *rapid.T) {
		m := NewMemory()
		model := &modelLog{entries: map[uint64]*raftpb.Entry{}, confState: &raftpb.ConfState{}}
		term := uint64(1)
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				term += rapid.Uint64Range(0, 1).Draw(t, "terms")
				// Mostly append at the end. Sometimes replace a suffix, or include
				// compacted entries.
				first := model.last + 1 - min(model.last, rapid.SampledFrom([]uint64{0, 0, 0, 1, 5, 50}).Draw(t, "back"))
				var es []*raftpb.Entry
				for i := range rapid.Uint64Range(0, 20).Draw(t, "n") {
					es = append(es, entry(first+i, term, dataGen.Draw(t, "data")))
				}
				var hs *raftpb.HardState
				if rapid.Bool().Draw(t, "hard state") {
					hs = &raftpb.HardState{Term: new(term), Commit: new(model.last)}
					model.hardState = hs
				}
				require.NoError(t, m.Append(es, hs))
				for _, e := range es {
					if i := e.GetIndex(); i > model.base {
						model.entries[i] = e
						model.last = i
					}
				}
			},
			"gap": func(t *rapid.T) {
				es := entries(model.last+2, 2, term)
				require.Error(t, m.Append(es, &raftpb.HardState{Term: new(uint64(math.MaxUint64))}), "a gap was accepted")
			},
			"compact": func(t *rapid.T) {
				index := rapid.Uint64Range(model.base-min(model.base, 2), model.last+2).Draw(t, "index")
				want := error(nil)
				switch {
				case index <= model.base:
					want = raft.ErrCompacted
				case index > model.last:
					want = raft.ErrUnavailable
				}
				require.ErrorIs(t, m.Compact(index), want, "%v %v", model.base+1, model.last)
				if want == nil {
					model.base = index
					model.term = model.entries[index].GetTerm()
				}
			},
			"restore": func(t *rapid.T) {
				term++
				model.base += rapid.Uint64Range(1, 100).Draw(t, "ahead")
				model.last = model.base
				model.term = term
				model.confState = &raftpb.ConfState{Voters: []uint64{model.base}}
				m.Restore(&raftpb.SnapshotMetadata{Index: new(model.base), Term: new(term), ConfState: model.confState})
			},
			"entries": func(t *rapid.T) {
				if model.last == model.base {
					t.Skip("the log is empty")
				}
				lo := rapid.Uint64Range(model.base+1, model.last).Draw(t, "lo")
				hi := rapid.Uint64Range(lo, model.last+1).Draw(t, "hi")
				maxSize := rapid.SampledFrom([]uint64{0, 100, 1000, math.MaxUint64}).Draw(t, "max size")
				if rapid.Bool().Draw(t, "exact") {
					maxSize = 0
					for i := lo; i < hi; i++ {
						maxSize += uint64(proto.Size(model.entries[i]))
					}
				}
				got, err := m.Entries(lo, hi, maxSize)
				require.NoError(t, err)
				if want := model.slice(lo, hi, maxSize); !slices.Equal(got, want) {
					t.Fatalf("Entries(%d, %d, %d): %d entries, want %d", lo, hi, maxSize, len(got), len(want))
				}
				model.returned = append(model.returned, got)
				model.returnedCopies = append(model.returnedCopies, slices.Clone(got))
				_ = append(got, entry(999, 999, nil)) // callers may append
			},
			"": func(t *rapid.T) {
				first, _ := m.FirstIndex()
				last, _ := m.LastIndex()
				require.Equal(t, model.base+1, first)
				require.Equal(t, model.last, last)
				var bytes uint64
				for i := model.base + 1; i <= model.last; i++ {
					bytes += uint64(len(model.entries[i].GetData()))
				}
				require.Equal(t, bytes, m.Bytes())
				for i := model.base - min(model.base, 2); i <= model.last+2; i++ {
					got, err := m.Term(i)
					want, wantErr := model.termOf(i)
					require.Equal(t, want, got, "Term(%d) = %d", i, got)
					require.ErrorIs(t, err, wantErr, "Term(%d) = %d", i, got)
				}
				if model.last > model.base {
					all, err := m.Entries(model.base+1, model.last+1, math.MaxUint64)
					require.NoError(t, err, "%v", len(all))
					require.Equal(t, model.slice(model.base+1, model.last+1, math.MaxUint64), all)
				}
				hs, cs, err := m.InitialState()
				require.NoError(t, err)
				require.EqualValues(t, model.hardState, hs)
				require.NotNil(t, cs)
				require.True(t, proto.Equal(cs, model.confState))
				for i := range model.returned {
					require.True(t, slices.Equal(model.returned[i], model.returnedCopies[i]),
						"a slice that Entries returned has changed")
				}
				checkRetained(t, m)
			},
		})
	})
}

// checkRetained checks that the compacted entries that are still in memory amount to at most a
// quarter of the live ones, both by count and by size.
func checkRetained(t *rapid.T, m *Memory) {
	if 4*m.compactedEntries > uint64(len(m.entries)) || 4*m.compactedBytes > m.bytes {
		t.Fatalf("%d compacted entries (%d bytes) are retained for %d live ones (%d bytes)",
			m.compactedEntries, m.compactedBytes, len(m.entries), m.bytes)
	}
}

// Compacting one entry at a time rarely copies the log, whether or not the entries have data.
func TestCompactIsAmortized(t *testing.T) {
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
		assert.LessOrEqual(t, moved, 5, "entries of %d bytes: the log was copied %d times", len(data), moved)
	}
}

func TestEncodedSizeMatchesProtobuf(t *testing.T) {
	for _, e := range []*raftpb.Entry{
		{},
		entry(0, 0, nil),
		entry(1, 1, []byte{}),
		entry(300, 1<<40, make([]byte, 127)),
		entry(math.MaxUint64, 7, make([]byte, 1<<20)),
		{Type: raftpb.EntryConfChangeV2.Enum(), Data: make([]byte, 128)},
	} {
		got := encodedSize(e)
		want := uint64(proto.Size(e))
		assert.Equal(t, want, got)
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
	_, err = m.Entries(5, 4, math.MaxUint64)
	require.ErrorIs(t, err, raft.ErrUnavailable, "an inverted range")
	_, err = m.Snapshot()
	require.ErrorIs(t, err, raft.ErrSnapshotTemporarilyUnavailable)
	require.Error(t, m.Append([]*raftpb.Entry{entry(6, 1, nil), entry(8, 1, nil)}, nil))
}
