package runner

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// The time left covers the experiments that follow, on a terminal and in a log.
func TestProgressOfOnePart(t *testing.T) {
	dir, err := results.CreateRunDir(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	var log, terminal strings.Builder
	printer := NewProgressPrinter(&log, dir)
	printer.BeginPart("1/3 throughput", time.Minute, 3*time.Minute)
	assert.Equal(t, "experiment 1/3 throughput, 4m0s left\n", log.String())

	printer.terminal = &terminal
	printer.Show(&Progress{First: 1, Trials: 8, Variant: &results.Variant{}, Remaining: 50 * time.Second})
	assert.Contains(t, terminal.String(), "experiment 1/3 throughput  trial 1 of 8  ETA 3m50s")
}
