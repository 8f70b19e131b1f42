package kvservice

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/inflight"
)

// The value of a failed compare-and-swap is omitted only if there was no room for it and it has been
// overwritten.
func TestSwapValue(t *testing.T) {
	s, _ := newTestService(t)
	full := new(inflight.Call)
	require.NoError(t, full.Begin(inflight.New(inflight.Config{}).NewConn(nil), inflight.CallBytes))
	old := bytes.Repeat([]byte("o"), 100<<10)
	hold := func(flight *inflight.Call, key string) *swapValue {
		put(t, s, key, string(old))
		result, err := s.get([]byte(key))
		require.NoError(t, err)
		return newSwapValue(flight, []byte(key), &result)
	}
	kept := hold(nil, "changes")
	lost := hold(full, "changes")
	reread := hold(full, "stays")
	put(t, s, "changes", "new")
	for v, want := range map[*swapValue][]byte{kept: old, lost: nil, reread: old} {
		value, omitted := v.read(s.cfg.Store)
		assert.Len(t, value, len(want))
		assert.Equal(t, want == nil, omitted)
	}
}
