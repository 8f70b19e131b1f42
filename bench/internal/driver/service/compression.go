package service

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
	"google.golang.org/grpc"
	grpcencoding "google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/metadata"

	"raftlab/bench/target"
)

// decoders holds the supported values of HTTP's Content-Encoding and of grpc-encoding.
var decoders = map[string]func(dst, src []byte, limit int) ([]byte, error){
	"br":      fasthttp.AppendUnbrotliBytesWithLimit,
	"deflate": fasthttp.AppendInflateBytesWithLimit,
	"gzip":    fasthttp.AppendGunzipBytesWithLimit,
	"zstd":    fasthttp.AppendUnzstdBytesWithLimit,
}

func supportedEncodings() string { return strings.Join(slices.Sorted(maps.Keys(decoders)), ", ") }

// decompress decodes a response, and remembers its encoding for the report. A server may compress
// whether or not the request accepts that.
func (s *Service) decompress(encoding string, data []byte) ([]byte, error) {
	if encoding == "identity" || len(data) == 0 {
		return data, nil
	}
	decode := decoders[encoding]
	if decode == nil {
		return nil, target.Permanent(fmt.Errorf("the response has the encoding %q, but only these are supported: %s",
			encoding, supportedEncodings()))
	}
	if s.encoding.Load() == nil {
		s.encoding.Store(&encoding)
	}
	decoded, err := decode(nil, data, maxResponseSize)
	if err != nil {
		return nil, fmt.Errorf("decoding the response from %s: %w", encoding, err)
	}
	return decoded, nil
}

const acceptEncodingKey = "grpc-accept-encoding"

// unacceptedEncodingMessages matches grpc-go's errors for a response that it cannot decode. Their
// code is Internal, like that of many errors that a retry can fix.
var unacceptedEncodingMessages = regexp.MustCompile(
	`code = Internal desc = grpc: (Decompressor is not installed|peer compressed the response)`)

// decompressionOptions makes a gRPC connection decode one encoding: the first supported one that md
// accepts, or else gzip. It removes that entry from md if grpc-go will send it.
//
// grpc-go's registry of compressors won't do, because it does not tell whether a response was
// compressed, and the nodes in this process would accept whatever is added to it.
func (s *Service) decompressionOptions(md metadata.MD) []grpc.DialOption {
	encoding := "gzip"
	for name := range strings.SplitSeq(strings.Join(md[acceptEncodingKey], ","), ",") {
		if name = strings.TrimSpace(name); decoders[name] != nil {
			encoding = name
			break
		}
	}
	//nolint:staticcheck // grpc-go supports it throughout 1.x, and its successor is the registry
	options := []grpc.DialOption{grpc.WithDecompressor(grpcDecompressor{service: s, encoding: encoding})}
	// grpc-go advertises all registered compressors, unless it is given at least one of them.
	if grpcencoding.GetCompressor(encoding) != nil {
		delete(md, acceptEncodingKey)
		options = append(options, grpc.WithDefaultCallOptions(experimental.AcceptCompressors(encoding)))
	}
	return options
}

// grpcDecompressor decodes the gRPC responses that have one encoding.
type grpcDecompressor struct {
	service  *Service
	encoding string
}

// Type implements grpc.Decompressor.
func (d grpcDecompressor) Type() string { return d.encoding }

// Do implements grpc.Decompressor.
func (d grpcDecompressor) Do(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return d.service.decompress(d.encoding, data)
}

// compressionNotes returns a note if any response has been compressed.
func (s *Service) compressionNotes() []string {
	encoding := s.encoding.Load()
	if encoding == nil {
		return nil
	}
	return []string{"the service compresses responses with " + *encoding + ", so latency includes decoding them"}
}
