package child

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// How the output is divided among the writes depends on how promptly the parent reads it.
func TestExcerptMarksAGapWhereverTheLastWriteEnds(t *testing.T) {
	const line, limit = "a line.\n", headSize + tailSize
	for _, size := range []int{limit, limit + len(line), limit + tailSize, limit + tailSize + len(line)} {
		var e excerpt
		_, _ = e.Write([]byte(strings.Repeat(line, size/len(line))))
		assert.Equal(t, size > limit, strings.Contains(e.String(), "bytes are left out here"), "%d bytes", size)
	}
}

func TestAfterNotes(t *testing.T) {
	assert.Equal(t, "c\n", AfterNotes("raftbench: one\nb\nraftbench: two\nc\n"))
	assert.Equal(t, "b\n", AfterNotes("raftbench: one\nb\n"))
	assert.Equal(t, "a quotes raftbench: one\n", AfterNotes("a quotes raftbench: one\n"))
}
