package builtin

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"

	"raftlab/bench/internal/load"
	"raftlab/internal/h2"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// mapStore is a KV server whose revisions are the sizes of the values.
type mapStore struct {
	kvv1.UnimplementedKVServer
	values sync.Map
}

func (s *mapStore) Put(_ context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	s.values.Store(string(req.GetKey()), req.GetValue())
	return &kvv1.WriteResponse{ModRevision: uint64(len(req.GetValue()))}, nil
}

func (s *mapStore) Get(_ context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	stored, found := s.values.Load(string(req.GetKey()))
	value, _ := stored.([]byte)
	return &kvv1.GetResponse{Found: found, Value: value, ModRevision: uint64(len(value))}, nil
}

// Values of all sizes survive a put and a get with calls=unary-raw, and the value of a get stays
// intact while other load clients make calls.
func TestRawCallerKeepsValuesIntact(t *testing.T) {
	lis := testutil.Listen(t)
	server := grpc.NewServer()
	kvv1.RegisterKVServer(server, new(mapStore))
	go server.Serve(lis) //nolint:errcheck // ends with the server
	defer server.Stop()
	conn := h2.NewClient(lis.Addr().String(), nil)
	defer conn.Close() //nolint:errcheck // always nil

	caller := newUnaryCaller(client.ReadLinearizable)
	other := newUnaryCaller(client.ReadLinearizable)
	for i, size := range []int{1 << 20, 1, minSharedValueSize, minSharedValueSize - 1, minSharedValueSize - 20} {
		key := fmt.Append(nil, "key", i)
		value := bytes.Repeat(key, size)[:size]
		written := caller.call(t.Context(), conn, &load.Op{Kind: load.Put, Key: key, Value: value})
		assert.Equal(t, load.Result{ModRevision: uint64(size)}, written)

		read := caller.call(t.Context(), conn, &load.Op{Kind: load.Get, Key: key})
		assert.NoError(t, other.call(t.Context(), conn, &load.Op{Kind: load.Get, Key: []byte("key0")}).Err)
		assert.NoError(t, read.Err)
		assert.Equal(t, uint64(size), read.ModRevision)
		assert.True(t, bytes.Equal(value, read.Value), "a value of %d bytes changed", size)
	}
	assert.Zero(t, caller.call(t.Context(), conn, &load.Op{Kind: load.Get, Key: []byte("missing")}))
	assert.Zero(t, caller.response, "a small response must be released at once")
}
