package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// testTemplate has the definitions of the real template, and a body that shows two runs.
func testTemplate() string {
	definitions, _, _ := strings.Cut(pageTemplate, "{{/* The runs */")
	return definitions + `{{$first := .Run "first"}}{{$second := .Run "second"}}{{.Provenance.Commit}}
{{.Bars "first" "A & B" "C"}}
{{$second.Table "ops/s"}}
{{template "run" $first}}`
}

func readFile(t *testing.T, elements ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(elements...))
	require.NoError(t, err)
	return string(content)
}

// writeRuns makes two copies of the reference run, and replaces a text in the second.
func writeRuns(t *testing.T, from, to string) string {
	t.Helper()
	run := readFile(t, "../../../profiles/reference/run.json")
	changed := regexp.MustCompile(from).ReplaceAllString(run, to)
	dir := t.TempDir()
	for name, content := range map[string]string{"first": run, "second": changed} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name, "run.json"), []byte(content), 0o600))
	}
	return dir
}

func TestWritePage(t *testing.T) {
	runs := writeRuns(t, "^$", "")
	out := t.TempDir()
	require.NoError(t, writePage(runs, out, testTemplate()))

	run, err := results.ReadRun(filepath.Join(runs, "first"))
	require.NoError(t, err)
	page := readFile(t, out, "results.md")
	assert.True(t, strings.HasPrefix(page, run.Environment.Commit), page)
	assert.Contains(t, page, "> Command: `bin/raftbench run storage ")
	assert.NotContains(t, page, "--out")
	assert.Contains(t, page, "![A & B](images/results-first.svg)")
	assert.Regexp(t, `\n\| memory \| [\d.]+k \| .* \| baseline \|`, page)

	var svg struct {
		Texts []string `xml:"text"`
	}
	require.NoError(t, xml.Unmarshal([]byte(readFile(t, out, "images", "results-first.svg")), &svg))
	assert.Subset(t, svg.Texts, []string{"A & B", "memory", "wal"})
}

func TestPageIncludesRecordedText(t *testing.T) {
	runs, out := t.TempDir(), t.TempDir()
	const text = `<{{.Text "table.md"}}>`
	require.ErrorIs(t, writePage(runs, out, text), os.ErrNotExist)
	require.NoError(t, os.WriteFile(filepath.Join(runs, "table.md"), []byte("| a |\n"), 0o600))
	require.NoError(t, writePage(runs, out, text))
	assert.Equal(t, "<| a |>", readFile(t, out, "results.md"))
}

func TestRunsMustBelongTogether(t *testing.T) {
	for _, tt := range []struct{ name, from, to, want string }{
		{"other commit", `"commit": "\w+"`, `"commit": "0123456789ab"`, "measured commit 0123456789ab"},
		{"other machine", `"cores": \d+`, `"cores": 999`, "was measured on"},
		{"dirty build", `"dirty": "false"`, `"dirty": "true"`, "uncommitted changes"},
		{"incomplete run", `"complete": true`, `"complete": false`, "incomplete"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out := t.TempDir()
			require.ErrorContains(t, writePage(writeRuns(t, tt.from, tt.to), out, testTemplate()), tt.want)
			files, err := os.ReadDir(out)
			require.NoError(t, err)
			assert.Empty(t, files)
		})
	}
}
