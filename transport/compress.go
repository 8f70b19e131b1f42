package transport

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/stats"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// zstdWindow bounds the memory that a zstd header can make the decoder allocate.
const zstdWindow = 512 << 10

// compressors are by name. gRPC's own package for gzip is not used, because importing it registers it.
var compressors = map[string]*compressor{
	CompressionGzip: {
		name:      CompressionGzip,
		newWriter: func() (resettableWriter, error) { return gzip.NewWriter(nil), nil },
		newReader: func() (resettableReader, error) { return new(gzip.Reader), nil },
	},
	CompressionZstd: {
		name: CompressionZstd,
		newWriter: func() (resettableWriter, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
				zstd.WithWindowSize(zstdWindow), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		},
		newReader: func() (resettableReader, error) {
			return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
				zstd.WithDecoderMaxWindow(zstdWindow))
		},
	},
}

type resettableWriter interface {
	io.WriteCloser
	Reset(io.Writer)
}

type resettableReader interface {
	io.Reader
	Reset(io.Reader) error
}

// compressor is an encoding.Compressor. It reuses writers and readers, which hold large tables, and starts no
// goroutine. gRPC stops decompressing a message one byte above the port's receive limit.
type compressor struct {
	name      string
	newWriter func() (resettableWriter, error)
	newReader func() (resettableReader, error)

	writers, readers sync.Pool
}

func (c *compressor) Name() string { return c.name }

func (c *compressor) Compress(to io.Writer) (io.WriteCloser, error) {
	w, ok := c.writers.Get().(*pooledWriter)
	if !ok {
		inner, err := c.newWriter()
		if err != nil {
			return nil, err
		}
		w = &pooledWriter{inner, &c.writers}
	}
	w.Reset(to)
	return w, nil
}

func (c *compressor) Decompress(from io.Reader) (io.Reader, error) { return c.open(from) }

func (c *compressor) open(from io.Reader) (io.ReadCloser, error) {
	r, ok := c.readers.Get().(*pooledReader)
	if !ok {
		inner, err := c.newReader()
		if err != nil {
			return nil, err
		}
		r = &pooledReader{inner, &c.readers}
	}
	if err := r.Reset(from); err != nil {
		return nil, err
	}
	return r, nil
}

type pooledWriter struct {
	resettableWriter
	pool *sync.Pool
}

// Close completes the compressed message. gRPC doesn't use the writer afterwards.
func (w *pooledWriter) Close() error {
	err := w.resettableWriter.Close()
	w.pool.Put(w)
	return err
}

type pooledReader struct {
	resettableReader
	pool *sync.Pool
}

// Close is called by gRPC when it has read the message.
func (r *pooledReader) Close() error {
	r.pool.Put(r)
	return nil
}

// compressOption returns the option of a connection whose messages are compressed. If the process hasn't registered
// the compressor (see ConfigureGRPC), it uses gRPC's older interface, which is the only one that works per connection.
func compressOption(name string) grpc.DialOption {
	if encoding.GetCompressor(name) != nil {
		return grpc.WithDefaultCallOptions(grpc.UseCompressor(name))
	}
	return grpc.WithCompressor(localCompressor{compressors[name]}) //nolint:staticcheck // see above
}

// ServerOptions returns the options that the server of the peer port needs.
func (t *Transport) ServerOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.ForceServerCodecV2(ServerCodec())}
	if c := compressors[t.cfg.Compression]; c != nil && encoding.GetCompressor(c.name) == nil {
		local := localDecompressor{c, int64(t.cfg.MaxMessageSize)}
		options = append(options, grpc.RPCDecompressor(local)) //nolint:staticcheck // see compressOption
	}
	return options
}

// localCompressor is a grpc.Compressor.
type localCompressor struct{ *compressor }

func (c localCompressor) Type() string { return c.name }

func (c localCompressor) Do(to io.Writer, message []byte) error {
	w, err := c.Compress(to)
	if err != nil {
		return err
	}
	_, err = w.Write(message)
	return errors.Join(err, w.Close())
}

// localDecompressor is a grpc.Decompressor. It stops one byte above the receive limit, and gRPC rejects the message.
type localDecompressor struct {
	*compressor
	limit int64
}

func (d localDecompressor) Type() string { return d.name }

func (d localDecompressor) Do(from io.Reader) ([]byte, error) {
	r, err := d.open(from)
	if err != nil {
		return nil, err
	}
	defer r.Close() //nolint:errcheck // always nil
	return io.ReadAll(io.LimitReader(r, d.limit+1))
}

// MaxFrameSize returns the largest encoded frame, in bytes, that always passes a gRPC receive
// limit. gRPC applies the limit before and after decompression, and compression makes
// incompressible bytes longer by the headers of stored blocks.
func MaxFrameSize(compression string, receiveLimit int) int {
	if compression == CompressionNone || compression == "" || receiveLimit <= 0 {
		return receiveLimit
	}
	// Headers and trailers of a message, and gzip's worst case: 5 bytes per 16 KiB.
	return receiveLimit - 64 - receiveLimit/2048
}

// grpcHeaderSize is the length of gRPC's header of each message, in bytes.
const grpcHeaderSize = 5

// wireCounter is a stats.Handler that counts compressed bytes. Only connections with
// compression use it, because it makes gRPC allocate.
type wireCounter struct{ count *peerCounters }

func (wireCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (wireCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (wireCounter) HandleConn(context.Context, stats.ConnStats) {}

func (w wireCounter) HandleRPC(_ context.Context, s stats.RPCStats) {
	out, ok := s.(*stats.OutPayload)
	if !ok {
		return
	}
	switch out.Payload.(type) {
	case *Frame, *transportv1.Frame:
		w.count.WireBytesSent.Add(uint64(out.WireLength))
	}
}
