package replica

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
)

// newEncodedPut returns a put that is encoded around its value.
func newEncodedPut(key string, value []byte, waiter Waiter) Write {
	const room = 64
	buf := append(make([]byte, room), value...)
	w := newPut(key, buf[room:], waiter)
	w.Encoded = kv.EncodeInPlace(buf, room, &w.Command)
	return w
}

// An encoded write is not copied if it has an entry to itself, and the entry is the same either way.
func TestEncodedWriteIsNotCopied(t *testing.T) {
	w := newEncodedPut("a", []byte("1"), nil)
	other := newPut("b", []byte("2"), nil)
	want := kv.AppendCommand(kv.AppendHeader(nil, 7), &w.Command)

	data, scratch := encodeEntry(nil, 7, []Write{w})
	assert.Equal(t, want, data)
	assert.Same(t, &w.Encoded[0], &data[0])
	assert.Empty(t, scratch)

	data, _ = encodeEntry(nil, 7, []Write{w, other})
	assert.Equal(t, kv.AppendCommand(want, &other.Command), data)
}

// The submitter may reuse the memory of a write once it has its result, because neither the log nor
// the store refers to it (pitfall "What Raft copies depends on its version").
func TestEncodedWriteIsOnlyBorrowed(t *testing.T) {
	_, replicas := startReplicas(t, 3, nil)
	formCluster(t, replicas)
	value := bytes.Repeat([]byte("v"), 300<<10) // the store shares such a value with its entry
	done := make(chanWaiter, 1)
	w := newEncodedPut("k", value, done)
	require.NoError(t, replicas[0].Submit([]Write{w}))
	require.NoError(t, (<-done).err)

	clear(w.Encoded)
	for _, r := range replicas {
		got, err := read(r, "k")
		require.NoError(t, err)
		assert.True(t, got == string(value), "the value changed on node %d", r.cfg.ID)
	}
}

// All of a proposal leaves at once, in appends that are as full as Raft would make them (pitfall "A
// proposal sends only one append").
func TestProposalIsSentWithoutWaiting(t *testing.T) {
	const count = 4                                      // the appends that may be in flight
	for valueSize := 100; valueSize < 150; valueSize++ { // from two entries per append to one
		env := formedCluster(t, 3)
		leader := env.nodes[0]
		leader.core.cfg.PackSize = 0
		write := newPut("k", make([]byte, valueSize), make(chanWaiter, count))
		leader.core.Enqueue(slices.Repeat([]Write{write}, count), leader.time())
		leader.advance()

		sent := 0
		for _, m := range env.inFlight {
			if m.GetTo() == 2 && len(m.Entries) > 0 {
				sent += len(m.Entries)
				assert.Len(t, m.Entries, int(leader.core.cfg.AppendSize)/proto.Size(m.Entries[0]), "%d B", valueSize)
			}
		}
		assert.Equal(t, count, sent, "%d B", valueSize)
	}
}
