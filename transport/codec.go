package transport

import (
	"bytes"
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// frameSubtype is the gRPC content-subtype of calls between nodes.
const frameSubtype = "raftlab-frame"

var stockCodec = encoding.GetCodecV2(protocodec.Name)

// frameCodec is an encoding.CodecV2 that marshals a *frame and unmarshals into an *incomingFrame,
// bypassing the generated message type, and does the same for the chunks of snapshots. It delegates
// all other types to the stock codec.
type frameCodec struct{}

// Name implements encoding.CodecV2.
func (frameCodec) Name() string { return frameSubtype }

// Marshal implements encoding.CodecV2. The result may share memory with the frame's entries, so
// they must not be modified afterward.
func (frameCodec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(*frame); ok {
		return encodeZeroCopy(f, minZeroCopySize), nil
	}
	if chunk, ok := v.(*outgoingChunk); ok {
		return chunk.encode(), nil
	}
	return stockCodec.Marshal(v)
}

// maxFragmentPrefixSize bounds the bytes that precede a fragment's data in an encoded frame.
const maxFragmentPrefixSize = envelopeSize +
	1 + 2 + MinReceiveLimit + // the header with its tag and length
	1 + 5 + fragmentOverhead + // the fragment's tag, length, offset and total
	1 + 5 // the data's tag and length

// incomingFrame holds the encoded bytes of a frame between gRPC and decodeFrame.
type incomingFrame struct {
	head   []byte          // the whole frame, or the start of a frame that carries a fragment
	tail   [][]byte        // the rest of the fragment's data
	pooled mem.BufferSlice // the gRPC buffers that tail points into

	headBuf [maxFragmentPrefixSize]byte // backs head for fragments
}

// Unmarshal implements encoding.CodecV2. Entries outlive gRPC's pooled buffers, so a frame with
// entries is copied once, into an allocation of its exact size. A fragment's data stays in the
// pooled buffers, because the reassembler copies it anyway.
func (frameCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if chunk, ok := v.(*incomingChunk); ok {
		return chunk.decode(data)
	}
	in, ok := v.(*incomingFrame)
	if !ok {
		return stockCodec.Unmarshal(data, v)
	}
	in.release()
	for _, buf := range data {
		in.tail = append(in.tail, buf.ReadOnlyData())
	}

	head := in.headBuf[:min(data.Len(), maxFragmentPrefixSize)]
	data.CopyTo(head)
	if !carriesFragment(head) {
		in.head = bytes.Join(in.tail, nil) // unlike make, Join does not zero the memory first
		clear(in.tail)
		in.tail = in.tail[:0]
		return nil
	}

	data.Ref()
	in.pooled = data
	in.head = head
	for skip := len(head); skip > 0; { // remove the head's bytes from the tail
		n := min(skip, len(in.tail[0]))
		skip -= n
		in.tail[0] = in.tail[0][n:]
		if len(in.tail[0]) == 0 {
			in.tail = slices.Delete(in.tail, 0, 1)
		}
	}
	return nil
}

// release returns the buffers to their pool. A fragment that was decoded from them becomes invalid.
func (in *incomingFrame) release() {
	in.pooled.Free()
	in.pooled = nil
	in.head = nil
	clear(in.tail)
	in.tail = in.tail[:0]
}
