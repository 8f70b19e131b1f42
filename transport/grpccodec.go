package transport

import (
	"bytes"
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// frameSubtype is the content-subtype of the connections between nodes.
const frameSubtype = "raftlab-frame"

var stockCodec = encoding.GetCodecV2(protocodec.Name)

// ServerCodec returns the codec of the peer port. Its server must be forced to use it
// whatever codec a caller names, because the service decodes frames itself.
func ServerCodec() encoding.CodecV2 { return grpcCodec{} }

// grpcCodec is an encoding.CodecV2 that encodes a *Frame and decodes into an *incoming,
// without the generated message. It passes all other messages to the stock codec.
type grpcCodec struct{}

func (grpcCodec) Name() string { return frameSubtype }

// Marshal implements encoding.CodecV2. The bytes may share memory with the frame's entries,
// which must not change any more.
func (grpcCodec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(*Frame); ok {
		return encodeZeroCopy(f, minZeroCopySize), nil
	}
	return stockCodec.Marshal(v)
}

// maxFrameStart is the size of a frame with a fragment, at most, up to the fragment's data.
const maxFrameStart = stampSize + 1 + 2 + MinReceiveLimit + 1 + 5 + fragmentOverhead + 1 + 5

// incomingFrame receives the bytes of a frame from gRPC, for decodeFrame.
type incomingFrame struct {
	start  [maxFrameStart]byte
	src    []byte          // the frame, or its start
	rest   [][]byte        // the remaining data of a fragment
	pooled mem.BufferSlice // buffers that hold rest
}

// Unmarshal implements encoding.CodecV2. A decoded message must not refer to a pooled
// buffer, so Unmarshal copies entries once, into memory of the frame's size. The data of a
// fragment stays in pooled buffers, because the Reassembler copies it.
func (grpcCodec) Unmarshal(data mem.BufferSlice, v any) error {
	in, ok := v.(*incomingFrame)
	if !ok {
		return stockCodec.Unmarshal(data, v)
	}
	in.release()
	for _, b := range data {
		in.rest = append(in.rest, b.ReadOnlyData())
	}
	start := in.start[:min(data.Len(), maxFrameStart)]
	data.CopyTo(start)
	if !hasFragment(start) {
		in.src = bytes.Join(in.rest, nil) // unlike make, doesn't clear memory before it copies
		clear(in.rest)
		in.rest = in.rest[:0]
		return nil
	}
	data.Ref()
	in.src, in.pooled = start, data
	for skip := len(start); skip > 0; {
		n := min(skip, len(in.rest[0]))
		skip -= n
		if in.rest[0] = in.rest[0][n:]; len(in.rest[0]) == 0 {
			in.rest = slices.Delete(in.rest, 0, 1)
		}
	}
	return nil
}

// release returns pooled buffers. Nothing decoded from them may be in use.
func (in *incomingFrame) release() {
	in.pooled.Free()
	clear(in.rest)
	in.pooled, in.src, in.rest = nil, nil, in.rest[:0]
}
