package metering

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A batch that reads what it has written counts with the written value, which isn't in the store.
func TestEstimateIncludesWrittenValues(t *testing.T) {
	key := []byte("k")
	put := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: key, Value: make([]byte, 1<<20)}
	get := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: key}
	operations := []*kvv1.Operation{put, get, get}
	assert.EqualValues(t, 2<<20+3*ResultBytes,
		EstimateResponseSize(&kvv1.BatchRequest{Operations: operations}, kv.NewStore()))
}
