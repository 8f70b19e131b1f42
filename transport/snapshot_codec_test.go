package transport

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// The generated code can decode a chunk, and neither side copies its data.
func TestChunkCodec(t *testing.T) {
	for _, size := range []int{0, 1, 127, 128, 100_000} {
		for _, isLast := range []bool{false, true} {
			data := bufferPool.Get(size)
			copy(*data, randomBytes(size, 1))
			want := &transportv1.SnapshotFrame{Offset: uint64(size), Data: *data, Crc32C: checksum(*data), Last: isLast}
			encoded, err := zeroCopyCodec{}.Marshal(&outgoingChunk{offset: want.GetOffset(), data: data, isLast: isLast})
			require.NoError(t, err)

			got := &transportv1.SnapshotFrame{}
			require.NoError(t, proto.Unmarshal(encoded.Materialize(), got))
			require.True(t, proto.Equal(want, got), "%d bytes", size)
			require.LessOrEqual(t, size, maxSnapshotChunk(encoded.Len()+2), "the overhead is underestimated")

			var chunk incomingChunk
			require.NoError(t, zeroCopyCodec{}.Unmarshal(encoded, &chunk))
			if size > 0 {
				require.Same(t, &(*data)[0], &chunk.data[0][0], "%d bytes were copied", size)
			}
		}
	}
}

// returnCounter is a mem.BufferPool that counts the buffers that are returned to it.
type returnCounter struct {
	mem.NopBufferPool

	returned int
}

func (p *returnCounter) Put(*[]byte) { p.returned++ }

// A chunk keeps gRPC's buffers out of their pool until it is replaced or released.
func TestIncomingChunkHoldsItsBuffers(t *testing.T) {
	var pool returnCounter
	var chunk incomingChunk
	for i := range 2 {
		encoded, err := proto.Marshal(&transportv1.SnapshotFrame{Data: randomBytes(10_000, 1)})
		require.NoError(t, err)
		buffers := mem.BufferSlice{mem.NewBuffer(&encoded, &pool)}
		require.NoError(t, chunk.decode(buffers))
		buffers.Free() // as gRPC does when Unmarshal returns
		require.Equal(t, i, pool.returned)
	}
	chunk.release()
	require.Equal(t, 2, pool.returned)
}

// An incomingChunk decodes any bytes like the generated code, however gRPC has split them.
func FuzzIncomingChunk(f *testing.F) {
	for _, frame := range []*transportv1.SnapshotFrame{
		{},
		{Data: []byte("first"), Crc32C: 1},
		{Offset: 5, Data: randomBytes(300, 1), Crc32C: 2, Last: true},
		{Offset: 5, Last: true},
		{Offer: &transportv1.SnapshotOffer{From: 1}, Data: []byte("data")},
	} {
		encoded, err := proto.Marshal(frame)
		require.NoError(f, err)
		for _, bufferSize := range []uint8{0, 6, 255} {
			f.Add(encoded, bufferSize)
			f.Add(encoded[:len(encoded)/2], bufferSize)
			f.Add(slices.Concat(encoded, []byte{byte(chunkFieldData)<<3 | 2, 0}), bufferSize)
		}
	}
	f.Fuzz(func(t *testing.T, encoded []byte, bufferSize uint8) {
		var buffers mem.BufferSlice
		for part := range slices.Chunk(encoded, int(bufferSize)+1) {
			buffers = append(buffers, mem.SliceBuffer(part))
		}
		var chunk incomingChunk
		err := chunk.decode(buffers)

		want := &transportv1.SnapshotFrame{}
		require.Equal(t, proto.Unmarshal(encoded, want) == nil, err == nil, "error: %v", err)
		if err == nil {
			chunk.fields.Data = bytes.Join(chunk.data, nil)
			require.True(t, proto.Equal(want, &chunk.fields), "got %v, want %v", &chunk.fields, want)
		}
	})
}
