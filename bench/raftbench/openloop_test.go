package raftbench

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

func TestDowntimeOfAClosedLoopLeadsToAnOpenLoop(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Chdir(t.TempDir())
	code, stdout, stderr := raftbench(t.Context(), "run", "--topology=simulated", "--cores=0", "--keys=10", "-c", "2",
		"--think-time=5ms", "--link-delay=10ms", "-d", "4s", "--events", "partition leader at 500ms for 1s")
	require.Zero(t, code, stderr)
	assert.NotRegexp(t, `p50 \d|cumulative`, stdout)
	benchfmt, err := os.ReadFile("profiles/latest/results.txt")
	require.NoError(t, err)
	assert.NotRegexp(t, `\d p50-latency-ns`, string(benchfmt))

	command := regexp.MustCompile(`Open loop +\S+ (.*)`).FindStringSubmatch(stdout)
	require.NotNil(t, command, stdout)
	words, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+command[1]).Output()
	require.NoError(t, err)
	code, stdout, stderr = raftbench(t.Context(), strings.Split(strings.TrimSpace(string(words)), "\n")...)
	require.Zero(t, code, stderr)
	assert.Regexp(t, `(?s)open loop.*Latency +p50 \d`, stdout)
}
