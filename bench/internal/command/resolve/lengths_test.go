package resolve

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/request"
)

func TestCopyWithARateKeepsItsWindow(t *testing.T) {
	targets := experiment.NewRegistry()
	original, _, err := Request(request.Request{Experiment: "chunking-short"}, targets)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "copy.yaml")
	require.NoError(t, os.WriteFile(file, []byte(original.Source), 0o600))

	own, _, err := Request(request.Request{Experiment: file}, targets)
	require.NoError(t, err)
	assert.Equal(t, original.Measure, own.Measure)

	faster, _, err := Request(request.Request{Experiment: file}.WithSetting("rate", "500"), targets)
	require.NoError(t, err)
	assert.Equal(t, minOpenLoopWindow, faster.Measure.Duration)
}
