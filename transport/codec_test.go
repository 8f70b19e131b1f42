package transport

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

var codecNames = []string{CodecProto, CodecZeroCopy}

// encodings encodes a frame by each codec, and by scatter with several thresholds, and
// checks that the bytes are the same.
func encodings(t testing.TB, f *Frame) []byte {
	t.Helper()
	want, err := proto.Marshal(toProtoFrame(f))
	require.NoError(t, err)
	require.Len(t, want, f.Size())
	for _, least := range []int{1, 100, 1000, minZeroCopySize} {
		out := encodeZeroCopy(f, least)
		require.True(t, bytes.Equal(out.Materialize(), want), "zero-copy from %d bytes makes other bytes", least)
		out.Free()
	}
	return want
}

// No input makes the decoder panic, however it is split into buffers. A decoded frame
// encodes to the same bytes by every codec.
func FuzzDecode(f *testing.F) {
	for _, m := range []*pb.Message{appendMessage(5, 10, 0, 300), appendMessage(0), {Type: pb.MsgHeartbeat.Enum(), Context: make([]byte, 8)}} {
		frames, err := Split(ChunkingFragment, nil, m, 512)
		require.NoError(f, err)
		stamp(frames)
		for i := range frames {
			f.Add(appendFrame(nil, &frames[i]), uint(7))
		}
	}
	f.Add([]byte{0x3a, 0x00}, uint(1))
	f.Fuzz(func(t *testing.T, b []byte, step uint) {
		frame, _, err := receive(b, len(b)+1)
		cut, _, cutErr := receive(b, int(step%64)+1)
		if err != nil {
			require.ErrorIs(t, err, errMalformed)
			require.Error(t, cutErr)
			return
		}
		require.NoError(t, cutErr)
		require.True(t, proto.Equal(toProtoFrame(&frame), toProtoFrame(&cut)), "cut up: %+v, whole %+v", cut, frame)
	})
}

func TestDecodeRefuses(t *testing.T) {
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		require.NoError(t, err)
		return b
	}
	for name, b := range map[string][]byte{
		"cut off":               encode(&transportv1.Frame{Header: make([]byte, 9)})[:5],
		"wrong wire type":       {0x08, 0x01},
		"header of junk":        encode(&transportv1.Frame{Header: []byte{0xff, 0xff}}),
		"entries in the header": encode(&transportv1.Frame{Header: encode(&pb.Message{Entries: []*pb.Entry{{}}})}),
		"snapshot":              encode(&transportv1.Frame{Header: encode(&pb.Message{Snapshot: &pb.Snapshot{}})}),
		"responses":             encode(&transportv1.Frame{Header: encode(&pb.Message{Responses: []*pb.Message{{}}})}),
		"entry of junk":         encode(&transportv1.Frame{Entries: [][]byte{{0x1c}}}),
		"fragment of nothing":   encode(&transportv1.Frame{Fragment: &transportv1.Fragment{}}),
		"fragment, then epoch":  append(encode(&transportv1.Frame{Fragment: &transportv1.Fragment{Total: 9, Data: make([]byte, 700)}}), 0x11, 0, 0, 0, 0, 0, 0, 0, 1),
		"long header":           encode(&transportv1.Frame{Header: encode(&pb.Message{Context: make([]byte, MinReceiveLimit)})}),
		"fragment and entries":  encode(&transportv1.Frame{Fragment: &transportv1.Fragment{Total: 9}, Entries: [][]byte{{}}}),
	} {
		_, _, err := receive(b, len(b))
		assert.ErrorIs(t, err, errMalformed, name)
	}
}

// The smallest entries are those of a cluster that only held elections.
func TestDecodeSmallestEntries(t *testing.T) {
	f := Frame{Sequence: 1, Epoch: 7, From: 1, To: 2}
	for i := range uint64(100) {
		f.Entries = append(f.Entries, &pb.Entry{Term: new(i + 1), Index: new(i + 1)})
	}
	back, _, err := receive(encodings(t, &f), 100)
	require.NoError(t, err)
	require.True(t, proto.Equal(toProtoFrame(&f), toProtoFrame(&back)))
}

// Scatter passes the entries' own bytes to gRPC, with only a few allocations.
func TestScatterShares(t *testing.T) {
	f := &Frame{Entries: appendMessage(5, 100, minZeroCopySize, minZeroCopySize-1, 1<<20).Entries}
	shared := 0
	for _, b := range encodeZeroCopy(f, minZeroCopySize) {
		for _, e := range f.Entries {
			if &b.ReadOnlyData()[0] == &e.Data[0] {
				shared++
			}
		}
	}
	assert.Equal(t, 2, shared)
	assert.LessOrEqual(t, testing.AllocsPerRun(100, func() { encodeZeroCopy(f, minZeroCopySize) }), 3.0)
}

