package hashicorp

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// stateMachine is the replicated map. It is safe for concurrent use.
type stateMachine struct {
	mu     sync.RWMutex
	puts   uint64            // the number applied
	data   map[string][]byte // its values are never modified
	chunks assembler

	restores atomic.Uint64 // the number of snapshots installed
	saves    atomic.Uint64 // the number of snapshots that the node has taken and stored
}

// The library looks for ApplyBatch at run time, and silently does without it.
var _ raft.BatchingFSM = (*stateMachine)(nil)

func newStateMachine() *stateMachine {
	return &stateMachine{data: map[string][]byte{}, chunks: newAssembler()}
}

// encodePut returns the command for a put: the length of the key as a varint, the key, and the value.
func encodePut(key, value []byte) []byte {
	return slices.Concat(binary.AppendUvarint(nil, uint64(len(key))), key, value)
}

// Apply implements raft.FSM. It returns nil or errChunkLost.
func (m *stateMachine) Apply(entry *raft.Log) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	put, err := m.chunks.add(entry)
	if put == nil {
		return err
	}
	keyLen, keyStart := binary.Uvarint(put)
	keyEnd := keyStart + int(keyLen)
	m.data[string(put[keyStart:keyEnd])] = put[keyEnd:]
	m.puts++
	return nil
}

// ApplyBatch implements raft.BatchingFSM, as Vault does. Unlike Apply, it also receives configuration
// changes.
func (m *stateMachine) ApplyBatch(entries []*raft.Log) []any {
	responses := make([]any, len(entries))
	for i, entry := range entries {
		if entry.Type == raft.LogCommand {
			responses[i] = m.Apply(entry)
		}
	}
	return responses
}

func (m *stateMachine) get(key []byte) (value []byte, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	value, found = m.data[string(key)]
	return value, found
}

// hash returns the number of puts applied, and a hash of their result.
func (m *stateMachine) hash() (puts uint64, hash []byte) {
	s, h := m.clone(), sha256.New()
	for _, key := range slices.Sorted(maps.Keys(s.Data)) {
		sum := sha256.Sum256(encodePut([]byte(key), s.Data[key]))
		h.Write(sum[:])
	}
	return s.Puts, h.Sum(nil)
}

func (m *stateMachine) clone() *snapshot {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return &snapshot{Puts: m.puts, Data: maps.Clone(m.data), Chunks: m.chunks.clone()}
}

// Snapshot implements raft.FSM.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	s := m.clone()
	s.saves = &m.saves
	return s, nil
}

// Restore implements raft.FSM.
func (m *stateMachine) Restore(r io.ReadCloser) error {
	s := snapshot{Data: map[string][]byte{}, Chunks: newAssembler()}
	if err := errors.Join(gob.NewDecoder(r).Decode(&s), r.Close()); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.puts = s.Puts
	m.data = s.Data
	m.chunks = s.Chunks
	m.restores.Add(1)
	return nil
}

// snapshot is a copy of a stateMachine. It implements raft.FSMSnapshot.
type snapshot struct {
	Puts   uint64
	Data   map[string][]byte
	Chunks assembler // a snapshot can fall between the chunks of a put

	saves *atomic.Uint64 // of the stateMachine
}

// Persist leaves it to the library to close or to cancel the sink.
func (s *snapshot) Persist(sink raft.SnapshotSink) error { return gob.NewEncoder(sink).Encode(s) }

// Release counts the snapshot. The library calls it once it has closed the sink.
func (s *snapshot) Release() { s.saves.Add(1) }
