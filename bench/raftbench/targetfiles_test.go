package raftbench

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/internal/testutil"
)

// TestTargetFileSteps follows the steps in docs/stores.md.
func TestTargetFileSteps(t *testing.T) {
	testutil.SkipIfShort(t)
	_, text, _ := strings.Cut(storesPageSection(t, "Writing a target file"), "\n### Step 1:")
	parts := findAll(regexp.MustCompile("(?s)```yaml\n(.*?)```"), text)
	blocks := shellBlocks(text)
	require.Len(t, parts, 4)
	require.Len(t, blocks, 3)
	m := newUserModule(t)
	m.run("go build -o mystore " + filepath.Join(m.repository, "bench/raftbench/testdata/mystore/main.go"))
	run := func(line string) string {
		if strings.HasPrefix(line, "raftbench run") {
			line += " --warmup 50ms --repetitions 1 --duration 200ms --set op=put --set clients=4 --no-profiles"
		}
		return m.run(filepath.Join(binDir, line))
	}

	m.write("mystore.yaml", parts[0])
	assert.Regexp(t, `✓ +Read-back: .* 0 lost`, run(blocks[0].commands))

	m.write("mystore.yaml", parts[0]+parts[1])
	lines := strings.Split(blocks[1].commands, "\n")
	assert.Regexp(t, `\nshards +N +16 +number of independently locked shards\n`, run(lines[0]))
	assert.Contains(t, run(lines[1]), "gogc=400")
	latest, err := results.FindRun(filepath.Join(m.dir, runsRoot), "latest")
	require.NoError(t, err)
	files := readRun(t, latest).TargetFiles
	require.Len(t, files, 1)
	assert.Equal(t, "mystore.yaml", filepath.Base(files[0].Path))
	assert.Len(t, files[0].SHA256, 64)

	// The command runs in ${dir}, and finds the neighbors of its file through ${here}.
	m.write("mystore.yaml", "put: PUT /${key}\nget: GET /${key}\nstart:\n"+
		"  command: test . -ef ${dir}; ${here}/mystore -addr 127.0.0.1:${port}\n")
	assert.Regexp(t, `✓ +Read-back: .* 0 lost`, run(blocks[0].commands))

	// Nothing but a run executes a file's commands.
	m.write("mystore.yaml", "put: PUT /${key}\nget: GET /${key}\nstart:\n"+
		"  version: touch ${here}/executed\n  command: touch ${here}/executed ${port}\n")
	run("raftbench show mystore.yaml")
	run("raftbench show mystore.yaml --fields")
	run("raftbench report latest")
	assert.NoFileExists(t, filepath.Join(m.dir, "executed"))

	m.write("cluster.yaml", "put: PUT /${key}\nget: GET /${key}\n"+parts[2])
	run("raftbench show cluster.yaml")
}

// Nothing that a target file has started outlives raftbench, however that ends.
func TestTargetFileLeavesNoProcess(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		dir := t.TempDir()
		file := filepath.Join(dir, "sleeper.yaml")
		require.NoError(t, os.WriteFile(file, []byte(`put: PUT /${key}
get: GET /${key}
start:
  command: trap '' HUP; sleep 1000 & echo $$ >${port}; mv ${port} ${here}/group; sleep 1000
  timeout: 10m
`), 0o600))
		cmd := raftbenchProcess(t, "run", "quick", "--set=target="+file, "--set=nodes=1", "--set=storage=wal",
			"--set=op=put", "--set=clients=1", "--out", newRunPath(t))
		require.NoError(t, cmd.Start())

		var group int
		testutil.Eventually(t, "the node starts", func() bool {
			text, _ := os.ReadFile(filepath.Join(dir, "group")) // it does not exist at first
			group, _ = strconv.Atoi(strings.TrimSpace(string(text)))
			return group > 0
		})
		// The kernel would send this to a node that is suspended when raftbench is killed.
		require.NoError(t, syscall.Kill(-group, syscall.SIGHUP))
		require.NoError(t, cmd.Process.Signal(signal))
		require.Error(t, cmd.Wait())
		testutil.Eventually(t, "its processes exit after "+signal.String(), func() bool {
			return len(subprocess.Tree(group)) == 0
		})
	}
}

func TestShowTarget(t *testing.T) {
	for args, want := range map[string]string{
		"show etcd":            "\nstart:\n",
		"show valkey --fields": "(affects a guarantee)",
		"list":                 "target=consul|etcd|valkey",
	} {
		code, stdout, stderr := raftbench(t.Context(), strings.Fields(args)...)
		assert.Equal(t, exitDone, code, "%s: %s", args, stderr)
		assert.Contains(t, stdout, want, args)
	}
	code, _, stderr := raftbench(t.Context(), "run", "etcd")
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, "--set target=etcd")
}

// The report of a store with weaker guarantees than its settings suggest says so.
func TestTargetFileWithWeakGuarantees(t *testing.T) {
	testutil.SkipIfShort(t)
	m := newUserModule(t)
	m.run("go build -o mystore " + filepath.Join(m.repository, "bench/raftbench/testdata/mystore/main.go"))
	m.write("weak.yaml", `replication: asynchronous
put: PUT /${key}
get: GET /${key}
start:
  bin: ./mystore
  command: ${bin} -addr 127.0.0.1:${port}
  storage: {always-fsync: true}
`)
	out := unwrap(m.run(filepath.Join(binDir, "raftbench") + " run quick --set target=weak.yaml --set nodes=2 " +
		"--set op=put --set clients=2 --set 'events=kill 2 at 50ms' --warmup 50ms --duration 500ms --repetitions 1 " +
		"--no-profiles"))
	assert.Contains(t, out, "weak always calls fsync")
	assert.Contains(t, out, "weak replicates asynchronously, so a failover may lose acknowledged writes.")
	assert.Contains(t, out, "0 lost. A lost write goes unnoticed if its key is written again.")
}

func TestListForAnotherStore(t *testing.T) {
	code, stdout, stderr := raftbench(t.Context(), "list", "--set", "target=etcd")
	require.Equal(t, exitDone, code, stderr)
	applicable, others, _ := strings.Cut(stdout, "do not apply")
	assert.Regexp(t, `^Start here:\n  throughput +\d(?s:.*)\n  wan +\d`, applicable)
	assert.NotContains(t, applicable, "chunking:", "a group without experiments has no heading")
	assert.Regexp(t, `\n  chunk-size +it has no setting chunk-size\n`, others)
}
