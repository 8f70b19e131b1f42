package service

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // raftbench has a registered compressor for gzip too
	"google.golang.org/grpc/metadata"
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

func (c namedCompressor) Do(w io.Writer, p []byte) error {
	compress := fasthttp.AppendGzipBytes
	if c == "br" {
		compress = fasthttp.AppendBrotliBytes
	}
	_, err := w.Write(compress(nil, p))
	return err
}

func TestCompressedGRPCResponses(t *testing.T) {
	serve := func(name string) string {
		//nolint:staticcheck // its successor asks the client first
		return serveGRPC(t, withReflection, grpc.RPCCompressor(namedCompressor(name)))
	}
	for encoding, source := range map[string]string{
		"gzip": grpcCalls,
		"br":   grpcCalls + "headers: ['grpc-accept-encoding: identity, br']",
	} {
		f := newFixture(t, source, serve(encoding))
		require.NoError(t, f.runCheck(), encoding)
		want := "the service compresses responses with " + encoding + ", so latency includes decoding them"
		assert.Equal(t, []string{want}, f.client().Notes())

		err := newFixture(t, source, serve("lz4")).runCheck()
		assertPermanent(t, err, "an encoding that was not accepted")
		require.ErrorContains(t, err, `"lz4"`)
		assert.NotContains(t, err.Error(), "https")
	}
}

func TestAcceptedGRPCEncodings(t *testing.T) {
	accepted := make(chan []string, 1)
	address := serveGRPC(t, withoutReflection, onCall(func(ctx context.Context) error {
		accepted <- metadata.ValueFromIncomingContext(ctx, acceptEncodingKey)
		return nil
	}))
	for header, want := range map[string][]string{"": {"gzip"}, "gzip": {"gzip"}, "br": {"gzip", "br"}} {
		require.NoError(t, tryPut(t, grpcCalls+kvProto+"headers: ['grpc-accept-encoding: "+header+"']", address))
		assert.Equal(t, want, <-accepted, header)
	}
}
