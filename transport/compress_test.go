package transport

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

var compressions = []string{CompressionNone, CompressionGzip, CompressionZstd}

func compressed(t testing.TB, name string, writes ...[]byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := encoding.GetCompressor(name).Compress(&out)
	for _, p := range writes {
		if err == nil {
			_, err = w.Write(p)
		}
	}
	if err == nil {
		err = w.Close()
	}
	require.NoError(t, err, "%s", name)
	return out.Bytes()
}

func inflated(t testing.TB, name string, b []byte) ([]byte, error) {
	t.Helper()
	r, err := encoding.GetCompressor(name).Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	if c, ok := r.(io.Closer); ok {
		defer c.Close() //nolint:errcheck // only read
	}
	return io.ReadAll(r)
}

// An incompressible frame of the size MaxFrameSize passes the limit, however gRPC splits it
// into writes.
func TestFrameLimit(t *testing.T) {
	testutil.SkipIfShort(t)
	rapid.Check(t, func(r *rapid.T) {
		name := rapid.SampledFrom(compressions[1:]).Draw(r, "compression")
		limit := rapid.OneOf(rapid.IntRange(MinReceiveLimit, 4096), rapid.IntRange(MinReceiveLimit, 3<<20)).Draw(r, "limit")
		data := randomBytes(MaxFrameSize(name, limit), rapid.Uint64().Draw(r, "seed"))
		cut := rapid.IntRange(0, len(data)).Draw(r, "cut")
		b := compressed(t, name, data[:cut/2], data[cut/2:cut], data[cut:])
		require.LessOrEqual(t, len(b), limit, "%s: %d bytes become %d, limit %d", name, len(data), len(b), limit)
		back, err := inflated(t, name, b)
		require.NoError(t, err, "%s: %d bytes come back as %d (%v)", name, len(data), len(back), err)
		require.True(t, bytes.Equal(back, data), "%s: %d bytes come back as %d (%v)", name, len(data), len(back), err)
	})
	n := MaxFrameSize(CompressionNone, 4096)
	assert.Equal(t, 4096, n, "%d of 4096 bytes without compression", n)
}

// Compressible messages need fewer bytes on the network, and incompressible ones stay
// within the limit. All messages arrive, with every strategy that supports their size.
func TestCompressionOverRealLimit(t *testing.T) {
	const limit = 4096
	for _, kind := range []string{PeerTransportStream, PeerTransportUnary} {
		for _, name := range compressions {
			for _, chunking := range []string{ChunkingFragment, ChunkingReactive} {
				t.Run(fmt.Sprintf("%s/%s/%s", kind, name, chunking), func(t *testing.T) {
					a, b := pair(t, Config{PeerTransport: kind, Chunking: chunking, Compression: name, MaxMessageSize: limit, ChunkSize: limit})
					fits := int(MaxEntrySize(ChunkingNone, MaxFrameSize(name, limit)))
					var sent []*pb.Message
					send := func(random bool, sizes ...int) {
						m := appendMessage(uint64(len(sent))*5, sizes...)
						for i, e := range m.Entries {
							if !random {
								e.Data = bytes.Repeat([]byte("value"), sizes[i]/5)
							}
						}
						sent = append(sent, m)
						a.transport.Send([]*pb.Message{m})
					}
					send(false, 2000)
					send(false, 2000, 2000, 2000, 2000) // above the limit only before compression
					b.receives(t, sent...)
					wire, encoded := a.stat().WireBytesSent.Load(), a.stat().FrameBytes.Snapshot().Sum
					send(true, fits-20)
					send(true, 1000, 1000, 1000, 1000, 1000)
					exact := appendMessage(25)
					exact.Entries = []*pb.Entry{entryOf(26, fits)}
					a.transport.Send([]*pb.Message{exact})
					b.receives(t, append(sent, exact)...)
					s, refusals := a.stat(), uint64(0)
					if chunking == ChunkingReactive {
						refusals = 1
					}
					assert.Equal(t, traffic{messages: s.MessagesSent.Load(), refusals: refusals}, a.traffic(t, 2))
					if name == CompressionNone {
						frames := s.FrameBytes.Snapshot()
						assert.Equal(t, frames.Sum+grpcHeaderSize*frames.Count(), s.WireBytesSent.Load())
					} else if wire == 0 || wire*4 > encoded {
						t.Errorf("%d bytes took %d on the wire", encoded, wire)
					}
				})
			}
		}
	}
}

// A node refuses a message that decompresses to more than the limit, and stays up. The size
// declared by a stream can't make the decoder allocate memory.
func TestDecompressionBomb(t *testing.T) {
	a, b := pair(t, Config{MaxMessageSize: 64 << 10, ChunkSize: 64 << 10})
	for _, name := range compressions[1:] {
		frame := &transportv1.Frame{Header: make([]byte, 16<<20)}
		_, err := raw(t, b).Send(t.Context(), frame, grpc.UseCompressor(name))
		limit, ok := parseSizeRejection(err)
		require.Equal(t, codes.ResourceExhausted, status.Code(err), "%s: %v", name, err)
		require.True(t, ok, "%s: %v", name, err)
		require.Equal(t, 64<<10, limit, "%s: %v", name, err)
	}
	a.transport.Send([]*pb.Message{heartbeat(1, 2)})
	b.await(t, "a heartbeat afterwards", func() bool { return len(b.stepped) == 1 })

	large := randomBytes(8<<20, 1)
	var window bytes.Buffer
	w, err := zstd.NewWriter(&window, zstd.WithWindowSize(8<<20), zstd.WithEncoderConcurrency(1))
	if err == nil {
		_, err = w.Write(large)
	}
	if err == nil {
		err = w.Close()
	}
	require.NoError(t, err)
	got, err := inflated(t, CompressionZstd, window.Bytes())
	require.Error(t, err, "%d bytes through a window that is too large (%v)", len(got), err)
	require.LessOrEqual(t, len(got), 0, "%d bytes through a window that is too large (%v)", len(got), err)
}
