package client

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A value shares memory with its response only if it is large, both in bytes and relative to the
// response. The result is otherwise what the stock decoder returns.
func TestLargeValueSharesItsResponse(t *testing.T) {
	for name, test := range map[string]struct {
		size, otherResults int
		shared             bool
	}{
		"small":                    {size: minSharedValueSize - 100},
		"large":                    {size: minSharedValueSize, shared: true},
		"one of two":               {size: minSharedValueSize, otherResults: minSharedValueSize, shared: true},
		"small part of a response": {size: minSharedValueSize, otherResults: maxPinFactor * minSharedValueSize},
	} {
		want := &kvv1.Result{Id: 1, Found: true, Value: bytes.Repeat([]byte("v"), test.size), Leader: &kvv1.NotLeader{}}
		encoded, err := proto.Marshal(want)
		require.NoError(t, err)
		responseSize := len(encoded) + test.otherResults
		got := &kvv1.Result{Version: 7} // left over from the previous result
		assert.Error(t, decodeResult(encoded[:len(encoded)-1], responseSize, new(kvv1.Result)), name)
		require.NoError(t, decodeResult(encoded, responseSize, got), name)
		assert.True(t, proto.Equal(want, got), name)

		clear(encoded)
		assert.Equal(t, test.shared, got.GetValue()[0] == 0, name)
	}
}

// A response that a value may share is neither gRPC's memory nor pooled.
func TestSharedResponseIsNotPooled(t *testing.T) {
	want := bytes.Repeat([]byte("v"), minSharedValueSize)
	for _, parts := range []int{1, 4} {
		arrived := bytes.Clone(want)
		var data mem.BufferSlice
		for part := range slices.Chunk(arrived, len(arrived)/parts) {
			data = append(data, mem.SliceBuffer(part))
		}
		var response mem.Buffer
		require.NoError(t, passthroughCodec{}.Unmarshal(data, &response))
		clear(arrived)
		assert.IsType(t, mem.SliceBuffer{}, response)
		assert.True(t, bytes.Equal(want, response.ReadOnlyData()), "the response changed")
	}
}
