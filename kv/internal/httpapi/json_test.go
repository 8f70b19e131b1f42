package httpapi

import (
	"bytes"
	"net/http/httptest"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// JSON responses are encoded as they are sent, so slow clients don't hold copies of large values.
func TestJSONDoesNotCopyLargeValues(t *testing.T) {
	large := bytes.Repeat([]byte("v"), 8<<20)
	other := bytes.Repeat([]byte("w"), 1026)
	results := []*kvv1.Result{{Id: 1, Value: large}, {Id: 2, Value: []byte("small")}, {Id: 3, Value: other}, {Id: 4}}
	for _, response := range []proto.Message{
		&kvv1.GetResponse{Found: true, Value: large},
		&kvv1.CompareAndSwapResponse{Found: true, Value: large},
		&kvv1.BatchResponse{Revision: 1, Results: results},
		&kvv1.ScanResponse{
			Items:         []*kvv1.KeyValue{{Key: []byte("a"), Value: large}, {Key: []byte("b"), Value: other}},
			NextPageToken: []byte("t"),
		},
	} {
		want := proto.Clone(response)
		got := response.ProtoReflect().New().Interface()
		w := &httptest.ResponseRecorder{Body: bytes.NewBuffer(make([]byte, 0, 16<<20))}
		taken := bytesAllocated(func() { WriteResponse(w, nil, response, nil) })
		assert.Less(t, taken, uint64(2<<20), "%T", response)
		require.NoError(t, protojson.Unmarshal(w.Body.Bytes(), got), "%T", response)
		assert.True(t, proto.Equal(want, got), "%T", response)
	}
}

// bytesAllocated returns the number of bytes that call allocates, including garbage.
func bytesAllocated(call func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	call()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
