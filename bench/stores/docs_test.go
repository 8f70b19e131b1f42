package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/printable"
)

// codeBlock returns the first block of a language below a heading of docs/libraries.md.
func codeBlock(t *testing.T, heading, language string) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs", "libraries.md"))
	require.NoError(t, err)
	match := regexp.MustCompile("(?s)\n### " + heading + "\n.*?```" + language + "\n(.*?)\n```").FindSubmatch(page)
	require.NotNil(t, match, heading)
	if language == "sh" {
		root = printable.ShellQuote(root)
	}
	return strings.ReplaceAll(string(match[1]), "/path/to/raftlab", root)
}

// runCommands runs documented commands in dir. The last is a benchmark, which it shortens and returns.
func runCommands(t *testing.T, dir, commands string) *results.Run {
	t.Helper()
	out := filepath.Join(t.TempDir(), "run")
	commands += " --clients 4 --repetitions 1 --warmup 100ms --duration 1s --out " + printable.ShellQuote(out)
	cmd := exec.CommandContext(t.Context(), "sh", "-exc", commands)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.Regexp(t, `Read-back: .* 0 lost`, string(output))

	run, err := rundir.Read(out)
	require.NoError(t, err)
	assert.Len(t, run.MeasuredVariants(), 2)
	for _, trial := range run.Trials {
		assert.Positive(t, trial.Processes["node1"].RSSBytes)
	}
	return run
}

func TestDocumentedSettings(t *testing.T) {
	run := runCommands(t, "../..", codeBlock(t, "Vary a store's settings", "sh")+" --profile-duration 1s")
	var profiles []string
	for _, trial := range run.Trials {
		profiles = append(profiles, trial.Profiles...)
	}
	assert.Contains(t, strings.Join(profiles, " "), "/leader/cpu.pb.gz")
}

func TestDocumentedStore(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(codeBlock(t, "Add a store", "go")), 0o600))
	runCommands(t, dir, codeBlock(t, "Add a store", "sh")+" --no-profiles")
}
