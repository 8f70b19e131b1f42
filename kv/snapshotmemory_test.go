package kv

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"raftlab/internal/testutil"
)

// allocatedBy returns the number of bytes that the process allocates while f runs.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// storeWithValues returns a store in which benchKey(i) has a value of size(i) times the byte i.
func storeWithValues(t *testing.T, keys int, size func(i int) int) *Store {
	t.Helper()
	s := NewStore()
	for i := range keys {
		apply(t, s, Command{Kind: KindPut, Key: benchKey(i), Value: bytes.Repeat([]byte{byte(i)}, size(i))})
	}
	return s
}

// Encoding allocates next to nothing, and decoding little more than the view that it returns.
func TestSnapshotAllocations(t *testing.T) {
	for _, size := range []int{256, 1 << 20} {
		view := storeWithValues(t, 16<<20/(size+256), func(int) int { return size }).View()
		data := encodeSnapshot(t, view)
		allocated := allocatedBy(func() { require.NoError(t, WriteSnapshot(io.Discard, view)) })
		require.Less(t, allocated, len(data)/10, "encoding values of %d bytes", size)

		allocated = allocatedBy(func() {
			_, err := decodeSnapshot(data, 16<<10)
			require.NoError(t, err)
		})
		require.Less(t, allocated, len(data)*3/2, "decoding values of %d bytes", size)
	}
}

// The decoder allocates for the bytes that arrive, not for those that are announced.
func TestSnapshotDecoderDistrustsLengths(t *testing.T) {
	data := forgeSnapshot(t, headerRecord(1, 1<<30))
	data = protowire.AppendVarint(data, maxSnapshotRecordSize)
	data = append(data, make([]byte, 100_000)...)
	allocated := allocatedBy(func() {
		_, err := decodeSnapshot(data, 1000)
		require.ErrorContains(t, err, "truncated")
	})
	require.Less(t, allocated, 10*len(data))
}

// No value points into the caller's chunks or into a buffer that the decoder reuses.
func TestSnapshotDecoderOwnsItsValues(t *testing.T) {
	sizes := []int{
		10, maxGroupedSize, snapshotBatchSize - 1, snapshotBatchSize, maxReusedBufferSize - 100,
		minSharedValueSize, 3 * minSharedValueSize, minSharedValueSize, maxReusedBufferSize - 1,
	}
	view := storeWithValues(t, 2*len(sizes), func(i int) int { return sizes[i%len(sizes)] }).View()
	data := encodeSnapshot(t, view)
	for _, chunkSize := range []int{1000, 2 * minSharedValueSize, len(data)} {
		d := NewSnapshotDecoder()
		for chunk := range slices.Chunk(bytes.Clone(data), chunkSize) {
			_, err := d.Write(chunk)
			require.NoError(t, err)
			clear(chunk)
		}
		got, err := d.Finish()
		require.NoError(t, err)
		require.Equal(t, view.Hash(), got.Hash(), "in chunks of %d", chunkSize)
	}
}

// The slabs of a restored store are freed when most of their keys are deleted, although a few remain
// in each.
func TestDeletesFreeSlabs(t *testing.T) {
	const keys = 40_000
	before := testutil.LiveHeap()
	s := NewStore()
	view, err := decodeSnapshot(encodeSnapshot(t, storeWithValues(t, keys, func(int) int { return 500 }).View()), 1<<20)
	require.NoError(t, err)
	s.Restore(view)
	full := testutil.LiveHeap() - before
	for i := range keys {
		if i%100 != 0 {
			apply(t, s, Command{Kind: KindDelete, Key: benchKey(i)})
		}
	}
	require.Less(t, testutil.LiveHeap()-before, full/10)
	runtime.KeepAlive(s)
}
