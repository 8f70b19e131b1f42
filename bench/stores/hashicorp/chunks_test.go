package hashicorp

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testChunkSize = 8

// chunksOf returns the entries that the leader of a term proposes for a put.
func chunksOf(term uint64, key, value string) []*raft.Log {
	var entries []*raft.Log
	for entry := range split(encodePut([]byte(key), []byte(value)), testChunkSize) {
		entry.Term = term
		entries = append(entries, &entry)
	}
	return entries
}

func valuesOf(m *stateMachine) map[string]string {
	values := map[string]string{}
	for key, value := range m.clone().Data {
		values[key] = string(value)
	}
	return values
}

// restoredFrom returns a new state machine with the contents of a snapshot.
func restoredFrom(t *testing.T, s raft.FSMSnapshot) *stateMachine {
	t.Helper()
	sink := new(snapshotSink)
	require.NoError(t, s.Persist(sink))
	m := newStateMachine()
	require.NoError(t, m.Restore(io.NopCloser(sink)))
	return m
}

func TestChunksOfAnySizeAreJoined(t *testing.T) {
	for size := 1; size <= 3*testChunkSize+1; size++ {
		command := make([]byte, size)
		for i := range command {
			command[i] = byte(i)
		}
		entries := slices.Collect(split(command, testChunkSize))
		require.Len(t, entries, (size+testChunkSize-1)/testChunkSize)

		a := newAssembler()
		for i, entry := range entries {
			assert.LessOrEqual(t, len(entry.Data), testChunkSize)
			got, err := a.add(&entry)
			require.NoError(t, err)
			assert.Equal(t, i == len(entries)-1, bytes.Equal(command, got), "entry %d of %d bytes", i, size)
		}
		assert.Empty(t, a.Partial)
	}
}

// The library persists a snapshot while it applies further entries.
func TestSnapshotAtAnyEntryLosesNoChunks(t *testing.T) {
	a, b := chunksOf(1, "a", "three chunks of a"), chunksOf(1, "b", "three chunks of b")
	abandoned, c := chunksOf(1, "x", "never completed"), chunksOf(2, "c", "two chunks")
	log := []*raft.Log{a[0], b[0], chunksOf(1, "d", "small")[0], b[1], a[1], abandoned[0], a[2], b[2], c[0], c[1]}
	want := map[string]string{"a": "three chunks of a", "b": "three chunks of b", "c": "two chunks", "d": "small"}

	for index := range len(log) + 1 {
		original := newStateMachine()
		original.ApplyBatch(log[:index])
		snapshot, err := original.Snapshot()
		require.NoError(t, err)
		original.ApplyBatch(log[index:])

		restored := restoredFrom(t, snapshot)
		restored.ApplyBatch(log[index:])
		assert.Equal(t, want, valuesOf(restored), "snapshot at %d", index)
		assert.Equal(t, original.clone(), restored.clone(), "snapshot at %d", index)
		assert.Empty(t, restored.chunks.Partial)
	}
}

func TestPutWithALostChunkFailsWithoutEffect(t *testing.T) {
	chunks := chunksOf(1, "key", "three chunks of it")
	afterElection := *chunks[2]
	afterElection.Term = 3
	for name, log := range map[string][]*raft.Log{
		"first chunk rejected":  {chunks[1], chunks[2]},
		"second chunk rejected": {chunks[0], chunks[2]},
		"leader elected again":  {chunks[0], chunks[1], &afterElection},
	} {
		m := newStateMachine()
		responses := m.ApplyBatch(log)
		assert.Equal(t, errChunkLost, responses[len(log)-1], name)
		assert.Empty(t, valuesOf(m), name)
		assert.Empty(t, m.chunks.Partial, name)
	}
}
