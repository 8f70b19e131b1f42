package client

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that passthroughCodec embeds
	"google.golang.org/grpc/mem"
)

// passthroughCodec is a gRPC codec for messages that the stream encodes and decodes itself. It
// embeds the protobuf codec to share its name, so the server sees an ordinary protobuf stream.
type passthroughCodec struct{ encoding.CodecV2 }

func newPassthroughCodec() passthroughCodec {
	return passthroughCodec{CodecV2: encoding.GetCodecV2("proto")}
}

// Marshal returns the already encoded message that v, a *mem.BufferSlice, points to.
func (passthroughCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, ok := v.(*mem.BufferSlice)
	if !ok {
		return nil, fmt.Errorf("client: cannot marshal %T, want *mem.BufferSlice", v)
	}
	return *data, nil
}

// Unmarshal stores the encoded message in v, a *mem.Buffer. The caller must free that buffer.
func (passthroughCodec) Unmarshal(data mem.BufferSlice, v any) error {
	buffer, ok := v.(*mem.Buffer)
	if !ok {
		return fmt.Errorf("client: cannot unmarshal into %T, want *mem.Buffer", v)
	}
	*buffer = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return nil
}
