package service

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"google.golang.org/grpc"
)

func TestCompressedHTTPResponses(t *testing.T) {
	for encoding, compress := range map[string]func(dst, src []byte) []byte{
		"gzip": fasthttp.AppendGzipBytes, "GZIP": fasthttp.AppendGzipBytes, "deflate": fasthttp.AppendDeflateBytes,
		"br": fasthttp.AppendBrotliBytes, "zstd": fasthttp.AppendZstdBytes,
		"gzip, br": func(dst, src []byte) []byte {
			return fasthttp.AppendBrotliBytes(dst, fasthttp.AppendGzipBytes(nil, src))
		},
	} {
		store, _ := newHTTPStore()
		address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			plain := httptest.NewRecorder()
			store.ServeHTTP(plain, r)
			w.Header().Set("Content-Encoding", encoding)
			w.WriteHeader(plain.Code)
			_, _ = w.Write(compress(nil, plain.Body.Bytes()))
		}))
		f := newFixture(t, rawCalls, address)
		require.NoError(t, f.runCheck(), encoding)
		assert.Len(t, f.client().Notes(), 1, encoding)
	}
}

// namedCompressor compresses every response, whether or not the client accepts that.
type namedCompressor string

func (c namedCompressor) Type() string { return string(c) }

func (namedCompressor) Do(w io.Writer, p []byte) error {
	_, err := w.Write(fasthttp.AppendGzipBytes(nil, p))
	return err
}

func TestCompressedGRPCResponses(t *testing.T) {
	serve := func(name string) string {
		//nolint:staticcheck // its successor asks the client first
		return serveGRPC(t, withReflection, grpc.RPCCompressor(namedCompressor(name)))
	}
	f := newFixture(t, grpcCalls, serve("gzip"))
	require.NoError(t, f.runCheck())
	assert.Equal(t, []string{"the service compresses responses with gzip, so latency includes decoding them"},
		f.client().Notes())

	err := newFixture(t, grpcCalls, serve("lz4")).runCheck()
	assertPermanent(t, err, `the encoding "lz4"`)
	assert.NotContains(t, err.Error(), "https")
}
