package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/targetfile"
	"raftlab/bench/stores/internal/options"
	"raftlab/bench/target"
)

// Each system stores values, needs a quorum for a put, and leaves no processes or files behind.
func TestSystems(t *testing.T) {
	bin, err := filepath.Abs("../../bin")
	require.NoError(t, err)
	t.Setenv("PATH", bin)
	ownMemoryDirs := fmt.Sprintf("/dev/shm/raftlab-%d-*", os.Getpid()) // ignore those of concurrent runs
	for _, s := range systems() {
		for _, durable := range []bool{false, true} {
			t.Run(s.Name+map[bool]string{true: "/durable"}[durable], func(t *testing.T) {
				memory, err := filepath.Glob(ownMemoryDirs)
				require.NoError(t, err)
				dir := filepath.Join(t.TempDir(), "data")
				require.NoError(t, os.Mkdir(dir, 0o700))
				servers, err := s.Start(t.Context(), target.Cluster{Nodes: 3, Durable: durable, Dir: dir, Settings: s.Settings})
				require.NoError(t, err)
				nodes := cluster.Adopt(nil, servers.Processes, cluster.Store{})
				stop := sync.OnceValue(func() error { return errors.Join(nodes.Close(), servers.Close()) })
				defer func() { assert.NoError(t, stop()) }()
				assert.Len(t, servers.Processes, 3)
				assert.NotEmpty(t, servers.Version)
				t.Log("version", servers.Version)

				var client target.Client
				eventually(t, func(ctx context.Context) (err error) {
					client, err = s.Connect(ctx, target.Connection{Endpoints: servers.Endpoints, Settings: s.Settings})
					return err
				})
				_, found := mustGet(t, client, "k")
				assert.False(t, found)
				mustPut(t, client, "k", "old")
				mustPut(t, client, "k", "new")
				value, found := mustGet(t, client, "k")
				assert.True(t, found)
				assert.Equal(t, "new", value)
				if !durable { // replication does not depend on the storage, and the elections take seconds
					assertQuorumRequired(t, client, nodes.Nodes())
				}
				require.NoError(t, client.Close())

				files, err := os.ReadDir(dir)
				require.NoError(t, err)
				assert.Equal(t, durable, len(files) > 0, "the data directory must have files only with durable storage")
				require.NoError(t, stop())
				left, err := filepath.Glob(ownMemoryDirs)
				require.NoError(t, err)
				assert.Subset(t, memory, left)
			})
		}
	}
}

// The new leader is found even though the old one is paused and never responds.
func TestLeaderIsFoundWhileOldLeaderIsPaused(t *testing.T) {
	for i, r := range []store{nats{}, library("hashicorp"), library("dragonboat")} {
		s := systems()[i]
		t.Run(s.Name, func(t *testing.T) {
			servers, err := startSystem(t, r, target.Cluster{Nodes: 3, Settings: s.Settings}, s.Settings)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			oldLeader, err := servers.Leader(ctx)
			require.NoError(t, err)
			require.NoError(t, cluster.Adopt(nil, servers.Processes, cluster.Store{}).Nodes()[oldLeader-1].Pause())
			for leader := oldLeader; leader == oldLeader; {
				leader, err = servers.Leader(ctx)
				require.NoError(t, err)
			}
		})
	}
}

// An error from connecting to a store says what to change.
func TestErrorsGiveAdvice(t *testing.T) {
	bin, err := filepath.Abs("../../bin")
	require.NoError(t, err)
	t.Setenv("PATH", bin)
	addr := cluster.FreeAddress()
	_, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	empty, err := cluster.StartServer(t.Context(), addr, filepath.Join(bin, "nats-server"),
		"-a", "127.0.0.1", "-p", port, "-js", "-sd", t.TempDir())
	require.NoError(t, err)
	defer func() { assert.NoError(t, empty.Kill()) }()
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the server listens before JetStream is ready
		_, err := nats{}.connect(t.Context(), externalConnection(options.Default[natsSettings](), addr))
		assert.ErrorContains(c, err, "nats kv add bench")
	}, time.Minute, 50*time.Millisecond)
}

// The commands for etcd in docs/stores.md run successfully.
func TestDocumentedCommands(t *testing.T) {
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(root, "docs", "stores.md"))
	require.NoError(t, err)
	t.Setenv("PATH", filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	file, err := targetfile.Load("etcd")
	require.NoError(t, err)
	etcd := file.System()
	servers, err := etcd.Start(t.Context(), target.Cluster{Nodes: 3, Dir: t.TempDir(), Settings: etcd.Settings})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, cluster.Adopt(nil, servers.Processes, cluster.Store{}).Close())
		assert.NoError(t, servers.Close())
	}()
	commands := regexp.MustCompile("(?m)^bin/raftbench run .* --set target=etcd .*").FindAllString(string(text), -1)
	commands = slices.DeleteFunc(commands, regexp.MustCompile("wan|catch-up|link-").MatchString) // see links_test.go
	require.Len(t, commands, 5)
	shorten := strings.NewReplacer(
		// Without --warmup, each variant would run for at least 8 s. If a flag is
		// repeated, the last value wins.
		"run ", "run --sustain 0 --repetitions 1 --no-profiles --warmup 100ms --duration 100ms ",
		"failover", "failover --set 'events=kill leader at 200ms' --duration 2s",
		"--max-regression 5%", "--max-regression 5% --repetitions 4",
		"OLD,NEW", "bin/etcd,./bin/../bin/etcd",
		"HOST1:2379,HOST2:2379,HOST3:2379", strings.Join(servers.Endpoints, ","),
	)
	for _, line := range commands {
		line = shorten.Replace(line)
		output, err := runBenchmark(func() *exec.Cmd {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", line+" --out "+t.TempDir())
			cmd.Dir = root
			return cmd
		})
		t.Logf("$ %s\n%s", line, output)
		assert.NoError(t, err, line)
	}
}

// assertQuorumRequired pauses each pair of the three nodes, and checks that puts fail until the
// pair is resumed.
func assertQuorumRequired(t *testing.T, client target.Client, nodes []*cluster.Node) {
	put := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		return client.Put(ctx, []byte("k"), []byte("v"))
	}
	for _, running := range nodes {
		for _, n := range nodes {
			if n != running {
				require.NoError(t, n.Pause())
			}
		}
		// SIGSTOP takes effect only once the threads are scheduled.
		assert.Eventually(t, func() bool { return put(400*time.Millisecond) != nil }, time.Minute, time.Millisecond,
			"a put must fail without a quorum")
		// That failure could have been a mere delay, but by now the nodes have stopped.
		assert.Error(t, put(time.Second), "a put must fail without a quorum")
		for _, n := range nodes {
			require.NoError(t, n.Resume())
		}
		require.Eventually(t, func() bool { return put(2*time.Second) == nil }, 2*time.Minute, 10*time.Millisecond,
			"a put must succeed once all nodes are resumed")
	}
}
