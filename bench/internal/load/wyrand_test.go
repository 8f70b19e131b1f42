package load

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/assert"
)

// fill produces the generator's sequence, however a size divides among its loops.
func TestFillFollowsTheSequence(t *testing.T) {
	for size := range 100 {
		words := newWyrand(1, 2)
		filler := words
		want := []byte{}
		for len(want) < size {
			want = binary.LittleEndian.AppendUint64(want, words.Uint64())
		}
		got := make([]byte, size)
		filler.fill(got)
		assert.Equal(t, want[:size], got)
		assert.Equal(t, words, filler, "the state after %d bytes", size)
	}
}
