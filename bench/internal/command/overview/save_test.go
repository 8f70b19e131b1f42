package overview

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/page"
)

func TestSaveWritesMarkdownWithTheChartsOfTheParts(t *testing.T) {
	o := saveOverview(t, t.TempDir(), chunkingID)
	require.NoError(t, o.Save())
	require.NoError(t, o.Save(), "with a report.html to point to")
	text, err := os.ReadFile(filepath.Join(o.Dir, page.MarkdownFile))
	require.NoError(t, err)
	assert.Contains(t, string(text), "](charts/chunking-variants.svg)")
	assert.FileExists(t, filepath.Join(o.Dir, "charts", "chunking-variants.svg"))
	assert.NotContains(t, string(text), page.HTMLFile)
}
