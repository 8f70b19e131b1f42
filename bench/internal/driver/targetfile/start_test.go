package targetfile

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/subprocess"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

func TestStart(t *testing.T) {
	t.Setenv("FAKE_SECRET", "of the user's shell")
	f := mustLoad(t, fakeHead+`  version: ${bin} fake -version
  peer: n${id}:${port}
  command: |
    sleep 1000 &
    ${bin} fake -id ${id} -port ${port} \
      -peers ${peers} ${storage} ${flags}
  environment: {FAKE_NODE: 'node ${id} of ${nodes}'}
  files: {config: '${color} ${quorum} ${followers} ${first.port} $${literal}'}
  storage: {memory: -fsync=false, wal: -fsync=true}
  setup:
    - run: test -e tried || { touch tried; exit 1; }; echo ${id} >>${first.dir}/steps
      each-node: true
    - call: GET /status
      until: ^id=${id}\b
      each-node: true
status: {call: GET /status, leader: leader=true}
settings:
  -shards: [16]
  -limit: {default: 1KiB, type: size}
  -label: [none]
  color: [red]
  FAKE_THREADS: [4]
`)
	ctx := testutil.Context(t)
	settings := settingsOf(t, f, "label=it's $HOME; true", "color=blue")
	servers, nodes, err := startCluster(ctx, t, f, target.Cluster{Nodes: 3, Durable: true, Settings: settings})
	require.NoError(t, err)
	assert.Equal(t, "1.2.3", servers.Version)
	assert.Empty(t, servers.Notes)

	var ports []string
	for _, endpoint := range servers.Endpoints {
		ports = append(ports, strings.TrimPrefix(endpoint, loopback))
	}
	second := invocationOf(t, servers.Endpoints[1])
	assert.Equal(t, []string{
		"-id", "2", "-port", ports[1], "-peers", "n1:" + ports[0] + ",n2:" + ports[1] + ",n3:" + ports[2],
		"-fsync=true", "-shards=16", "-limit=1024", "-label=it's $HOME; true",
	}, second.Args)
	assert.Equal(t, servers.Processes[1].PID, second.PID, "the server replaces its shell")
	assert.Subset(t, second.Env, []string{"FAKE_NODE=node 2 of 3", "FAKE_THREADS=4"})
	assert.NotContains(t, strings.Join(second.Env, " "), "FAKE_SECRET")
	assert.Equal(t, "blue 2 2 "+ports[0]+" ${literal}", fetch(t, servers.Endpoints[1], "/file/config"))
	assert.Equal(t, "1\n2\n3\n", fetch(t, servers.Endpoints[0], "/file/steps"))

	// A killed node takes its helpers with it, and comes back with its directory.
	leader, err := nodes.Leader(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 2, leader.ID)
	require.NoError(t, leader.Kill())
	testutil.Eventually(t, "the helpers exit", func() bool { return len(subprocess.Tree(leader.PID)) == 0 })
	_, err = nodes.Restart(ctx, 2)
	require.NoError(t, err)
	assert.Equal(t, second.Args, invocationOf(t, servers.Endpoints[1]).Args)
	assert.Empty(t, fetch(t, servers.Endpoints[1], "/file/tried"))
}

func TestFurtherPort(t *testing.T) {
	f := mustLoad(t, fakeHead+`  command: ${bin} fake -id ${id} -port ${port} -admin-port ${port.admin}
  setup: [{call: GET /, port: '${port.admin}', until: 'admin of ${id}', each-node: true}]
status: {call: GET /, port: '${port.admin}', leader: admin of 2}
`)
	ctx := testutil.Context(t)
	servers, _, err := startCluster(ctx, t, f, target.Cluster{Nodes: 2})
	require.NoError(t, err)
	leader, err := servers.Leader(ctx)
	require.NoError(t, err)
	assert.Equal(t, 2, leader)
	assert.Contains(t, strings.Join(servers.Notes, ""), "its 2 nodes are probably independent servers")
}

func TestCrashDoesNotRevealVariables(t *testing.T) {
	t.Setenv("FAKE_TOKEN", "correct-horse")
	f := mustLoad(t, fakeHead+"  command: echo token ${FAKE_TOKEN} >&2; ${bin} fake -port ${port} >/dev/null 2>&1\n")
	ctx := testutil.Context(t)
	servers, c, err := startCluster(ctx, t, f, target.Cluster{Nodes: 1, Settings: settingsOf(t, f)})
	require.NoError(t, err)
	require.NoError(t, c.Node(1).Kill())
	require.ErrorContains(t, servers.Processes[0].ExitError(), "token REDACTED")
}

func TestPlaceholdersInStorageAreQuoted(t *testing.T) {
	f := mustLoad(t, fakeHead+`  command: ${bin} fake -port ${port} ${storage}
  storage: {wal: '-label ${label} -fsync=${dir}/wal'}
settings: {label: [none]}
`)
	settings := settingsOf(t, f, "label=$(echo a) b")
	c := target.Cluster{Nodes: 1, Durable: true, Settings: settings}
	servers, _, err := startCluster(testutil.Context(t), t, f, c)
	require.NoError(t, err)
	args := invocationOf(t, servers.Endpoints[0]).Args
	require.Len(t, args, 5)
	assert.Equal(t, "$(echo a) b", args[3])
	assert.Contains(t, args[4], "it's here")
}

