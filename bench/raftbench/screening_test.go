package raftbench

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

func TestUnfinishedScreeningNamesItsDirectory(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := newRunPath(t)
	args := strings.Fields("run --explain --cores 0 -c 1 --link-delay 10ms --value-size 2KiB --max-request-size 1KiB")
	code, _, stderr := raftbench(t.Context(), append(args, "--out", dir)...)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, stderr, "max-request-size")
	assert.Contains(t, stderr, filepath.Join(dir, "screening"))
}
