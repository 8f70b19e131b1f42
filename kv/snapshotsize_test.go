package kv

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// The disk's reserve relies on Size. Too low a value lets the disk fill up, and too high a value wastes space.
func TestSizeBoundsTheSnapshot(t *testing.T) {
	const count = 1000
	putAll := func(t *testing.T, s *Store, keys, valueSize int) {
		for i := range keys {
			apply(t, s, put(strconv.Itoa(i), strings.Repeat("v", valueSize)))
		}
	}
	for name, test := range map[string]struct {
		fill    func(t *testing.T, s *Store)
		inexact int // the number of sessions, cached results and unfinished commands
	}{
		"empty":        {fill: func(*testing.T, *Store) {}},
		"empty values": {fill: func(t *testing.T, s *Store) { putAll(t, s, count, 0) }},
		"tiny values, overwritten in place at much higher revisions": {fill: func(t *testing.T, s *Store) {
			putAll(t, s, count, 1)
			s.revision = 1 << 62
			putAll(t, s, count, 1)
		}},
		"half-empty records": {fill: func(t *testing.T, s *Store) { putAll(t, s, 100, snapshotBatchSize/2) }},
		"deletes and a rollback": {fill: func(t *testing.T, s *Store) {
			putAll(t, s, count, 100)
			for i := range count - 1 {
				key := []byte(strconv.Itoa(i))
				apply(t, s, batch(put(string(key), "x"), Command{Kind: KindCompareAndSwap, Key: key, ExpectAbsent: true}))
				apply(t, s, Command{Kind: KindDelete, Key: key})
			}
		}},
		"idle sessions": {inexact: count, fill: func(t *testing.T, s *Store) {
			for range count {
				openSession(t, s, 0, 1000)
			}
		}},
		"cached results": {inexact: 101, fill: func(t *testing.T, s *Store) {
			putAll(t, s, 1, maxCachedValueBytes)
			id := openSession(t, s, 0, 1000)
			for i := range uint64(100) {
				apply(t, s, inSession(batch(Command{Kind: KindGet, Key: []byte("0")}), id, i+1, 1))
			}
		}},
		"an unfinished command": {inexact: 1, fill: func(t *testing.T, s *Store) {
			applyChunks(t, s, cut(1, put("k", strings.Repeat("v", 1<<20)), 300_000)[:3]...)
		}},
		"a large membership": {fill: func(_ *testing.T, s *Store) {
			s.SetMembership(1, 1, &kvv1.Membership{RemovedIds: make([]uint64, count)})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := NewStore()
			test.fill(t, s)
			size := int64(len(encodeSnapshot(t, s.View())))
			require.GreaterOrEqual(t, s.Size(), size)
			// The result of a batch has another for each step.
			assert.LessOrEqual(t, s.Size(), size+size/250+int64(3+2*test.inexact)*maxRecordOverhead)
			assert.Equal(t, s.Size(), restoreFromSnapshot(t, s).Size(), "after a restore")
		})
	}
}
