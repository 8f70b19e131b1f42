package sharedfield

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Unmarshal agrees with proto.Unmarshal, and shares only a large value.
func TestUnmarshal(t *testing.T) {
	const minSize = 100
	encode := func(m *kvv1.GetResponse) []byte {
		encoded, err := proto.Marshal(m)
		require.NoError(t, err)
		return encoded
	}
	large := encode(&kvv1.GetResponse{Value: bytes.Repeat([]byte("v"), minSize)})
	small := encode(&kvv1.GetResponse{Value: []byte("small")})
	found := encode(&kvv1.GetResponse{Found: true})
	revision := encode(&kvv1.GetResponse{ModRevision: 7})
	for _, tt := range []struct {
		name    string
		encoded []byte
		shared  bool
	}{
		{name: "empty"},
		{name: "small", encoded: slices.Concat(found, small)},
		{name: "large between other fields", encoded: slices.Concat(found, large, revision), shared: true},
		{name: "large replaces small", encoded: slices.Concat(small, large), shared: true},
		{name: "small replaces large", encoded: slices.Concat(large, small)},
		{name: "truncated", encoded: large[:len(large)-1]},
		{name: "truncated after the value", encoded: slices.Concat(large, revision[:1])},
	} {
		want := new(kvv1.GetResponse)
		wantErr := proto.Unmarshal(tt.encoded, want)
		got := &kvv1.GetResponse{ModRevision: 1, Value: []byte("previous")}
		number := got.ProtoReflect().Descriptor().Fields().ByName("value").Number()
		err := Unmarshal(tt.encoded, got, number, &got.Value, minSize)
		if wantErr != nil {
			assert.Error(t, err, tt.name)
			continue
		}
		require.NoError(t, err, tt.name)
		assert.True(t, proto.Equal(want, got), "%s: got %v, want %v", tt.name, got, want)
		clear(tt.encoded)
		assert.Equal(t, tt.shared, !proto.Equal(want, got), "%s: whether the value is shared", tt.name)
	}
}
