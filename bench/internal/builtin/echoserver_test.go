package builtin

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestEchoValueIsNotUniform(t *testing.T) {
	r, err := newEchoServer(5000, load.LargeValues{}).Get(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, r.Value, 5000)
	require.LessOrEqual(t, bytes.Count(r.Value, r.Value[:1]), len(r.Value)/10)
}

func TestEchoReturnsLargeValuesForLargeKeys(t *testing.T) {
	server := newEchoServer(10, load.LargeValues{Size: 5000, Ratio: 0.01})
	for index, want := range map[int]int{0: 5000, 1: 10, 99: 10, 1200: 5000, 1210: 10} {
		key := load.Config{KeyPrefix: "run7-"}.AppendKey(nil, index)
		r, err := server.Get(t.Context(), &kvv1.GetRequest{Key: key})
		require.NoError(t, err)
		require.Len(t, r.Value, want, "key %s", key)
	}
}
