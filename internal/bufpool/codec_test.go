package bufpool

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestCodecMatchesProtobuf(t *testing.T) {
	for _, size := range []int{0, 100, minSize, 40 << 10, maxSize + 1} {
		sent := wrapperspb.Bytes(bytes.Repeat([]byte{byte(size)}, size))
		want, err := proto.Marshal(sent)
		require.NoError(t, err)
		encoded, err := Codec{}.Marshal(sent)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want, encoded.Materialize()), "%d bytes", size)
		encoded.Free()

		var arrived mem.BufferSlice
		for part := range slices.Chunk(want, 16<<10) {
			arrived = append(arrived, mem.SliceBuffer(part))
		}
		received := new(wrapperspb.BytesValue)
		require.NoError(t, Codec{}.Unmarshal(arrived, received))
		clear(want) // gRPC reuses its buffers
		require.True(t, proto.Equal(sent, received), "%d bytes", size)
	}
}

// grpc-go's codec would take a buffer of 1 MiB.
func TestCodecUsesFineSizeClasses(t *testing.T) {
	encoded, err := Codec{}.Marshal(wrapperspb.Bytes(make([]byte, 40<<10)))
	require.NoError(t, err)
	defer encoded.Free()
	assert.Equal(t, 48<<10, cap(encoded[0].ReadOnlyData()))
}

func TestCodecErrors(t *testing.T) {
	_, err := Codec{}.Marshal("text")
	assert.ErrorContains(t, err, "cannot marshal string")
	assert.ErrorContains(t, Codec{}.Unmarshal(nil, "text"), "cannot unmarshal into string")
	_, err = Codec{}.Marshal(wrapperspb.String(string(bytes.Repeat([]byte{0xff}, 2*minSize))))
	assert.ErrorContains(t, err, "invalid UTF-8")
}
