package importtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The compiler forbids cycles of packages, but not of the directories that group them.
func TestDirectoriesImportInOneDirection(t *testing.T) {
	const root = "raftlab/bench/internal/"
	out, err := exec.CommandContext(t.Context(), "go", "list",
		"-f", `{{.ImportPath}} {{join .Imports " "}}`, root+"...").CombinedOutput()
	require.NoError(t, err, "%s", out)

	directoryOf := func(pkg string) string {
		directory, _, _ := strings.Cut(strings.TrimPrefix(pkg, root), "/")
		return directory
	}
	type edge struct{ from, to string }
	examples := map[edge]string{}
	for line := range strings.Lines(string(out)) {
		packages := strings.Fields(line)
		for _, imported := range packages[1:] {
			e := edge{from: directoryOf(packages[0]), to: directoryOf(imported)}
			if strings.HasPrefix(imported, root) && e.from != e.to {
				examples[e] = packages[0] + " imports " + imported
			}
		}
	}

	require.Contains(t, examples, edge{from: "study", to: "lab"})
	for e, example := range examples {
		assert.Empty(t, examples[edge{from: e.to, to: e.from}], example)
	}
}
