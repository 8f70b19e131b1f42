package hashicorp

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// disk is what survives the restart of a node. It keeps everything in memory.
type disk struct {
	log *raft.InmemStore // also holds the term and the vote

	mu       sync.Mutex
	snapshot *snapshotSink // the latest complete one, or nil
}

func newDisk() *disk { return &disk{log: raft.NewInmemStore()} }

// mount returns the stores on the disk. They call fsync with the size of each write, before it takes
// effect.
func (d *disk) mount(fsync func(size int)) Storage {
	log := logStore{InmemStore: d.log, fsync: fsync}
	return Storage{Logs: log, Stable: log, Snapshots: snapshotStore{disk: d, fsync: fsync}}
}

// logStore implements raft.LogStore and raft.StableStore. An append takes one fsync, as in raft-wal.
// raft-boltdb takes two.
type logStore struct {
	*raft.InmemStore

	fsync func(size int)
}

func (s logStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s logStore) StoreLogs(entries []*raft.Log) error {
	size := 0
	for _, entry := range entries {
		size += len(entry.Data) + len(entry.Extensions)
	}
	s.fsync(size)
	return s.InmemStore.StoreLogs(entries)
}

func (s logStore) DeleteRange(first, last uint64) error {
	s.fsync(0)
	return s.InmemStore.DeleteRange(first, last)
}

func (s logStore) Set(key, value []byte) error {
	s.fsync(len(key) + len(value))
	return s.InmemStore.Set(key, value)
}

func (s logStore) SetUint64(key []byte, value uint64) error {
	s.fsync(len(key) + 8)
	return s.InmemStore.SetUint64(key, value)
}

// snapshotStore implements raft.SnapshotStore. The library's InmemSnapshotStore would not do: it drops
// its snapshot as soon as the next one begins, so an interrupted transfer leaves half of one behind.
type snapshotStore struct {
	disk  *disk
	fsync func(size int)
}

func (s snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return &snapshotSink{store: s, meta: raft.SnapshotMeta{
		Version:            version,
		ID:                 fmt.Sprintf("%d-%d", term, index),
		Index:              index,
		Term:               term,
		Configuration:      members,
		ConfigurationIndex: membersIndex,
	}}, nil
}

func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	if s.disk.snapshot == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{&s.disk.snapshot.meta}, nil
}

func (s snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	latest := s.disk.snapshot
	if latest == nil || latest.meta.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s is not the latest", id)
	}
	return &latest.meta, io.NopCloser(bytes.NewReader(latest.Bytes())), nil
}

// snapshotSink implements raft.SnapshotSink. It does not change after Close.
type snapshotSink struct {
	bytes.Buffer

	store snapshotStore
	meta  raft.SnapshotMeta
}

func (s *snapshotSink) ID() string { return s.meta.ID }

func (*snapshotSink) Cancel() error { return nil }

func (s *snapshotSink) Close() error {
	s.meta.Size = int64(s.Len())
	s.store.fsync(s.Len()) // not under the lock, which would stop a virtual clock

	d := s.store.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.snapshot == nil || d.snapshot.meta.Index <= s.meta.Index { // the leader's may have overtaken it
		d.snapshot = s
	}
	return nil
}
