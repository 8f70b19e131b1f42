package importtest

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// layers lists the directories of bench/internal. Outside tests, each imports only those above it.
var layers = []string{
	"stats",
	"load",
	"results",
	"driver",
	"experiment",
	"lab",
	"analysis",
	"report",
	"study",
	"command",
	"testsupport",
}

// layerOf returns the position in layers of a package's directory, or -1 if it is not among them.
func layerOf(pkg string) int {
	directory, _, _ := strings.Cut(strings.TrimPrefix(pkg, internalRoot), "/")
	return slices.Index(layers, directory)
}

// The compiler forbids cycles of packages, but not of the directories that group them.
func TestDirectoriesImportOnlyThoseAboveThem(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list",
		"-f", `{{.ImportPath}} {{join .Imports " "}}`, internalRoot+"...").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), internalRoot+"study ")

	for line := range strings.Lines(string(out)) {
		packages := strings.Fields(line)
		pkg, imports := packages[0], packages[1:]
		require.NotEqual(t, -1, layerOf(pkg), "%s is in none of the layers", pkg)
		for _, imported := range imports {
			if strings.HasPrefix(imported, internalRoot) {
				assert.LessOrEqual(t, layerOf(imported), layerOf(pkg), "%s imports %s", pkg, imported)
			}
		}
	}
}

func TestCodeMapListsTheLayersInOrder(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/architecture.md")
	require.NoError(t, err)
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `bench/internal/([^`]+)` \\|").FindAllSubmatch(page, -1) {
		listed = append(listed, string(row[1]))
	}
	assert.Equal(t, layers, listed)
}