func TestOlderVersion(t *testing.T) {
	f := mustLoad(t, fakeHead+`  version: ${bin} fake -version
  command: ${bin} fake -port ${port} ${storage} ${flags}
  storage: {wal: --direct-io=true}
  flag-check:
    run: ${bin} fake ${storage} ${flags} -version
    unknown: 'not defined: (\S+)'
settings:
  --turbo: [1]
  --cache: {default: 5, legacy: --experimental-cache}
`)
	ctx := testutil.Context(t)
	servers, _, err := startCluster(ctx, t, f, target.Cluster{Nodes: 1})
	require.NoError(t, err)
	assert.Equal(t, []string{"turbo"}, servers.Unsupported)
	assert.Equal(t, []string{"--experimental-cache=5"}, invocationOf(t, servers.Endpoints[0]).Args[2:])

	const lacksTurbo = "fake 1.2.3 lacks --turbo, which the setting turbo requires"
	for _, tt := range []struct {
		cluster target.Cluster
		want    string
	}{
		{cluster: target.Cluster{Nodes: 1, Settings: settingsOf(t, f, "turbo=2")}, want: lacksTurbo},
		{cluster: target.Cluster{Nodes: 1, Explicit: []string{"turbo"}}, want: lacksTurbo},
		{cluster: target.Cluster{Nodes: 1, Durable: true}, want: "lacks --direct-io=true, which the setting storage"},
	} {
		_, _, err := startCluster(ctx, t, f, tt.cluster)
		assert.ErrorContains(t, err, tt.want)
		assert.True(t, load.IsPermanent(err), "%v", err)
	}
}

func TestFailedStart(t *testing.T) {
	t.Setenv("FAKE_TOKEN", "correct-horse")
	const serve = "${bin} fake -port ${port}"
	for _, tt := range []struct{ source, want string }{
		{
			source: fakeHead + "  command: echo bad token ${FAKE_TOKEN}; exit 3; " + serve,
			want:   `: bad token REDACTED \(exit status 3\)$`,
		},
		{
			source: fakeHead + "  command: echo bad directive; echo giving up; exit 3; " + serve,
			want: `^node 1 exited before it listened on .*: giving up \(exit status 3\); ` +
				`the server's log ends with: bad directive \| giving up$`,
		},
		{
			source: fakeHead + "  command: |\n    echo $$ >pid; echo corrupt data\n    " + serve +
				"\n  setup: [{run: 'kill -KILL $(cat pid); sleep 1000'}]",
			want: "^node 1 exited before it was ready: corrupt data",
		},
		{
			source: strings.Replace(fakeHead, "GET /kv/", "GET /wrong/", 1) + "  command: " + serve,
			want:   "line 2: get does not find the key",
		},
	} {
		_, _, err := startCluster(testutil.Context(t), t, mustLoad(t, tt.source), target.Cluster{Nodes: 1})
		require.Error(t, err, tt.source)
		assert.Regexp(t, tt.want, err.Error())
		assert.NotErrorIs(t, err, context.DeadlineExceeded, "it must fail at once")
	}
}

// If a start runs out of time, the error has the reason for which a step has been failing.
func TestStepThatNeverSucceeds(t *testing.T) {
	f := mustLoad(t, fakeHead+`  command: ${bin} fake -port ${port}
  setup:
    - run: if test -e tried; then touch ${here}/retried; sleep 1000; fi; touch tried; echo still sealed; exit 1
`)
	ctx, cancel := context.WithCancel(testutil.Context(t))
	defer cancel()
	result := make(chan error)
	go func() {
		_, _, err := startCluster(ctx, t, f, target.Cluster{Nodes: 1})
		result <- err
	}()
	testutil.Eventually(t, "the step is repeated", func() bool {
		_, err := os.Stat(filepath.Join(f.dir(), "retried"))
		return !errors.Is(err, os.ErrNotExist)
	})
	cancel()
	assert.ErrorContains(t, <-result, `line 7: step 1 of setup failed for node 1: exit status 1: "still sealed"`)
}

func TestStorageNotes(t *testing.T) {
	var plain, described storageConfig
	described.Memory.Value = "--no-fsync"
	always := storageConfig{AlwaysFsync: true}
	for _, tt := range []struct {
		config         storageConfig
		durable, tmpfs bool
		want           string
	}{
		{config: described, tmpfs: true},
		{config: described},
		{config: described, durable: true},
		{config: always, durable: true},
		{config: always, tmpfs: true, want: "always calls fsync; storage=memory only puts its files on a tmpfs"},
		{config: always, want: "writes wait for the disk despite storage=memory"},
		{config: plain, tmpfs: true},
		{config: plain, want: "storage=memory has no effect"},
		{config: plain, durable: true, want: "doesn't say if it calls fsync"},
	} {
		d := deployment{file: &File{Name: "fake"}, config: &startConfig{Storage: tt.config}}
		d.Durable = tt.durable
		if tt.tmpfs {
			d.dataDir = "elsewhere"
		}
		notes := strings.Join(d.storageNotes(), "")
		assert.Contains(t, notes, tt.want, "%+v", tt)
		assert.Equal(t, tt.want == "", notes == "", "%+v", tt)
	}
}
