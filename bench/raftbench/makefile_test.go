package raftbench

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

func runMake(t *testing.T, dir, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "make", args...)
	cmd.Dir = dir
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = t.Output()
	// The rest of the environment may come from make.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	out, err := cmd.Output()
	require.NoError(t, err)
	return string(out)
}

// With build flags of its own, make would compile hundreds of packages that the README's go commands
// then compile again.
func TestMakeSharesTheBuildCache(t *testing.T) {
	testutil.SkipIfShort(t)
	const printFlags = "print-flags: ; @echo $$GOFLAGS$$CGO_ENABLED\n"
	assert.Equal(t, "\n", runMake(t, "../..", printFlags, "-f", "Makefile", "-f", "-", "print-flags"))

	commands := runMake(t, "../..", "", "--dry-run", "bench", "test", "compare")
	require.Contains(t, commands, "go build")
	assert.NotRegexp(t, "GOFLAGS|CGO_ENABLED|-trimpath|-gcflags|-tags", commands)
}

func TestMakeQuotesThePathOfTheClone(t *testing.T) {
	makefile := readDocument(t, "Makefile")
	dir := filepath.Join(t.TempDir(), "my clone")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte(makefile), 0o600))

	args := []string{"--dry-run", "GO=true"}
	for _, target := range regexp.MustCompile(`(?m)^([a-z-]+):`).FindAllStringSubmatch(makefile, -1) {
		args = append(args, target[1])
	}
	commands := runMake(t, dir, "", args...)
	require.Contains(t, commands, "./cmd/raftkv")
	quoted := regexp.MustCompile(`"[^"]*"`)
	for line := range strings.Lines(commands) {
		assert.NotContains(t, quoted.ReplaceAllString(line, ""), "my clone")
	}
}

func TestMakeAcceptsToolsOutsideTheClone(t *testing.T) {
	tools := t.TempDir()
	commands := runMake(t, "../..", "", "--dry-run", "TOOLS="+tools, "lint", "lint-stores", "proto", "check-generate")
	require.Contains(t, commands, tools)
	assert.NotContains(t, commands, "/"+tools)
}

// Before version 4.3, make takes # for the start of a comment even within a function call.
func TestMakeVariablesHaveNoNumberSign(t *testing.T) {
	for line := range strings.Lines(strings.ReplaceAll(readDocument(t, "Makefile"), "\\\n", "")) {
		assert.NotRegexp(t, `^[\w ]+[:?+]?=.*#`, line)
	}
}

// make test-long finds its packages by their own files, so it would miss the tests that a shared helper skips.
func TestOnlyTestsAskWhetherTheyAreShort(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, hasOneGoroutine)
	const printPattern = "print-pattern: ; @printf %s '$(SHORTENED)'\n"
	pattern := regexp.MustCompile(runMake(t, "../..", printPattern, "-f", "Makefile", "-f", "-", "print-pattern"))
	require.Regexp(t, pattern, readDocument(t, "bench/raftbench/main_test.go"))

	const listFiles = `{{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-find", "-f", listFiles, "raftlab/...").Output()
	require.NoError(t, err)
	for name := range strings.FieldsSeq(string(out)) {
		if path := strings.TrimPrefix(name, "raftlab/"); !strings.HasPrefix(path, "internal/testutil/") {
			assert.Empty(t, pattern.FindString(readDocument(t, path)), path)
		}
	}
}
