package raftbench

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// With build flags of its own, make would compile hundreds of packages that the README's go commands
// then compile again.
func TestMakeSharesTheBuildCache(t *testing.T) {
	runMake := func(stdin string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), "make", args...)
		cmd.Dir = "../.."
		cmd.Stdin = strings.NewReader(stdin)
		// The rest of the environment may come from make.
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
		out, err := cmd.Output()
		require.NoError(t, err)
		return string(out)
	}

	const printFlags = "print-flags: ; @echo $$GOFLAGS$$CGO_ENABLED\n"
	assert.Equal(t, "\n", runMake(printFlags, "-f", "Makefile", "-f", "-", "print-flags"))

	commands := runMake("", "--dry-run", "bench", "test", "compare")
	require.Contains(t, commands, "go build")
	assert.NotRegexp(t, "GOFLAGS|CGO_ENABLED|-trimpath|-gcflags|-tags", commands)
}
