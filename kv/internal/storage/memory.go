package storage

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Memory is a raft log and hard state in memory. It implements replica.Log. Not safe for
// concurrent use.
//
// Entries returns slices of the live array, so neither entries nor used slots are ever
// overwritten. A conflicting suffix goes to a new array. Invariant: entries[i] has the
// index base+1+i.
type Memory struct {
	entries []*raftpb.Entry
	base    uint64 // index before the first entry
	term    uint64 // term of base
	bytes   uint64 // size of the entries' data

	// Compacted entries that the array still holds.
	compactedEntries uint64
	compactedBytes   uint64

	hardState *raftpb.HardState // nil if never set
	confState *raftpb.ConfState // of the last restored snapshot
}

// NewMemory returns an empty log. Its first index is 1.
func NewMemory() *Memory { return &Memory{confState: &raftpb.ConfState{}} }

// InitialState returns the hard state (nil if never set) and the configuration of the
// last restored snapshot (empty if none).
func (m *Memory) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return m.hardState, m.confState, nil
}

func (m *Memory) last() uint64 { return m.base + uint64(len(m.entries)) }

// FirstIndex returns the index after the last compacted entry.
func (m *Memory) FirstIndex() (uint64, error) { return m.base + 1, nil }

// LastIndex returns the index of the last entry, or FirstIndex-1 if the log is empty.
func (m *Memory) LastIndex() (uint64, error) { return m.last(), nil }

// Bytes returns the total size of the entries' data in bytes.
func (m *Memory) Bytes() uint64 { return m.bytes }

// Term returns the term of index i, which may be FirstIndex-1 to LastIndex. It returns
// raft.ErrCompacted below that range and raft.ErrUnavailable above it.
func (m *Memory) Term(i uint64) (uint64, error) {
	switch {
	case i < m.base:
		return 0, raft.ErrCompacted
	case i == m.base:
		return m.term, nil
	case i > m.last():
		return 0, raft.ErrUnavailable
	}
	return m.entries[i-m.base-1].GetTerm(), nil
}

// Entries returns the entries in [lo, hi) that fit into maxSize encoded bytes, but at
// least one. The slice is immutable, and appending to it copies it. It returns
// raft.ErrCompacted if lo is below FirstIndex, and raft.ErrUnavailable if hi is beyond
// the end.
func (m *Memory) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	if lo <= m.base {
		return nil, raft.ErrCompacted
	}
	if lo > hi || hi > m.last()+1 {
		return nil, raft.ErrUnavailable
	}
	from, to := lo-m.base-1, hi-m.base-1
	return limit(m.entries[from:to:to], maxSize), nil
}

// Snapshot returns raft.ErrSnapshotTemporarilyUnavailable. The replica answers raft's
// requests for snapshots itself.
func (m *Memory) Snapshot() (*raftpb.Snapshot, error) {
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// limit truncates entries to maxSize encoded bytes, but to no fewer than one entry, and
// clips the capacity.
func limit(entries []*raftpb.Entry, maxSize uint64) []*raftpb.Entry {
	var size uint64
	for i, e := range entries {
		size += encodedSize(e)
		if size > maxSize && i > 0 {
			return entries[:i:i]
		}
	}
	return entries
}

// encodedSize returns proto.Size(e) without reflection, which would take a third of
// raft's CPU time.
func encodedSize(e *raftpb.Entry) uint64 {
	n := 0
	if e.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(e.GetType()))
	}
	if e.Term != nil {
		n += 1 + protowire.SizeVarint(e.GetTerm())
	}
	if e.Index != nil {
		n += 1 + protowire.SizeVarint(e.GetIndex())
	}
	if e.Data != nil {
		n += 1 + protowire.SizeBytes(len(e.GetData()))
	}
	return uint64(n)
}

// Append replaces the log from the index of the first entry. It sets the hard state
// unless hs is nil or empty. It keeps entries and hs, which must not change afterwards.
// Entries below FirstIndex are skipped. A gap is an error and changes nothing.
func (m *Memory) Append(entries []*raftpb.Entry, hs *raftpb.HardState) error {
	if err := m.append(entries); err != nil {
		return err
	}
	if !raft.IsEmptyHardState(hs) {
		m.hardState = hs
	}
	return nil
}

func (m *Memory) append(entries []*raftpb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	first := entries[0].GetIndex()
	if first > m.last()+1 {
		return fmt.Errorf("append of entries from %d leaves a gap: the last is %d", first, m.last())
	}
	var size uint64
	for i, e := range entries {
		if want := first + uint64(i); e.GetIndex() != want {
			return fmt.Errorf("append of entries from %d: %d where %d should be", first, e.GetIndex(), want)
		}
		if e.GetIndex() > m.base {
			size += uint64(len(e.GetData()))
		}
	}
	if first <= m.base {
		entries = entries[min(m.base+1-first, uint64(len(entries))):]
		first = m.base + 1
		if len(entries) == 0 {
			return nil
		}
	}
	if keep := first - m.base - 1; keep < uint64(len(m.entries)) {
		for _, e := range m.entries[keep:] {
			m.bytes -= uint64(len(e.GetData()))
		}
		m.entries = m.entries[:keep:keep] // forces the append below to copy
	}
	if len(m.entries)+len(entries) > cap(m.entries) {
		m.compactedEntries, m.compactedBytes = 0, 0 // the new array has live entries only
	}
	m.entries = append(m.entries, entries...)
	m.bytes += size
	return nil
}

// Restore empties the log and continues it after a snapshot. Term still knows the
// snapshot's index.
func (m *Memory) Restore(meta *raftpb.SnapshotMetadata) {
	m.entries, m.bytes, m.compactedEntries, m.compactedBytes = nil, 0, 0, 0
	m.base, m.term = meta.GetIndex(), meta.GetTerm()
	m.confState = meta.GetConfState()
	if m.confState == nil {
		m.confState = &raftpb.ConfState{}
	}
}

// Compact drops the entries up to and including index. It returns raft.ErrCompacted if
// they are already gone, and raft.ErrUnavailable if the log is shorter. Old slots are
// shared and can't be cleared. So when the dropped entries hold more than a quarter as
// much memory as the live ones, the live ones move to a new array.
func (m *Memory) Compact(index uint64) error {
	if index <= m.base {
		return raft.ErrCompacted
	}
	if index > m.last() {
		return raft.ErrUnavailable
	}
	n := index - m.base
	m.term = m.entries[n-1].GetTerm()
	for _, e := range m.entries[:n] {
		m.compactedBytes += uint64(len(e.GetData()))
		m.bytes -= uint64(len(e.GetData()))
	}
	m.compactedEntries += n
	m.entries, m.base = m.entries[n:], index
	if 4*m.compactedEntries > uint64(len(m.entries)) || 4*m.compactedBytes > m.bytes {
		// Leave room to grow, or the next append would copy the array again.
		live := make([]*raftpb.Entry, len(m.entries), len(m.entries)+len(m.entries)/2)
		copy(live, m.entries)
		m.entries, m.compactedEntries, m.compactedBytes = live, 0, 0
	}
	return nil
}
