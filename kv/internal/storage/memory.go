package storage

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Memory holds a Raft log and hard state in memory. It implements replica.Log and is not safe for
// concurrent use.
//
// Entries returns slices of the backing array without copying them. Memory therefore never
// overwrites an entry or a used slot of the array; to replace a conflicting suffix, it moves the
// log to a new array.
type Memory struct {
	entries   []*raftpb.Entry // entries[i] has the index baseIndex+1+i
	baseIndex uint64          // the index before the first entry
	baseTerm  uint64          // the term of baseIndex
	bytes     uint64          // total size of the entries' data

	// The compacted entries that the backing array still refers to.
	compactedEntries uint64
	compactedBytes   uint64

	hardState *raftpb.HardState // nil if it was never set
	confState *raftpb.ConfState // from the last restored snapshot
}

// NewMemory returns an empty log whose first index is 1.
func NewMemory() *Memory { return &Memory{confState: &raftpb.ConfState{}} }

// InitialState returns the hard state, which is nil if it was never set, and the configuration from
// the last restored snapshot, which is empty if there was none.
func (m *Memory) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return m.hardState, m.confState, nil
}

func (m *Memory) lastIndex() uint64 { return m.baseIndex + uint64(len(m.entries)) }

// FirstIndex returns the index that follows the last compacted entry.
func (m *Memory) FirstIndex() (uint64, error) { return m.baseIndex + 1, nil }

// LastIndex returns the index of the last entry, or FirstIndex-1 if the log is empty.
func (m *Memory) LastIndex() (uint64, error) { return m.lastIndex(), nil }

// Bytes returns the total size of the entries' data in bytes.
func (m *Memory) Bytes() uint64 { return m.bytes }

// Term returns the term of entry i, which must be in the range [FirstIndex-1, LastIndex]. It
// returns raft.ErrCompacted below that range and raft.ErrUnavailable above it.
func (m *Memory) Term(i uint64) (uint64, error) {
	switch {
	case i < m.baseIndex:
		return 0, raft.ErrCompacted
	case i == m.baseIndex:
		return m.baseTerm, nil
	case i > m.lastIndex():
		return 0, raft.ErrUnavailable
	}
	return m.entries[i-m.baseIndex-1].GetTerm(), nil
}

// Entries returns the entries in the range [lo, hi), limited to a total encoded size of maxSize,
// but at least one entry if the range is not empty. It returns raft.ErrCompacted if lo is below
// FirstIndex, and raft.ErrUnavailable if the range extends past LastIndex.
//
// The caller must not modify the slice or the entries. The slice has no spare capacity, so
// appending to it is safe.
func (m *Memory) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	if lo <= m.baseIndex {
		return nil, raft.ErrCompacted
	}
	if lo > hi || hi > m.lastIndex()+1 {
		return nil, raft.ErrUnavailable
	}
	start := lo - m.baseIndex - 1
	end := hi - m.baseIndex - 1
	return limitSize(m.entries[start:end:end], maxSize), nil
}

