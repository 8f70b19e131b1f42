package service

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	grpcCalls = "put: raftlab.kv.v1.KV/Put\nget: raftlab.kv.v1.KV.Get\n"
	kvProto   = "proto: ../../../../proto/raftlab/kv/v1/kv.proto\n"
)

type grpcStore struct {
	kvv1.UnimplementedKVServer

	data memory
}

func (s *grpcStore) Put(ctx context.Context, r *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	if token := metadata.ValueFromIncomingContext(ctx, "x-token"); len(token) > 0 {
		return nil, status.Errorf(codes.PermissionDenied, "bad token %s", token[0])
	}
	s.data.put(string(r.GetKey()), string(r.GetValue()))
	return &kvv1.WriteResponse{}, nil
}

func (s *grpcStore) Get(_ context.Context, r *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	value, found := s.data.get(string(r.GetKey()))
	return &kvv1.GetResponse{Value: []byte(value), Found: found}, nil
}

func serveGRPC(t *testing.T, register func(reflection.GRPCServer), options ...grpc.ServerOption) string {
	server := grpc.NewServer(options...)
	register(server)
	listener := testutil.Listen(t)
	go func() { _ = server.Serve(listener) }() // until Stop
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

func withoutReflection(s reflection.GRPCServer) { kvv1.RegisterKVServer(s, new(grpcStore)) }

func withReflection(s reflection.GRPCServer) {
	withoutReflection(s)
	reflection.Register(s)
}

func TestGRPCCheck(t *testing.T) {
	address := serveGRPC(t, withReflection)
	require.NoError(t, newFixture(t, grpcCalls, address).runCheck())
	const put = "put: raftlab.kv.v1.KV/Put\n"
	for source, want := range map[string]string{
		"put: kv.KV/Put":                                       "there is no service kv.KV among [grpc.reflection",
		put + "get: raftlab.kv.v1.KV/Read":                     "line 2: get: raftlab.kv.v1.KV has no method Read (it has ",
		put + "get: raftlab.kv.v1.KV/Put":                      "set value-at to the path of the value",
		put + "get: raftlab.kv.v1.KV/Stream":                   "only unary RPCs",
		"put: raftlab.kv.v1.KV/Get":                            `has no field "value"`,
		grpcCalls + "value-at: found":                          "has the type bool",
		grpcCalls + "headers: ['X-Token: dark-horse']":         "bad token REDACTED",
		put + `get: 'raftlab.kv.v1.KV/Get {"key": "a${key}"}'`: "does not find the key",
	} {
		assertPermanent(t, newFixture(t, source, address).runCheck(), want)
	}

	plain := serveGRPC(t, withoutReflection)
	assertPermanent(t, newFixture(t, grpcCalls, plain).runCheck(), "does not offer reflection: set proto")
	c := newFixture(t, grpcCalls+kvProto, plain).client()
	for _, size := range []int{0, 1, 2 << 10, 1 << 20} {
		want := strings.Repeat("\xff", size)
		require.NoError(t, c.Put(t.Context(), []byte("k"), []byte(want)))
		value, found, err := c.Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		assert.True(t, found)
		assert.Equal(t, want, string(value))
	}
}

func TestGRPCOverTLS(t *testing.T) {
	config, settings := mutualTLS(t)
	address := serveGRPC(t, withoutReflection, grpc.Creds(credentials.NewTLS(config)))
	testTLS(t, grpcCalls+kvProto, "https", address, settings)
}

// A server may wait for the end of the request stream before it starts a unary handler.
func TestRequestHalfCloses(t *testing.T) {
	handler := grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		assert.NoError(t, stream.RecvMsg(new(kvv1.PutRequest)))
		assert.ErrorIs(t, stream.RecvMsg(new(kvv1.PutRequest)), io.EOF)
		return stream.SendMsg(&kvv1.WriteResponse{})
	})
	c := newFixture(t, grpcCalls+kvProto, serveGRPC(t, func(reflection.GRPCServer) {}, handler)).client()
	for _, size := range []int{1, 1 << 20} {
		require.NoError(t, c.Put(testutil.Context(t), []byte("k"), make([]byte, size)))
	}
}

const nestedProto = `proto: |
  syntax = "proto3";
  import "missing.proto";
  service S { rpc M(A) returns (A); }
  message A {
    int32 n = 1; repeated B list = 2; map<string, B> by_key = 3;
    int64 id = 4; sint64 zigzag = 5; fixed64 fixed = 6; string error = 7;
  }
  message B { string text = 1; bytes data = 2; bool on = 3; }
`

// A filled template decodes to the message that protojson makes, whatever the lengths.
func TestRequestTemplate(t *testing.T) {
	c := newFixture(t, nestedProto+`error-at: error
get: 'S/M {"id": ${key}}'
value-at: list.1.data
put: >-
  S/M {"n": 7, "list": [{"on": true}, {"text": "k/${key}", "data": "${value}"}],
  "byKey": {"${key}": {"text": "${value.base64}"}}, "id": ${key}, "zigzag": "${key}", "fixed": ${key.number}}
`, "127.0.0.1:1").client()
	assert.False(t, c.NeedsText())
	put, get := c.put.(*grpcCall), c.get.(*grpcCall)
	for _, size := range []int{1, 100, 127, 128, 20_000} {
		a := arguments{key: []byte("12"), value: []byte(strings.Repeat("\xff", size))}
		encoded := put.request.append(nil, &a)
		got, want := dynamicpb.NewMessage(put.response), dynamicpb.NewMessage(put.response)
		require.NoError(t, proto.Unmarshal(encoded, got))
		require.NoError(t, protojson.Unmarshal(fmt.Appendf(nil, `{"n": 7, "id": %d, "zigzag": %[1]d, "fixed": %[1]d,
			"list": [{"on": true}, {"text": "k/12", "data": %q}], "byKey": {"12": {"text": %[2]q}}}`,
			keyNumber(a.key), base64.StdEncoding.EncodeToString(a.value)), want))
		assert.True(t, proto.Equal(want, got), "%d bytes", size)

		r, err := get.decode(encoded)
		require.NoError(t, err)
		assert.Equal(t, reply{data: a.value, found: true}, r)
	}
	_, err := put.decode([]byte("\x3a\x04full")) // field 7
	require.ErrorContains(t, err, `"error":"full"`)

	text := newFixture(t, nestedProto+`put: 'S/M {"id": ${key}, "error": "${value}"}'`, "127.0.0.1:1")
	assert.True(t, text.client().NeedsText())
	small := newFixture(t, nestedProto+`put: 'S/M {"n": ${key}, "error": "${value}"}'`, "127.0.0.1:1")
	assertPermanent(t, small.runCheck(), "too small to keep the run's keys apart")
}

// A range without an end may reach to the last key of the store.
func TestRangeIsNeverLeftOpen(t *testing.T) {
	const source = `proto: |
  syntax = "proto3";
  service S { rpc Put(Pair) returns (Pair); rpc DeleteRange(Range) returns (Range); }
  message Pair { bytes key = 1; bytes value = 2; }
  message Range { bytes start_key = 1; bytes end_key = 2; }
put: S/Put
`
	assertPermanent(t, newFixture(t, source+"delete: S/DeleteRange", "127.0.0.1:1").runCheck(), `has no field "key"`)
	c := newFixture(t, source+"delete-prefix: S/DeleteRange", "127.0.0.1:1").client()
	request := c.deletePrefix.(*grpcCall).request.append(nil, &arguments{key: []byte("a"), end: []byte("b")})
	assert.Equal(t, "\x12\x01b\x0a\x01a", string(request))
}
