package raftbench

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// The simulated commands that docs/tuning.md gives for the key results print their advice. They run
// without CPU time here, so that the speed of the machine does not matter.
func TestKeyResults(t *testing.T) {
	testutil.SkipIfShort(t)
	tests := []struct {
		number int
		start  string // the line after which its command is the first one
		advice string
		isSlow bool
	}{
		{number: 1, start: "## An oversized message", advice: "MaxSizePerMsg=32KiB stalls on appends above 32KiB"},
		{number: 2, start: "## Low throughput over a long link", advice: "Keep peer-transport=stream"},
		{number: 4, start: "### Pacing large writes", advice: "Use chunking=paced", isSlow: true},
		{number: 5, start: "### Waiting for more writes", advice: "Use batching=adaptive", isSlow: true},
		{
			number: 6, start: "If the leader's disk stalls", isSlow: true,
			advice: "Use raft-loop=early-apply. Its downtime is",
		},
	}
	for _, tt := range tests {
		t.Run(strconv.Itoa(tt.number), func(t *testing.T) {
			if tt.isSlow { // TestReadme runs these commands briefly
				testutil.SkipUnlessSoak(t)
			}
			_, text, found := strings.Cut(readDocument(t, "docs/tuning.md"), "\n"+tt.start)
			require.True(t, found)
			command := shellBlocks(text)[0].commands
			assert.NotContains(t, command, "--cores", "key results must come from the default model")
			out, err := newSandbox(t).command(t.Context(), command+" --cores 0").CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Contains(t, strings.Join(strings.Fields(string(out)), " "), tt.advice)
		})
	}
}
