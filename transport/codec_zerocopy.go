package transport

import (
	"bytes"

	"google.golang.org/grpc/mem"

	"raftlab/internal/bufpool"
)

// frameSubtype is the gRPC content-subtype of calls with codec=zero-copy.
const frameSubtype = "raftlab-frame"

// bufferPool is a variable so that tests can detect a use after free.
var bufferPool mem.BufferPool = bufpool.Shared

// zeroCopyCodec implements codec=zero-copy. It marshals a *frame and unmarshals into an *incomingFrame,
// bypassing the generated message type, and does the same for the chunks of snapshots. It delegates
// all other types, which are small, to the stock codec.
type zeroCopyCodec struct{}

func (zeroCopyCodec) pool() mem.BufferPool { return bufferPool }

func (zeroCopyCodec) frameMessage(f *frame) any { return f }

func (zeroCopyCodec) receiveFrame(recv func(any) error, in *incomingFrame) error {
	in.release() // recv may block for long
	if err := recv(in); err != nil {
		return err
	}
	if err := decodeFrame(in.head, in.tail, &in.frame); err != nil {
		return invalidArgument(err)
	}
	return nil
}

func (zeroCopyCodec) sendChunk(send func(any) error, c *outgoingChunk) error { return send(c) }

func (zeroCopyCodec) receiveChunk(recv func(any) error, c *incomingChunk) error { return recv(c) }

// Name implements encoding.CodecV2.
func (zeroCopyCodec) Name() string { return frameSubtype }

// Marshal implements encoding.CodecV2. The result may share memory with the frame's entries, so
// they must not be modified afterward.
func (zeroCopyCodec) Marshal(v any) (mem.BufferSlice, error) {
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

// incomingFrame is a received frame. With codec=zero-copy, it also holds the encoded bytes that the
// frame refers to. It is valid until the next frame is received into it, or until it is released.
type incomingFrame struct {
	frame frame

	head   []byte          // the whole frame, or the start of a frame that carries a fragment
	tail   [][]byte        // the rest of the fragment's data
	pooled mem.BufferSlice // the gRPC buffers that tail points into

	headBuf [maxFragmentPrefixSize]byte // backs head for fragments
}

// Unmarshal implements encoding.CodecV2. Entries outlive gRPC's pooled buffers, so a frame with
// entries is copied once, into an allocation of its exact size. A fragment's data stays in the
// pooled buffers, because the reassembler copies it anyway.
func (zeroCopyCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if chunk, ok := v.(*incomingChunk); ok {
		return chunk.decode(data)
	}
	in, ok := v.(*incomingFrame)
	if !ok {
		return stockCodec.Unmarshal(data, v)
	}
	in.release()
	head := in.headBuf[:min(data.Len(), maxFragmentPrefixSize)]
	data.CopyTo(head)

	if !carriesFragment(head) {
		in.tail = appendRange(in.tail, data, 0, data.Len())
		in.head = bytes.Join(in.tail, nil) // unlike make, Join does not zero the memory first
		clear(in.tail)
		in.tail = in.tail[:0]
		return nil
	}

	data.Ref()
	in.pooled = data
	in.head = head
	in.tail = appendRange(in.tail, data, len(head), data.Len())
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
