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

func TestExplainPrintsStallOnceWhileScreening(t *testing.T) {
	skipUnlessExplainSoak(t)
	args := strings.Fields("run --explain " + bottleneckFlags +
		" -c 8 --value-size 1KiB --max-message-size 4KiB --chunking none --inflight-messages 1")
	code, stdout, stderr := raftbench(t.Context(), append(args, "--out", newRunPath(t))...)
	assert.Equal(t, exitDone, code, stderr)
	screening, _, _ := strings.Cut(stderr, "What would help")
	assert.Equal(t, 1, strings.Count(screening, "replication stalls"), stderr)
	assert.Contains(t, stdout, "Next bottleneck")
}
