package bufpool

import (
	"fmt"

	"google.golang.org/grpc"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// DialOptions returns the options that make a gRPC connection take all its buffers from [Shared].
func DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		experimental.WithBufferPool(Shared),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(Codec{})),
	}
}

// Codec is a gRPC codec for protobuf messages that takes its buffers from [Shared]. grpc-go's own codec
// always uses the default pool of the process, whichever pool a connection has.
type Codec struct{}

// Name implements encoding.CodecV2. The other side sees ordinary protobuf messages.
func (Codec) Name() string { return protocodec.Name }

// Marshal implements encoding.CodecV2. The result shares no memory with v, and the caller must free it.
func (Codec) Marshal(v any) (mem.BufferSlice, error) {
	m, ok := v.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("cannot marshal %T, which is not a protobuf message", v)
	}
	size := proto.Size(m)
	options := proto.MarshalOptions{UseCachedSize: true}
	if mem.IsBelowBufferPoolingThreshold(size) {
		encoded, err := options.MarshalAppend(make([]byte, 0, size), m)
		return mem.BufferSlice{mem.SliceBuffer(encoded)}, err
	}

	buf := Shared.Get(size)
	encoded, err := options.MarshalAppend((*buf)[:0], m)
	if err != nil {
		Shared.Put(buf)
		return nil, err
	}
	*buf = encoded // exposes only the bytes that were written
	return mem.BufferSlice{mem.NewBuffer(buf, Shared)}, nil
}

// Unmarshal implements encoding.CodecV2. It doesn't retain data.
func (Codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("cannot unmarshal into %T, which is not a protobuf message", v)
	}
	buf := data.MaterializeToBuffer(Shared)
	defer buf.Free()
	return proto.Unmarshal(buf.ReadOnlyData(), m)
}
