package raftbench

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// TestTargets follows docs/targets.md in a module of its own: first with a service that runs already,
// then with one over gRPC, and one that the program starts.
func TestTargets(t *testing.T) {
	testutil.SkipIfShort(t)
	text := readDocument(t, "docs/targets.md")
	files := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(text, -1)
	commands := shellBlock.FindAllStringSubmatch(text, -1)
	added := regexp.MustCompile("Add `(.*?)` to the `System`").FindStringSubmatch(text)
	require.Len(t, files, 3)
	require.Len(t, commands, 4)
	require.Len(t, added, 2)
	here, err := os.Getwd()
	require.NoError(t, err)
	dir, addr := t.TempDir(), cluster.FreeAddress()
	write := func(name, source string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(source), 0o600))
	}
	run := func(line string) string {
		line = strings.NewReplacer("/path/to/raftlab", filepath.Join(here, "..", ".."), "127.0.0.1:8080", addr).Replace(line)
		switch {
		case strings.HasPrefix(line, "./mybench run failover"):
			line += " --warmup 100ms --repetitions 1 --duration 4s --vary 'events=kill leader at 100ms; restart killed at 2s'" // long beside a busy machine's delays
		case strings.HasPrefix(line, "./mybench run"):
			line += " --warmup 100ms --repetitions 1 --duration 200ms --set op=put --set clients=4"
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOFLAGS=-buildvcs=false")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "$ %s\n%s", line, out)
		t.Logf("$ %s\n%s", line, out)
		return string(out)
	}
	run("go build -o " + filepath.Join(dir, "mystore") + " " + filepath.Join(here, "testdata", "mystore", "main.go"))
	service := exec.CommandContext(t.Context(), filepath.Join(dir, "mystore"), "-addr", addr)
	require.NoError(t, service.Start())
	t.Cleanup(func() { _, _ = service.Process.Kill(), service.Wait() })
	require.Eventually(t, func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		return err == nil && conn.Close() == nil
	}, 10*time.Second, 10*time.Millisecond)

	write("main.go", files[0][1])
	out := ""
	for line := range strings.SplitSeq(commands[0][2], "\n") {
		out = run(line)
	}
	assert.Regexp(t, `ok .* acknowledged keys.* read back`, out) // all of them, if the machine is quick
	assert.Contains(t, run("./mybench show --fields"), "|mystore ")

	// raftkv has the same service as the example.
	raftkv := clustertest.Start(t, cluster.Config{Nodes: 1})
	write("main.go", strings.Replace(files[1][1], `"mybench/pb"`, `pb "raftlab/proto/raftlab/kv/v1"`, 1))
	run("go build")
	assert.Contains(t, run("./mybench run quick --set target=mystore --endpoints "+raftkv.Endpoints()[0]), "target mystore")

	write("main.go", strings.Replace(files[0][1], "Connect: connect}", "Connect: connect, "+added[1]+"}", 1))
	write("start.go", files[2][1])
	for line := range strings.SplitSeq(commands[2][2], "\n") {
		out = run(line)
	}
	assert.Contains(t, out, "shards 1 ")
	found, err := results.FindRun(filepath.Join(dir, runsRoot), "latest")
	require.NoError(t, err)
	measured, err := results.ReadRun(found)
	require.NoError(t, err)
	assert.True(t, slices.ContainsFunc(measured.Trials, func(trial results.Trial) bool {
		return slices.ContainsFunc(trial.Profiles, func(file string) bool { return strings.HasSuffix(file, "/node1/cpu.pb.gz") })
	}), "no profile of the service")
	for _, trial := range measured.Trials {
		assert.Empty(t, trial.Violations)
		assert.Positive(t, trial.Processes["node1"].RSSBytes)
	}

	assert.Regexp(t, `(?s)target mystore, .* nodes 1, .* downtime `, run(commands[3][2]))
}
