package cluster_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func topologies() map[string]cluster.Config {
	return map[string]cluster.Config{
		"in-process":    {Topology: cluster.InProcess},
		"multi-process": {Topology: cluster.MultiProcess, ServerBin: serverBin},
	}
}

// putWithRetry writes a key and returns its revision. It retries while the outcome is unknown,
// which can happen after a leader change.
func putWithRetry(ctx context.Context, c *cluster.Cluster, key, value string) (uint64, error) {
	for {
		cl, err := c.Client()
		if err != nil {
			return 0, err
		}
		resp, err := cl.Put(ctx, []byte(key), []byte(value))
		if client.Applied(err) != kvv1.Applied_APPLIED_UNKNOWN || ctx.Err() != nil {
			return resp.GetModRevision(), errors.Join(err, cl.Close())
		}
		if err := cl.Close(); err != nil {
			return 0, err
		}
	}
}

// Learners that are added concurrently get distinct IDs.
func TestAddLearnersConcurrently(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	ctx := testutil.Context(t)
	var adding sync.WaitGroup
	for range 4 {
		adding.Go(func() {
			_, err := c.AddLearner(ctx)
			assert.NoError(t, err)
		})
	}
	adding.Wait()
	for i, n := range c.Nodes() {
		assert.EqualValues(t, i+1, n.ID)
	}
}

func TestGracefulStop(t *testing.T) {
	for name, cfg := range topologies() {
		t.Run(name, func(t *testing.T) {
			c := clustertest.Start(t, cfg)
			ctx := testutil.Context(t)
			leader, err := c.Leader(ctx)
			require.NoError(t, err)
			if local := leader.Local(); local != nil {
				require.NoError(t, local.Stop(ctx))
			} else {
				require.NoError(t, syscall.Kill(leader.PID, syscall.SIGTERM))
				<-leader.Done()
				require.ErrorContains(t, leader.ExitError(), "exit status 0")
			}
			_, err = putWithRetry(ctx, c, "k", "v")
			require.NoError(t, err)
		})
	}
}

func TestPause(t *testing.T) {
	testutil.SkipIfShort(t)
	c := clustertest.Start(t, cluster.Config{Topology: cluster.MultiProcess, ServerBin: serverBin})
	ctx := testutil.Context(t)
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	require.NoError(t, leader.Pause())
	// If the leader accepted the write just before the pause, its outcome stays unknown until gRPC
	// closes the connection.
	_, err = putWithRetry(ctx, c, "k", "v")
	assert.NoError(t, err, "the remaining quorum made no progress")
	require.NoError(t, leader.Resume())
	local := clustertest.Start(t, cluster.Config{Nodes: 1})
	assert.ErrorIs(t, local.Nodes()[0].Pause(), cluster.ErrUnsupported, "pausing an in-process node")
}

func TestExternal(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Topology: cluster.InProcess})
	external := clustertest.Start(t, cluster.Config{Topology: cluster.External, Endpoints: c.Endpoints()[1:2]})
	_, err := putWithRetry(t.Context(), external, "k", "v")
	require.NoError(t, err)
	assert.Len(t, external.Nodes(), 3)
	assert.ErrorIs(t, external.Nodes()[0].Kill(), cluster.ErrUnsupported, "killing an external node")
	require.NoError(t, external.Close())
	_, err = putWithRetry(t.Context(), c, "k", "v")
	assert.NoError(t, err, "closing the external view stopped the cluster")
}

// An address that an external cluster advertises may lead elsewhere from this host. Comparing that
// node's state would raise a false alarm.
func TestStateComesFromTheRightNode(t *testing.T) {
	ctx := testutil.Context(t)
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	external := clustertest.Start(t, cluster.Config{Topology: cluster.External, Endpoints: c.Endpoints()})
	state, err := external.State(ctx, external.Node(1), true)
	require.NoError(t, err)
	assert.NotEmpty(t, state.Hash)

	_, err = external.State(ctx, &cluster.Node{ID: 2, Addr: c.Node(1).Addr}, true)
	assert.ErrorContains(t, err, "leads to node 1 of cluster", "another node")
	other := clustertest.Start(t, cluster.Config{Nodes: 1})
	_, err = external.State(ctx, other.Node(1), true)
	assert.ErrorContains(t, err, "leads to node 1 of cluster", "another cluster")
}

func TestExternalEndpointsOfSeveralClusters(t *testing.T) {
	endpoints := []string{clienttest.Start(t, 1).Node(1).Address, clienttest.Start(t, 1).Node(1).Address}
	for _, endpoints := range [][]string{endpoints, {testutil.SharedName(t, endpoints...)}} {
		_, err := cluster.Start(t.Context(), cluster.Config{Topology: cluster.External, Endpoints: endpoints})
		assert.ErrorContains(t, err, "the endpoints belong to different clusters")
	}
}

func TestStartFails(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  cluster.Config
		want string
	}{
		"topology": {
			cfg:  cluster.Config{Topology: "moon"},
			want: "topology=moon is not one of",
		},
		"tls": {
			cfg:  cluster.Config{TLS: "on "},
			want: "tls=on  is not one of off, on",
		},
		"endpoints": {
			cfg:  cluster.Config{Topology: cluster.External},
			want: "topology=external requires endpoints",
		},
		"unreachable": {
			cfg:  cluster.Config{Topology: cluster.External, Endpoints: []string{"127.0.0.1:1"}},
			want: "endpoint 127.0.0.1:1",
		},
		"no server": {
			cfg:  cluster.Config{Topology: cluster.MultiProcess, ServerBin: "/nonexistent/raftkv"},
			want: "server-bin",
		},
		"no raftkv": {
			cfg:  cluster.Config{Topology: cluster.MultiProcess, ServerBin: "/bin/false"},
			want: "exited before it was ready",
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := testutil.Context(t)
			_, err := cluster.Start(ctx, c.cfg)
			require.ErrorContains(t, err, c.want)
		})
	}
}

// runParent is the main function of the child process of TestNodesExitWithParent. It starts a
// cluster of processes, prints their PIDs and waits to be killed.
func runParent() int {
	c, err := cluster.Start(context.Background(), cluster.Config{
		Topology: cluster.MultiProcess, ServerBin: os.Getenv("RAFTLAB_TEST_PARENT"),
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	for _, n := range c.Nodes() {
		fmt.Println(n.PID)
	}
	fmt.Println("ready")
	select {}
}

// The nodes exit even if their parent is killed.
func TestNodesExitWithParent(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "RAFTLAB_TEST_PARENT="+serverBin)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var pids []int
	lines := bufio.NewScanner(stdout)
	for lines.Scan() && lines.Text() != "ready" {
		pid, err := strconv.Atoi(lines.Text())
		require.NoError(t, err)
		pids = append(pids, pid)
	}
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait() // reports the kill
	require.Len(t, pids, 3)
	testutil.Eventually(t, "the nodes exit", func() bool { return !slices.ContainsFunc(pids, isRunning) })
}

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return !testutil.HasProc() // without /proc, a zombie counts until it is reaped
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z")
}
