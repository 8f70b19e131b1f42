package client

import (
	"bytes"
	"fmt"

	"google.golang.org/grpc/mem"

	"raftlab/internal/bufpool"
	"raftlab/internal/sharedfield"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// minSharedValueSize is the size in bytes from which a value shares memory with its response.
	minSharedValueSize = 64 << 10
	// maxPinFactor is how many times larger than such a value the response may be.
	maxPinFactor = 4

	// valueFieldNumber is the field number of Result.value.
	valueFieldNumber = 10
)

// passthroughCodec is a gRPC codec for messages that the stream encodes and decodes itself. It
// embeds the protobuf codec to share its name, so the server sees an ordinary protobuf stream.
type passthroughCodec struct{ bufpool.Codec }

// Marshal returns the already encoded message that v, a *mem.BufferSlice, points to.
func (passthroughCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, ok := v.(*mem.BufferSlice)
	if !ok {
		return nil, fmt.Errorf("client: cannot marshal %T, want *mem.BufferSlice", v)
	}
	return *data, nil
}

// Unmarshal stores the encoded message in v, a *mem.Buffer. The caller must free that buffer. If it
// has at least minSharedValueSize bytes, it is not pooled and stays valid afterward.
func (passthroughCodec) Unmarshal(data mem.BufferSlice, v any) error {
	buffer, ok := v.(*mem.Buffer)
	if !ok {
		return fmt.Errorf("client: cannot unmarshal into %T, want *mem.Buffer", v)
	}
	if data.Len() < minSharedValueSize {
		*buffer = data.MaterializeToBuffer(bufpool.Shared)
		return nil
	}
	parts := make([][]byte, len(data))
	for i, part := range data {
		parts[i] = part.ReadOnlyData()
	}
	*buffer = mem.SliceBuffer(bytes.Join(parts, nil)) // unlike make, Join does not zero the memory first
	return nil
}

// decodeResult decodes one result of a response of responseSize bytes. A large value refers to the
// response instead of being copied, if that keeps at most maxPinFactor times its size in memory.
func decodeResult(encoded []byte, responseSize int, result *kvv1.Result) error {
	minSize := max(minSharedValueSize, responseSize/maxPinFactor)
	return sharedfield.Unmarshal(encoded, result, valueFieldNumber, &result.Value, minSize)
}
