package findings

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestDescribeAppends(t *testing.T) {
	for want, appends := range map[string]results.Appends{
		"":                                       {},
		"12.5 writes per append":                 {Count: 2, Writes: 25, Chunks: 2, MaxChunks: 1},
		"1 write per append, in 65 chunks":       {Count: 2, Writes: 2, Chunks: 130, MaxChunks: 65},
		"3 writes per append, in up to 5 chunks": {Count: 2, Writes: 6, Chunks: 6, MaxChunks: 5},
		"an append takes up to 9,000 chunks":     {MaxChunks: 9000},
		"a paced write takes up to 33 chunks":    {MaxPacedChunks: 33},
	} {
		assert.Equal(t, want, describeAppends(appends))
	}
}