// Snapshot always returns raft.ErrSnapshotTemporarilyUnavailable. The replica handles Raft's
// requests for snapshots itself.
func (m *Memory) Snapshot() (*raftpb.Snapshot, error) {
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// limitSize returns the longest prefix of entries whose encoded size is at most maxSize, but at
// least one entry. It clips the capacity of a shortened slice.
func limitSize(entries []*raftpb.Entry, maxSize uint64) []*raftpb.Entry {
	var size uint64
	for i, e := range entries {
		size += encodedSize(e)
		if size > maxSize && i > 0 {
			return entries[:i:i]
		}
	}
	return entries
}

// encodedSize returns proto.Size(e). It avoids reflection, which would account for a third of
// Raft's CPU time.
func encodedSize(e *raftpb.Entry) uint64 {
	size := 0
	if e.Type != nil {
		size += 1 + protowire.SizeVarint(uint64(e.GetType()))
	}
	if e.Term != nil {
		size += 1 + protowire.SizeVarint(e.GetTerm())
	}
	if e.Index != nil {
		size += 1 + protowire.SizeVarint(e.GetIndex())
	}
	if e.Data != nil {
		size += 1 + protowire.SizeBytes(len(e.GetData()))
	}
	return uint64(size)
}

// Append adds entries to the log, replacing any existing entries from the index of the first one
// onward. Entries below FirstIndex are skipped. It also sets the hard state, unless hardState is
// nil or empty.
//
// Append retains the entries and hardState, so the caller must not modify them afterward. If the
// entries would leave a gap or are not consecutive, it returns an error and changes nothing.
func (m *Memory) Append(entries []*raftpb.Entry, hardState *raftpb.HardState) error {
	if err := m.appendEntries(entries); err != nil {
		return err
	}
	if !raft.IsEmptyHardState(hardState) {
		m.hardState = hardState
	}
	return nil
}

func (m *Memory) appendEntries(entries []*raftpb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	first := entries[0].GetIndex()
	if first > m.lastIndex()+1 {
		return fmt.Errorf("cannot append entry %d: it leaves a gap after the last index %d", first, m.lastIndex())
	}
	var addedBytes uint64
	for i, e := range entries {
		if want := first + uint64(i); e.GetIndex() != want {
			return fmt.Errorf("cannot append entries from index %d: got index %d, expected %d", first, e.GetIndex(), want)
		}
		if e.GetIndex() > m.baseIndex {
			addedBytes += uint64(len(e.GetData()))
		}
	}

	// Skip the entries that have already been compacted.
	if first <= m.baseIndex {
		entries = entries[min(m.baseIndex+1-first, uint64(len(entries))):]
		first = m.baseIndex + 1
		if len(entries) == 0 {
			return nil
		}
	}

	// Drop the conflicting suffix.
	if keep := first - m.baseIndex - 1; keep < uint64(len(m.entries)) {
		for _, e := range m.entries[keep:] {
			m.bytes -= uint64(len(e.GetData()))
		}
		m.entries = m.entries[:keep:keep] // forces the append below to allocate a new array
	}

	if len(m.entries)+len(entries) > cap(m.entries) {
		// The new array will hold only live entries.
		m.compactedEntries = 0
		m.compactedBytes = 0
	}
	m.entries = append(m.entries, entries...)
	m.bytes += addedBytes
	return nil
}

// Restore discards all entries and resets the log to continue after the given snapshot. Term still
// returns the term of the snapshot's index.
func (m *Memory) Restore(meta *raftpb.SnapshotMetadata) {
	m.entries = nil
	m.bytes = 0
	m.compactedEntries = 0
	m.compactedBytes = 0
	m.baseIndex = meta.GetIndex()
	m.baseTerm = meta.GetTerm()
	m.confState = meta.GetConfState()
	if m.confState == nil {
		m.confState = &raftpb.ConfState{}
	}
}

// Compact discards the entries up to and including index. It returns raft.ErrCompacted if they have
// already been discarded, and raft.ErrUnavailable if index is beyond LastIndex.
//
// Callers of Entries may still be reading the discarded slots, so Compact cannot clear them.
// Instead it moves the live entries to a new array once the discarded ones exceed a quarter of the
// live ones, by count or by size.
func (m *Memory) Compact(index uint64) error {
	if index <= m.baseIndex {
		return raft.ErrCompacted
	}
	if index > m.lastIndex() {
		return raft.ErrUnavailable
	}

	count := index - m.baseIndex
	for _, e := range m.entries[:count] {
		m.compactedBytes += uint64(len(e.GetData()))
		m.bytes -= uint64(len(e.GetData()))
	}
	m.compactedEntries += count
	m.baseIndex = index
	m.baseTerm = m.entries[count-1].GetTerm()
	m.entries = m.entries[count:]

	if 4*m.compactedEntries > uint64(len(m.entries)) || 4*m.compactedBytes > m.bytes {
		// Leave spare capacity, or the next append would copy the array again.
		live := make([]*raftpb.Entry, len(m.entries), len(m.entries)+len(m.entries)/2)
		copy(live, m.entries)
		m.entries = live
		m.compactedEntries = 0
		m.compactedBytes = 0
	}
	return nil
}
