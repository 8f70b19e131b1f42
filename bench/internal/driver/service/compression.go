package service

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"raftlab/bench/target"
)

// decoders holds the supported values of HTTP's Content-Encoding and of grpc-encoding.
var decoders = map[string]func(dst, src []byte, limit int) ([]byte, error){
	"br":      fasthttp.AppendUnbrotliBytesWithLimit,
	"deflate": fasthttp.AppendInflateBytesWithLimit,
	"gzip":    fasthttp.AppendGunzipBytesWithLimit,
	"zstd":    fasthttp.AppendUnzstdBytesWithLimit,
}

// decompress decodes a response, and remembers its encoding for the report. A server may compress
// whether or not the request accepts that.
func (s *Service) decompress(encoding string, data []byte) ([]byte, error) {
	if encoding == "identity" || len(data) == 0 {
		return data, nil
	}
	decode := decoders[encoding]
	if decode == nil {
		return nil, target.Permanent(fmt.Errorf("the response has the encoding %q, but only these are supported: %s",
			encoding, strings.Join(slices.Sorted(maps.Keys(decoders)), ", ")))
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

// compressionNotes returns a note if any response has been compressed.
func (s *Service) compressionNotes() []string {
	encoding := s.encoding.Load()
	if encoding == nil {
		return nil
	}
	return []string{"the service compresses responses with " + *encoding + ", so latency includes decoding them"}
}
