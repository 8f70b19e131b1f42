package raftbench

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The index of the findings has exactly one entry for each script, and no other entries.
func TestFindingsIndex(t *testing.T) {
	paths, err := filepath.Glob("../../findings/*.sh")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	var scripts []string
	for _, path := range paths {
		scripts = append(scripts, filepath.Base(path))
	}

	entryPattern := regexp.MustCompile(`(?m)^\| \[[^\]]+\]\(([^)]+)\) \|`)
	entries := findAll(entryPattern, readDocument(t, "findings/README.md"))
	assert.ElementsMatch(t, scripts, entries, "list A has the scripts, and list B the entries of findings/README.md")
}
