package kvcodec

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// checkMatchesStockCodec checks that the client port's codec accepts the same requests as the stock
// codec, and decodes them identically.
func checkMatchesStockCodec(t interface{ Fatalf(string, ...any) }, data []byte) {
	codec := New()
	for _, m := range []func() proto.Message{
		func() proto.Message { return new(kvv1.StreamRequest) },
		func() proto.Message { return new(kvv1.PutRequest) },
		func() proto.Message { return new(kvv1.BatchRequest) },
		func() proto.Message { return new(kvv1.GetRequest) },
	} {
		want := m()
		wantErr := proto.Unmarshal(data, want)
		for _, buffers := range []int{1, 2} {
			got := m()
			var arrived mem.BufferSlice
			for part := range slices.Chunk(bytes.Clone(data), len(data)/buffers+1) {
				arrived = append(arrived, mem.SliceBuffer(part))
			}
			err := codec.Unmarshal(arrived, got)
			if (err == nil) != (wantErr == nil) {
				t.Fatalf("%T of %x: %v, but the stock codec returns %v", got, data, err, wantErr)
			}
			for _, b := range arrived { // the pool reuses the memory
				clear(b.(mem.SliceBuffer))
			}
			if err == nil && !proto.Equal(got, want) {
				t.Fatalf("%T of %x in %d buffers:\n%v\nbut the stock codec decodes\n%v", got, data, buffers, got, want)
			}
		}
	}
}

func TestMatchesStockCodec(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		some := rapid.SliceOfN(rapid.Byte(), 0, 20)
		stream := &kvv1.StreamRequest{}
		for range rapid.IntRange(0, 5).Draw(rt, "operations") {
			stream.Operations = append(stream.Operations, &kvv1.Operation{
				Id: rapid.Uint64().Draw(rt, "id"), Kind: kvv1.OperationKind(rapid.Int32().Draw(rt, "kind")),
				Key: some.Draw(rt, "key"), Value: some.Draw(rt, "value"), Expect: some.Draw(rt, "expect"),
				ExpectAbsent: rapid.Bool().Draw(rt, "absent"), Consistency: kvv1.Consistency(rapid.Int32().Draw(rt, "consistency")),
				Session: rapid.SampledFrom([]*kvv1.SessionCommand{nil, {}, {SessionId: 1, Sequence: 2}}).Draw(rt, "session"),
			})
		}
		put := &kvv1.PutRequest{Key: some.Draw(rt, "key"), Value: some.Draw(rt, "value")}
		if rapid.Bool().Draw(rt, "session") {
			put.Session = &kvv1.SessionCommand{SessionId: 1, Sequence: 2, Acknowledged: 1}
		}
		for _, m := range []proto.Message{stream, put} {
			data, err := proto.Marshal(m)
			require.NoError(rt, err)
			checkMatchesStockCodec(rt, data)
			checkMatchesStockCodec(rt, append(data, data...)) // exercises the merging of repeated fields
			checkMatchesStockCodec(rt, append(data, some.Draw(rt, "more")...))
			checkMatchesStockCodec(rt, data[:rapid.IntRange(0, len(data)).Draw(rt, "cut")])
		}
	})
}

func FuzzClientCodec(f *testing.F) {
	data, err := proto.Marshal(&kvv1.StreamRequest{Operations: []*kvv1.Operation{
		{Id: 1, Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte("key"), Value: []byte("value")},
		{Id: 2, Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte("key"), ExpectAbsent: true},
	}})
	require.NoError(f, err)
	f.Add(data)
	f.Add([]byte{10, 2, 10, 0})
	f.Fuzz(func(t *testing.T, data []byte) { checkMatchesStockCodec(t, data) })
}

// An encoded response references large values instead of copying them, and coalesces everything
// else into few buffers.
func TestLargeValuesAreNotCopied(t *testing.T) {
	large := bytes.Repeat([]byte("v"), MaxCopiedValueSize+1)
	results := []*kvv1.Result{
		{}, {Id: 1, Value: []byte("small")}, {Id: 2, Value: large}, {Id: 3}, {Id: 4, Value: large}, {Id: 5},
	}
	for want, got := range map[proto.Message]proto.Message{
		&kvv1.GetResponse{Revision: 1, ModRevision: 2, Found: true, Value: large}: &kvv1.GetResponse{},
		&kvv1.CompareAndSwapResponse{Revision: 1, Value: large}:                   &kvv1.CompareAndSwapResponse{},
		&kvv1.StreamResponse{Results: results}:                                    &kvv1.StreamResponse{},
		&kvv1.BatchResponse{Revision: 1, Results: results}:                        &kvv1.BatchResponse{},
		&kvv1.ScanResponse{Revision: 1, NextPageToken: []byte("t"), Items: []*kvv1.KeyValue{
			{Key: []byte("a"), Version: 1, Value: large}, {Key: []byte("b"), Value: []byte("small")},
		}}: &kvv1.ScanResponse{},
	} {
		data, err := New().Marshal(want)
		require.NoError(t, err)
		if err := proto.Unmarshal(data.Materialize(), got); err != nil || !proto.Equal(got, want) ||
			data.Len() != proto.Size(want) {
			t.Errorf("%T of %d bytes in %d, %v", got, proto.Size(want), data.Len(), err)
		}
		assert.True(t, &data[1].ReadOnlyData()[0] == &large[0], "%T copies the value", got)
		assert.LessOrEqual(t, len(data), 5, "buffers of %T", got)
	}
}
