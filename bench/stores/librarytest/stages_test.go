package librarytest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/rundir"
)

// A put has 9 chunks, and a round trip takes 20 ms. With three clients, it also waits for two other puts.
func TestStagesAgreeWithTheDiagramAboutUnaryChunks(t *testing.T) {
	const load = etcdRaftPreset + " --cores 0 --chunking fragment --chunk-size 4KiB --value-size 32KiB -c 3 --keys 8 " +
		"--link-delay 10ms --warmup 2s -d 3s --peer-transport "
	dir, output, err := tryRun(t, load+"unary", "")
	require.NoError(t, err, output)
	run, err := rundir.Read(dir)
	require.NoError(t, err)
	writes := run.Trials[0].Stages.Writes
	for stage, ns := range map[string]float64{"chunks": 160e6, "behind_chunks": 320e6, "code": 0} {
		assert.InDelta(t, ns, writes.Mean[slices.Index(writes.Stages, stage)], 20e6, stage)
	}
	assert.Contains(t, output, "round trips of its chunks")
	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	require.NoError(t, err)
	for _, step := range []string{"mostly round trips of earlier chunks", "replication: 9 chunks to node"} {
		assert.Contains(t, string(page), step)
	}

	_, output, err = tryRun(t, load+"stream", "")
	require.NoError(t, err, output)
	assert.NotContains(t, output, "round trips of")
}
