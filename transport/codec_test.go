package transport

import (
	"bytes"
	"flag"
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

// encodeWithAllCodecs encodes a frame with codec=proto, and with codec=zero-copy at several
// thresholds. It checks that the results are identical.
func encodeWithAllCodecs(t testing.TB, f *frame) []byte {
	t.Helper()
	want, err := proto.Marshal(toProtoFrame(f))
	require.NoError(t, err)
	require.Len(t, want, f.encodedSize())
	for _, threshold := range []int{1, 100, 1000, minZeroCopySize} {
		out := encodeZeroCopy(f, threshold)
		require.True(t, bytes.Equal(out.Materialize(), want), "the encoding differs with threshold %d", threshold)
		out.Free()
	}
	return want
}

// forEachCodec runs a test with each value of Config.Codec.
func forEachCodec(t *testing.T, test func(t *testing.T, codec string)) {
	for _, codec := range codecNames {
		t.Run(codec, func(t *testing.T) { test(t, codec) })
	}
}

// forEachCodecPair runs a test with each combination of a sender's and a receiver's codec.
func forEachCodecPair(t *testing.T, test func(t *testing.T, sender, receiver string)) {
	forEachCodec(t, func(t *testing.T, sender string) {
		forEachCodec(t, func(t *testing.T, receiver string) { test(t, sender, receiver) })
	})
}

// A codec takes the buffers of the sender and of the receiver from its own pool. With raftlab's pool,
// codec=proto would hide what grpc-go's pool costs.
func TestEachCodecUsesItsOwnPool(t *testing.T) {
	if flag.Lookup("test.bench").Value.String() != "" {
		t.Skip("TestMain does not wrap the pools while benchmarks run")
	}
	const size = 1 << 20
	taken := func(pool mem.BufferPool) int64 { return pool.(*poisoningPool).bytesTaken.Load() }
	forEachLayout(t, func(t *testing.T, cfg Config) {
		forEachCodec(t, func(t *testing.T, codec string) {
			cfg.Codec = codec
			cfg.ChunkSize = 64 << 10
			a, b := startPair(t, cfg)
			ours := taken(bufferPool)
			stock := taken(mem.DefaultBufferPool())
			m := appendMessage(5, size)
			a.transport.Send([]*pb.Message{m})
			b.waitForEntries(t, m)
			ours = taken(bufferPool) - ours
			stock = taken(mem.DefaultBufferPool()) - stock

			if codec == CodecProto {
				assert.Zero(t, ours)
				assert.InEpsilon(t, 3*size, stock, 0.05, "to marshal, to receive and to unmarshal")
			} else {
				assert.InEpsilon(t, size, ours, 0.05, "to receive")
				assert.Zero(t, stock)
			}
		})
	})
}

// The conversions of codec=proto copy no data, except for the first fragment of an entry.
func TestProtoFrameSharesData(t *testing.T) {
	m := appendMessage(5, 100, 5000)
	frames, err := split(ChunkingFragment, nil, m, 1024)
	require.NoError(t, err)
	whole := fromProtoFrame(toProtoFrame(&frames[0]))
	assert.Same(t, &m.Entries[0].Data[0], &whole.Entries[0].Data[0])
	last := fromProtoFrame(toProtoFrame(&frames[len(frames)-1])).Fragment.Data[0]
	assert.Same(t, &m.Entries[1].Data[5000-1], &last[len(last)-1])
}

// codec=proto copies only the bytes of an entry that the later fragments have no room for, and needs no
// additional frame to achieve that.
func TestProtoFrameCopiesOnlyTheRemainder(t *testing.T) {
	copiedBytes := func(size, limit int) (copied, frameCount int) {
		m := appendMessage(5, size)
		frames, err := split(ChunkingFragment, nil, m, limit)
		require.NoError(t, err)
		e := m.Entries[0]
		require.Len(t, frames, fragmentCount(entrySize(e), limit))
		copied = size
		for i := range frames {
			require.LessOrEqual(t, frames[i].encodedSize(), limit)
			f := toProtoFrame(&frames[i]).GetFragment()
			if start := int(f.GetOffset()) - entryPrefixSize(e); start >= 0 && &f.GetData()[0] == &e.Data[start] {
				copied -= len(f.GetData())
			}
		}
		return copied, len(frames)
	}

	for _, limit := range []int{1 << 20, 4 << 20} {
		copied, _ := copiedBytes(4<<20, limit)
		assert.Less(t, copied, 1<<10, "limit %d", limit)
	}
	const limit = MinReceiveLimit
	for size := limit; size < 3*limit; size++ {
		copied, frameCount := copiedBytes(size, limit)
		room := (frameCount - 1) * maxFragmentData(limit, false)
		require.Equal(t, max(0, size-room), copied, "size %d", size)
	}
}

// No input makes a decoder panic, the result does not depend on how the input is divided into buffers,
// and codec=proto accepts no frame that breaks the rules of checkLayout.
func FuzzDecode(f *testing.F) {
	for _, m := range []*pb.Message{
		appendMessage(5, 10, 0, 300),
		appendMessage(0),
		{Type: pb.MsgHeartbeat.Enum(), Context: make([]byte, 8)},
	} {
		frames, err := split(ChunkingFragment, nil, m, 512)
		require.NoError(f, err)
		fillEnvelopes(frames)
		for i := range frames {
			f.Add(appendFrame(nil, &frames[i]), uint(7))
		}
	}
	f.Add([]byte{0x3a, 0x00}, uint(1))
	f.Fuzz(func(t *testing.T, b []byte, step uint) {
		if stock, _, err := decodeWith(codecs[CodecProto], b, len(b)+1); err == nil {
			require.LessOrEqual(t, len(stock.Header), MinReceiveLimit)
			require.False(t, len(stock.Entries) > 0 && stock.Fragment.Total > 0)
		}

		whole, _, err := decodeInPieces(b, len(b)+1)
		cut, _, cutErr := decodeInPieces(b, int(step%64)+1)
		if err != nil {
			require.ErrorContains(t, err, errMalformed.Error())
			require.Error(t, cutErr)
			return
		}
		require.NoError(t, cutErr)
		require.True(t, proto.Equal(toProtoFrame(&whole), toProtoFrame(&cut)), "in pieces: %+v, whole: %+v", cut, whole)
	})
}

func TestDecodeRejectsMalformedFrames(t *testing.T) {
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		require.NoError(t, err)
		return b
	}
	oneEntry := []*transportv1.Entry{{}}
	for name, b := range map[string][]byte{
		"truncated":             encode(&transportv1.Frame{Header: make([]byte, 9)})[:5],
		"malformed header":      encode(&transportv1.Frame{Header: []byte{0xff, 0xff}}),
		"entries in the header": encode(&transportv1.Frame{Header: encode(&pb.Message{Entries: []*pb.Entry{{}}})}),
		"snapshot":              encode(&transportv1.Frame{Header: encode(&pb.Message{Snapshot: &pb.Snapshot{}})}),
		"responses":             encode(&transportv1.Frame{Header: encode(&pb.Message{Responses: []*pb.Message{{}}})}),
		"malformed entry":       {0x32, 0x01, 0x1c},
		"empty fragment":        encode(&transportv1.Frame{Fragment: &transportv1.Fragment{}}),
		"long header": encode(&transportv1.Frame{
			Header: encode(&pb.Message{Context: make([]byte, MinReceiveLimit)}),
		}),
		"fragment and entries": encode(&transportv1.Frame{Fragment: &transportv1.Fragment{Total: 9}, Entries: oneEntry}),
	} {
		for codecName, codec := range codecs {
			_, _, err := decodeWith(codec, b, len(b))
			assert.Error(t, err, "codec=%s: %s", codecName, name)
		}
	}

	// These are valid protobuf, but no encoder writes them.
	fragmented := encode(&transportv1.Frame{Fragment: &transportv1.Fragment{Total: 9, Data: make([]byte, 700)}})
	for name, b := range map[string][]byte{
		"wrong wire type":      {0x08, 0x01},
		"fragment, then epoch": append(fragmented, 0x11, 0, 0, 0, 0, 0, 0, 0, 1),
	} {
		_, _, err := decodeInPieces(b, len(b))
		assert.ErrorContains(t, err, errMalformed.Error(), name)
	}
}

