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
	// This cluster never forms, because its election timeout is a twentieth of an fsync.
	args := strings.Fields("run --explain --cores 0 -c 1 --storage wal --raft-loop blocking --tick 1ms --disk-delay 200ms")
	code, _, stderr := raftbench(t.Context(), append(args, "--out", dir)...)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, stderr, "nothing was measured")
	assert.Contains(t, stderr, filepath.Join(dir, "screening"))
}

func TestExplainPrintsStallOnceWhileScreening(t *testing.T) {
	testutil.SkipUnlessSoak(t)
	args := strings.Fields("run --explain " + bottleneckFlags +
		" -c 8 --value-size 1KiB --max-message-size 4KiB --chunking none --inflight-messages 1")
	code, stdout, stderr := raftbench(t.Context(), append(args, "--out", newRunPath(t))...)
	assert.Equal(t, exitDone, code, stderr)
	screening, _, _ := strings.Cut(stderr, "What would help")
	assert.Equal(t, 1, strings.Count(screening, "replication stalls"), stderr)
	assert.Contains(t, stdout, "Next bottleneck")
}
