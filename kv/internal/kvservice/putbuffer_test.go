package kvservice

import (
	"bytes"
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// countingPool counts the buffers that are in use.
type countingPool struct{ inUse int }

func (p *countingPool) Get(length int) *[]byte {
	p.inUse++
	return new(bytes.Repeat([]byte{0xdb}, length))
}

func (p *countingPool) Put(*[]byte) { p.inUse-- }

// callPut calls the Put handler as grpc-go does, with the concatenation of the encoded requests.
func callPut(ctx context.Context, t *testing.T, s *Service, pool mem.BufferPool, requests ...*kvv1.PutRequest) error {
	t.Helper()
	var data mem.BufferSlice
	for _, req := range requests {
		encoded, err := proto.Marshal(req)
		require.NoError(t, err)
		data = append(data, mem.SliceBuffer(encoded))
	}
	put := kvcodec.WithPutBuffers(kvv1.KV_ServiceDesc, pool).Methods[0]
	require.Equal(t, "Put", put.MethodName)
	_, err := put.Handler(s, ctx, func(v any) error { return kvcodec.New().Unmarshal(data, v) }, nil)
	return err
}

// A large put reaches the replica encoded around the value that was received, unless its fields are
// in an unusual order.
func TestLargePutIsEncodedInPlace(t *testing.T) {
	key := []byte("key")
	value := bytes.Repeat([]byte("value"), 1<<20)
	session := &kvv1.SessionCommand{SessionId: math.MaxUint64, Sequence: math.MaxUint64, Acknowledged: math.MaxUint64 - 1}
	for name, test := range map[string]struct {
		requests []*kvv1.PutRequest
		inPlace  bool
	}{
		"large":       {requests: []*kvv1.PutRequest{{Key: key, Value: value}}, inPlace: true},
		"session":     {requests: []*kvv1.PutRequest{{Key: key, Value: value, Session: session}}, inPlace: true},
		"small":       {requests: []*kvv1.PutRequest{{Key: key, Value: value[:100]}}},
		"value first": {requests: []*kvv1.PutRequest{{Value: value}, {Key: key}}},
		"two values":  {requests: []*kvv1.PutRequest{{Key: key, Value: []byte("old")}, {Value: value}}},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := newTestService(t)
			var w replica.Write
			f.admit = func(writes []replica.Write) error {
				w = writes[0]
				return replica.ErrOverloaded // the buffer then stays out of the pool
			}
			require.Error(t, callPut(t.Context(), t, s, new(countingPool), test.requests...))

			assert.Equal(t, key, w.Command.Key)
			assert.True(t, bytes.HasPrefix(value, w.Command.Value) && len(w.Command.Value) >= 100, "the value changed")
			require.Equal(t, test.inPlace, w.Encoded != nil)
			if test.inPlace {
				assert.True(t, bytes.Equal(kv.AppendCommand(nil, &w.Command), w.Encoded[kv.HeaderSize:]), "the encoding differs")
				assert.Same(t, &w.Command.Value[0], &w.Encoded[bytes.Index(w.Encoded, value)])
			}
		})
	}
}

// A buffer returns to the pool when its write has succeeded, but not while the replica may still
// read it.
func TestPutBufferOutlivesCanceledCall(t *testing.T) {
	s, f := newTestService(t)
	pool := new(countingPool)
	req := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
	require.NoError(t, callPut(t.Context(), t, s, pool, req))
	assert.Zero(t, pool.inUse)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.hold = true
	f.admit = func([]replica.Write) error {
		cancel()
		return nil
	}
	require.Error(t, callPut(ctx, t, s, pool, req))
	assert.Equal(t, 1, pool.inUse)
	assert.True(t, f.held[0].Canceled.Load(), "the replica may abort the write")
}