// The smallest entries are the empty ones that new leaders append.
func TestDecodeSmallestEntries(t *testing.T) {
	f := frame{Sequence: 1, Epoch: 7, From: 1, To: 2}
	for i := range uint64(100) {
		f.Entries = append(f.Entries, &pb.Entry{Term: new(i + 1), Index: new(i + 1)})
	}
	for name, codec := range codecs {
		back, _, err := decodeWith(codec, encodeWithAllCodecs(t, &f), 100)
		require.NoError(t, err, name)
		require.True(t, proto.Equal(toProtoFrame(&f), toProtoFrame(&back)), name)
	}
}

// The zero-copy codec passes the memory of large entries to gRPC, and allocates only a few times.
func TestZeroCopySharesLargeEntries(t *testing.T) {
	f := &frame{Entries: appendMessage(5, 100, minZeroCopySize, minZeroCopySize-1, 1<<20).Entries}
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

// Retaining one large entry must not pin a frame that holds many others.
func TestLargeEntriesAreDetached(t *testing.T) {
	for _, c := range []struct {
		sizes    []int
		detached bool
	}{
		{sizes: []int{minDetachedEntrySize}, detached: false},
		{sizes: []int{minDetachedEntrySize, minDetachedEntrySize / 4}, detached: false},
		{sizes: []int{minDetachedEntrySize, minDetachedEntrySize, minDetachedEntrySize}, detached: true},
		{sizes: []int{minDetachedEntrySize - 1, minDetachedEntrySize, minDetachedEntrySize}, detached: false},
	} {
		src := appendFrame(nil, &frame{Entries: appendMessage(5, c.sizes...).Entries})
		var f frame
		require.NoError(t, decodeFrame(src, nil, &f))
		before := f.Entries[0].Data[0]
		for i := range src {
			src[i]++
		}
		assert.Equal(t, c.detached, f.Entries[0].Data[0] == before, "entry sizes %v", c.sizes)
	}
}

// Decoding allocates three times: for the frame's bytes, the entries and the slice of entries.
func TestDecodeAllocations(t *testing.T) {
	for _, entries := range []int{1, 100, 1000} {
		sent := benchFrames(t, entries, 256, 1<<20)[0]
		arrived := mem.BufferSlice{mem.SliceBuffer(appendFrame(nil, &sent))}
		in := new(incomingFrame)
		f := new(frame)
		n := testing.AllocsPerRun(100, func() { mustDecode(t, in, arrived, f) })
		assert.LessOrEqual(t, n, 3.0, "allocations for a frame of %d entries", entries)
	}
}

// mustDecode decodes a frame from gRPC's buffers, but not the frame's header.
func mustDecode(t testing.TB, in *incomingFrame, arrived mem.BufferSlice, f *frame) {
	err := zeroCopyCodec{}.Unmarshal(arrived, in)
	if err == nil {
		err = decodeFrame(in.head, in.tail, f)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func benchFrames(b testing.TB, entries, size, limit int) []frame {
	sizes := make([]int, entries)
	for i := range sizes {
		sizes[i] = size
	}
	frames, err := split(ChunkingFragment, nil, appendMessage(1000, sizes...), limit)
	require.NoError(b, err)
	fillEnvelopes(frames)
	return frames
}

var benchShapes = []struct{ entries, size, limit int }{
	{entries: 1, size: 256, limit: 1 << 20},
	{entries: 4000, size: 256, limit: 1 << 20},
	{entries: 1, size: 1 << 20, limit: 2 << 20},
	{entries: 1, size: 1 << 20, limit: 1 << 20},
}

func forEachShape(b *testing.B, bench func(b *testing.B, frames []frame, dataSize int)) {
	for _, s := range benchShapes {
		frames := benchFrames(b, s.entries, s.size, s.limit)
		b.Run(fmt.Sprintf("entries=%d/entry-size=%d/frames=%d", s.entries, s.size, len(frames)), func(b *testing.B) {
			b.ReportAllocs()
			bench(b, frames, s.entries*s.size)
		})
	}
}

// BenchmarkEncode reports no MB/s, because large entries are passed by reference and never read.
func BenchmarkEncode(b *testing.B) {
	forEachShape(b, func(b *testing.B, frames []frame, _ int) {
		for b.Loop() {
			for i := range frames {
				out := encodeZeroCopy(&frames[i], minZeroCopySize)
				out.Free()
			}
		}
	})
}

// BenchmarkDecode measures the conversion of gRPC's buffers to messages that Raft can retain.
func BenchmarkDecode(b *testing.B) {
	forEachShape(b, func(b *testing.B, frames []frame, dataSize int) {
		b.SetBytes(int64(dataSize))
		encoded := make([]mem.BufferSlice, len(frames))
		for i := range frames {
			for part := range slices.Chunk(appendFrame(nil, &frames[i]), 16<<10) {
				encoded[i] = append(encoded[i], mem.SliceBuffer(part))
			}
		}
		in := new(incomingFrame)
		r := newReassembler()
		var f frame
		for b.Loop() {
			for _, parts := range encoded {
				mustDecode(b, in, parts, &f)
				m, err := decodeHeader(&f)
				if err == nil && f.Fragment.Total > 0 {
					_, err = r.addFragment(&f, m, time.Time{})
				}
				if err != nil {
					b.Fatal(err)
				}
				in.release()
			}
			r.forget(1)
		}
	})
}

// BenchmarkZeroCopyThreshold justifies minZeroCopySize. It encodes a frame with 1 MiB of equally
// sized entries, with and without copying them. Like gRPC, it then copies the result into a write
// buffer, one HTTP/2 frame at a time.
func BenchmarkZeroCopyThreshold(b *testing.B) {
	const http2Frame = 16 << 10
	for _, size := range []int{minZeroCopySize / 4, minZeroCopySize / 2, minZeroCopySize} {
		frames := benchFrames(b, (1<<20)/size-1, size, 2<<20)
		for _, threshold := range []int{1, math.MaxInt} {
			b.Run(fmt.Sprintf("entry-size=%d/zero-copy=%t", size, threshold == 1), func(b *testing.B) {
				b.SetBytes(int64(frames[0].encodedSize()))
				b.ReportAllocs()
				var parts [][]byte
				written := make([]byte, http2Frame)
				for b.Loop() {
					out := encodeZeroCopy(&frames[0], threshold)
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
