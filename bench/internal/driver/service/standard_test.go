package service

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A server sees the same request from this package as from net/http, apart from the headers with
// which that client describes itself.
func TestRequestsMatchNetHTTP(t *testing.T) {
	type request struct {
		method, uri, host, body string
		length                  int64
		header                  http.Header
	}
	seen := make(chan request, 1)
	address := serveHTTP(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Header.Del("User-Agent")
		r.Header.Del("Accept-Encoding")
		seen <- request{r.Method, r.RequestURI, r.Host, string(body), r.ContentLength, r.Header}
	}))
	t.Setenv("TEST_PASSWORD", testPassword)
	standard := &http.Client{Transport: new(http.Transport)}
	defer standard.CloseIdleConnections()

	for _, tt := range []struct{ call, method, uri, contentType, body string }{
		{"PUT /kv/${key}", "PUT", "/kv/k", "application/octet-stream", "v"},
		{`POST /kv {"k": "${key}", "v": "${value.base64}"}`, "POST", "/kv", "application/json", `{"k": "k", "v": "dg=="}`},
		{"PATCH /kv/${key} v=${value}", "PATCH", "/kv/k", "application/x-www-form-urlencoded", "v=v"},
		{"POST /set?k=${key}&v=${value}", "POST", "/set?k=k&v=v", "", ""},
		{"GET /set/${key}/${value}", "GET", "/set/k/v", "", ""},
	} {
		c := newFixture(t, "headers: ['X-A: 1', 'X-A: 2']\nput: '"+tt.call+"'", address).set("user=me").client()
		require.NoError(t, c.Put(t.Context(), []byte("k"), []byte("v")))
		got := <-seen

		r, err := http.NewRequestWithContext(t.Context(), tt.method, "http://"+address+tt.uri, strings.NewReader(tt.body))
		require.NoError(t, err)
		r.Header["X-A"] = []string{"1", "2"}
		r.SetBasicAuth("me", testPassword)
		if tt.contentType != "" {
			r.Header.Set("Content-Type", tt.contentType)
		}
		response, err := standard.Do(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		assert.Equal(t, <-seen, got, tt.call)
	}
}

// The same holds for grpc-go, which grpcurl and ghz use.
func TestRequestsMatchGRPCGo(t *testing.T) {
	type request struct {
		method, message string
		metadata        metadata.MD
	}
	seen := make(chan request, 1)
	record := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		md.Delete("user-agent")
		md.Delete("grpc-accept-encoding")
		encoded, err := proto.Marshal(req.(proto.Message))
		seen <- request{info.FullMethod, string(encoded), md}
		return &kvv1.WriteResponse{}, err
	}
	address := serveGRPC(t, withoutReflection, grpc.UnaryInterceptor(record))
	conn, err := dial.To(address)
	require.NoError(t, err)
	defer conn.Close() //nolint:errcheck // fails only if it is called twice

	c := newFixture(t, grpcCalls+kvProto+"headers: ['X-A: 1', 'X-A: 2', 'x-b-bin: AP8=']", address).client()
	for _, size := range []int{0, 1, 2 << 10, 1 << 20} {
		value := bytes.Repeat([]byte{0xff}, size)
		require.NoError(t, c.Put(t.Context(), []byte("k"), value))
		got := <-seen

		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-a", "1", "x-a", "2", "x-b-bin", "\x00\xff")
		_, err := kvv1.NewKVClient(conn).Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: value})
		require.NoError(t, err)
		assert.Equal(t, <-seen, got, "%d bytes", size)
	}
}
