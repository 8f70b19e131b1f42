package raftbench

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
)

// storesPageSection returns the text of a top-level section of docs/stores.md.
func storesPageSection(t *testing.T, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(readDocument(t, "docs/stores.md"), "\n## "+heading+"\n")
	require.True(t, found, "docs/stores.md has no section %q", heading)
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// TestTargets follows docs/stores.md in a module of its own. It measures a service that is already
// running, then a gRPC service, and finally a service that the program starts itself.
func TestTargets(t *testing.T) {
	testutil.SkipIfShort(t)
	text := storesPageSection(t, "Writing a target in Go")
	sources := findAll(regexp.MustCompile("(?s)```go\n(.*?)```"), text)
	blocks := shellBlocks(text)
	addedFields := findAll(regexp.MustCompile("Add `(.*?)` to the `System`"), text)
	require.Len(t, sources, 3)
	require.Len(t, blocks, 4)
	require.Len(t, addedFields, 1)

	m := newUserModule(t)
	m.startService()

	// A service that is already running.
	m.write("main.go", sources[0])
	assert.Regexp(t, `✓ +Read-back: .* 0 lost`, m.run(blocks[0].commands))
	assert.Contains(t, m.run("./mybench show --fields"), "|mystore|")

	// A gRPC service. raftkv has the same API as the example.
	raftkv := clustertest.Start(t, cluster.Config{Nodes: 1})
	m.write("main.go", strings.Replace(sources[1], `"mybench/pb"`, `pb "raftlab/proto/raftlab/kv/v1"`, 1))
	m.run("go build")
	out := m.run("./mybench run quick --set target=mystore --endpoints " + raftkv.Endpoints()[0])
	assert.Regexp(t, "target.mystore", out)

	// A service that the program starts.
	m.write("main.go", strings.Replace(sources[0], "Connect: connect}", "Connect: connect, "+addedFields[0]+"}", 1))
	m.write("start.go", sources[2])
	assert.Regexp(t, `shards.1\b`, m.run(blocks[2].commands))

	latest, err := results.FindRun(filepath.Join(m.dir, runsRoot), "latest")
	require.NoError(t, err)
	var profiles []string
	for _, trial := range readRun(t, latest).Trials {
		assert.Empty(t, trial.Violations)
		assert.Positive(t, trial.Processes["node1"].RSSBytes)
		profiles = append(profiles, trial.Profiles...)
	}
	assert.Contains(t, strings.Join(profiles, " "), "/leader/cpu.pb.gz")

	// Failover of that service.
	assert.Regexp(t, `(?s)target.mystore\b.* nodes.1\b.* downtime `, m.run(blocks[3].commands))
}

// userModule is the directory of a Go module that imports raftlab.
type userModule struct {
	t           *testing.T
	dir         string
	repository  string // root of raftlab
	serviceAddr string
}

func newUserModule(t *testing.T) *userModule {
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	return &userModule{t: t, dir: t.TempDir(), repository: repository, serviceAddr: cluster.FreeAddress()}
}

func (m *userModule) write(name, content string) {
	m.t.Helper()
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(content), 0o600))
}

// run runs documented commands line by line, with experiments shortened, and returns the output of
// the last line.
func (m *userModule) run(commands string) string {
	m.t.Helper()
	commands = strings.NewReplacer("/path/to/raftlab", m.repository, "127.0.0.1:8080", m.serviceAddr).Replace(commands)
	var out []byte
	for line := range strings.SplitSeq(commands, "\n") {
		switch {
		case strings.HasPrefix(line, "./mybench run failover"):
			// The downtime must be long compared with the delays on a busy machine.
			line += " --warmup 100ms --repetitions 1 --duration 4s --vary 'events=kill leader at 100ms; restart killed at 2s'"
		case strings.HasPrefix(line, "./mybench run"):
			line += " --warmup 100ms --repetitions 1 --duration 200ms --set op=put --set clients=4"
		}
		cmd := exec.CommandContext(m.t.Context(), "sh", "-c", line)
		cmd.Dir = m.dir
		// Without the flags of this build, such as -trimpath, all packages would be compiled again.
		cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=false")

		var err error
		out, err = cmd.CombinedOutput()
		require.NoError(m.t, err, "$ %s\n%s", line, out)
		m.t.Logf("$ %s\n%s", line, out)
	}
	return string(out)
}

// startService builds the example service and runs it until the test ends.
func (m *userModule) startService() {
	m.t.Helper()
	binary := filepath.Join(m.dir, "mystore")
	m.run("go build -o " + binary + " " + filepath.Join(m.repository, "bench/raftbench/testdata/mystore/main.go"))

	service := exec.CommandContext(m.t.Context(), binary, "-addr", m.serviceAddr)
	require.NoError(m.t, service.Start())
	m.t.Cleanup(func() {
		_ = service.Process.Kill()
		_ = service.Wait()
	})
	require.Eventually(m.t, func() bool {
		conn, err := new(net.Dialer).DialContext(m.t.Context(), "tcp", m.serviceAddr)
		return err == nil && conn.Close() == nil
	}, 10*time.Second, 10*time.Millisecond)
}
