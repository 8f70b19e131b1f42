package transport

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (a *assembly) allocated() int { return cap(a.whole) + totalLen(a.pieces) }

func TestAssemblyFollowsTheBytesThatHaveArrived(t *testing.T) {
	const size, chunk = 100_000, 1000
	data := randomBytes(size, 1)
	for _, declared := range []int{size, 0, size / 2, 1 << 50} {
		a := assembly{size: declared}
		for piece := range slices.Chunk(data, chunk) {
			a.write(piece[:10], piece[10:])
			require.LessOrEqual(t, a.allocated(), maxPreallocation*a.received, "declared %d", declared)
			if declared == size {
				require.LessOrEqual(t, a.allocated(), size)
				require.LessOrEqual(t, totalLen(a.pieces), size/maxPreallocation, "bytes that are copied twice")
			}
		}
		assert.True(t, bytes.Equal(data, a.bytes()), "declared %d", declared)
	}
}

func TestAssemblyJoinsTinyPieces(t *testing.T) {
	data := randomBytes(100*minPieceSize, 1)
	var a assembly
	for piece := range slices.Chunk(data, 1) {
		a.write(piece)
	}
	assert.Len(t, a.pieces, 100)
	assert.True(t, bytes.Equal(data, a.bytes()))
}
