package kv

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Slots sort like their keys, for all prefixes.
func TestSlotOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// A small alphabet makes keys share prefixes and end in zeros.
		key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 0, 1, 255}), 0, 20)
		a, b := key.Draw(t, "a"), key.Draw(t, "b")
		if rapid.Bool().Draw(t, "related") {
			b = append(bytes.Clone(a), b...)
		}
		got, want := slotLess(newSlot(&record{inline: a}), newSlot(&record{inline: b})), bytes.Compare(a, b) < 0
		require.Equal(t, want, got, "slotLess(%x, %x) is %v", a, b, got)
	})
}
