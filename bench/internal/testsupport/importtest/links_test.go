package importtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

// Linking the server doubles the time that it takes to link a test binary. Unlike the rules of
// depguard, this check covers indirect imports and those of tests.
func TestAnalysisDoesNotLinkTheServer(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test",
		"-f", `{{.ImportPath}}:{{join .Imports " "}}`,
		"raftlab/bench/internal/analysis/...",
		"raftlab/bench/internal/experiment/design",
		"raftlab/bench/internal/report/doc",
		"raftlab/bench/internal/report/doc/chart",
		"raftlab/bench/internal/lab/history",
		"raftlab/bench/internal/load",
		"raftlab/bench/internal/report/phrase",
		"raftlab/bench/internal/results/...",
		"raftlab/bench/internal/stats",
	).CombinedOutput()
	require.NoError(t, err, "%s", out)
	for line := range strings.Lines(string(out)) {
		name, imports, _ := strings.Cut(line, ":")
		assert.NotContains(t, strings.Fields(imports), "raftlab/kv/node", "imports of %s", name)
	}
}

// Only the command knows about flags. Everything after it works on a request.
func TestOnlyTheCommandParsesFlags(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list",
		"-f", `{{.ImportPath}}:{{join .Imports " "}}`, "raftlab/bench/internal/...").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "raftlab/bench/internal/command/resolve:")
	for line := range strings.Lines(string(out)) {
		assert.NotContains(t, line, "github.com/spf13/")
	}
}

// Only raftbench runs simulations. A node is given its network and its disk, and knows no more.
func TestServerDoesNotLinkTheSimulation(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "raftlab/cmd/raftkv").CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, name := range []string{"testing", "testing/synctest", "raftlab/internal/simnet"} {
		assert.NotContains(t, strings.Fields(string(out)), name)
	}
}

// Since the analysis does not link the server, it refers to a node's counters by name. A wrong
// name would silently read as zero.
func TestCountersOfTheAnalysisExist(t *testing.T) {
	for _, name := range []string{
		results.CounterCommands, results.CounterReads, results.CounterCompressionSaved,
		results.CounterSnapshotsTaken, results.CounterSnapshotsSaved, results.CounterElections,
		results.CounterSnapshotsInstalled,
	} {
		assert.Contains(t, node.MetricNames(), name)
	}
}