// Keeping a large entry doesn't keep a frame with many entries in memory.
func TestLargeEntriesAreAlone(t *testing.T) {
	for _, c := range []struct {
		sizes []int
		alone bool
	}{
		{[]int{minDetachedEntrySize}, false},
		{[]int{minDetachedEntrySize, minDetachedEntrySize / 4}, false},
		{[]int{minDetachedEntrySize, minDetachedEntrySize, minDetachedEntrySize}, true},
		{[]int{minDetachedEntrySize - 1, minDetachedEntrySize, minDetachedEntrySize}, false},
	} {
		src := appendFrame(nil, &Frame{Entries: appendMessage(5, c.sizes...).Entries})
		var f Frame
		require.NoError(t, decodeFrame(src, nil, &f))
		before := f.Entries[0].Data[0]
		for i := range src {
			src[i]++
		}
		assert.Equal(t, c.alone, f.Entries[0].Data[0] == before, "entries of %v: the first has memory of its own", c.sizes)
	}
}

// Decoding allocates the frame's bytes, the entries and the slice of entries.
func TestDecodeAllocations(t *testing.T) {
	for _, entries := range []int{1, 100, 1000} {
		frame := benchFrames(t, entries, 256, 1<<20)[0]
		arrived := mem.BufferSlice{mem.SliceBuffer(appendFrame(nil, &frame))}
		in, f := new(incomingFrame), new(Frame)
		n := testing.AllocsPerRun(100, func() { take(t, in, arrived, f) })
		assert.LessOrEqual(t, n, 3.0, "allocations for a frame of %d entries", entries)
	}
}

// take decodes a frame from gRPC's buffers, without its header.
func take(t testing.TB, in *incomingFrame, arrived mem.BufferSlice, f *Frame) {
	err := grpcCodec{}.Unmarshal(arrived, in)
	if err == nil {
		err = decodeFrame(in.src, in.rest, f)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func benchFrames(b testing.TB, entries, size, limit int) []Frame {
	sizes := make([]int, entries)
	for i := range sizes {
		sizes[i] = size
	}
	frames, err := Split(ChunkingFragment, nil, appendMessage(1000, sizes...), limit)
	require.NoError(b, err)
	stamp(frames)
	return frames
}

var benchShapes = []struct{ entries, size, limit int }{
	{1, 256, 1 << 20}, {64, 256, 1 << 20}, {4000, 256, 1 << 20}, {1, 64 << 10, 1 << 20}, {1, 1 << 20, 2 << 20}, {1, 1 << 20, 1 << 20},
}

func eachShape(b *testing.B, bench func(b *testing.B, frames []Frame)) {
	for _, s := range benchShapes {
		frames := benchFrames(b, s.entries, s.size, s.limit)
		b.Run(fmt.Sprintf("entries=%d/size=%d/frames=%d", s.entries, s.size, len(frames)), func(b *testing.B) {
			b.SetBytes(int64(s.entries * s.size))
			b.ReportAllocs()
			bench(b, frames)
		})
	}
}

func BenchmarkEncode(b *testing.B) {
	eachShape(b, func(b *testing.B, frames []Frame) {
		for b.Loop() {
			for i := range frames {
				out := encodeZeroCopy(&frames[i], minZeroCopySize)
				out.Free()
			}
		}
	})
}

// BenchmarkDecode measures decoding from gRPC's buffers to messages that can be kept.
func BenchmarkDecode(b *testing.B) {
	eachShape(b, func(b *testing.B, frames []Frame) {
		encoded := make([]mem.BufferSlice, len(frames))
		for i := range frames {
			for part := range slices.Chunk(appendFrame(nil, &frames[i]), 16<<10) {
				encoded[i] = append(encoded[i], mem.SliceBuffer(part))
			}
		}
		in, r := new(incomingFrame), newReassembler()
		var f Frame
		for b.Loop() {
			for _, parts := range encoded {
				take(b, in, parts, &f)
				m, err := decodeHeader(&f)
				if err == nil && f.Fragment.Total > 0 {
					_, err = r.addFragment(&f, m, time.Time{})
				}
				require.NoError(b, err)
				in.release()
			}
			r.forget(1)
		}
	})
}

// BenchmarkScatter justifies minZeroCopySize. It encodes a frame with 1 MiB of equal entries
// with and without copies, then copies the result like gRPC into the write buffer of HTTP/2
// frames.
func BenchmarkScatter(b *testing.B) {
	const http2Frame = 16 << 10
	for size := 512; size <= 64<<10; size *= 2 {
		frames := benchFrames(b, (1<<20)/size-1, size, 2<<20)
		for _, least := range []int{1, math.MaxInt} {
			b.Run(fmt.Sprintf("size=%d/copied=%t", size, least > 1), func(b *testing.B) {
				b.SetBytes(int64(frames[0].Size()))
				b.ReportAllocs()
				var parts [][]byte
				written := make([]byte, http2Frame)
				for b.Loop() {
					out := encodeZeroCopy(&frames[0], least)
					r := out.Reader()
					out.Free()
					for r.Remaining() > 0 {
						n := min(http2Frame, r.Remaining())
						var err error
						if parts, err = r.Peek(n, parts[:0]); err != nil {
							b.Fatal(err)
						}
						to := written
						for _, p := range parts {
							to = to[copy(to, p):]
						}
						if _, err := r.Discard(n); err != nil {
							b.Fatal(err)
						}
					}
				}
			})
		}
	}
}
