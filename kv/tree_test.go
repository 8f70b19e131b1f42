package kv

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Slots sort like their keys, whatever the cached prefixes are.
func TestSlotOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// A small alphabet makes keys share prefixes and end in zeros.
		key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 0, 1, 255}), 0, 20)
		a := key.Draw(t, "a")
		b := key.Draw(t, "b")
		if rapid.Bool().Draw(t, "related") {
			b = append(bytes.Clone(a), b...)
		}
		got := slotLess(newSlot(&record{inline: a}), newSlot(&record{inline: b}))
		require.Equal(t, bytes.Compare(a, b) < 0, got, "slotLess(%x, %x)", a, b)
	})
}
