package builtin

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEchoValueIsNotUniform(t *testing.T) {
	r, err := newEchoServer(5000).Get(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, r.Value, 5000)
	require.LessOrEqual(t, bytes.Count(r.Value, r.Value[:1]), len(r.Value)/10)
}
