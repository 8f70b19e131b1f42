package page_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/testsupport/reporttest"
)

func TestOnlyThePageOfAPartLinksToAnOverview(t *testing.T) {
	overview := filepath.Join(t.TempDir(), "overview")
	require.NoError(t, rundir.CreateOverview(overview))
	r := reporttest.TopologyReport()

	r.Dir = filepath.Join(overview, "part")
	assert.Contains(t, reporttest.RenderHTML(t, r), `<a href="../report.html">Overview</a>`)
	r.Dir = filepath.Join(t.TempDir(), "run")
	assert.NotContains(t, reporttest.RenderHTML(t, r), "<nav")
}
