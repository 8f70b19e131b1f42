package cluster_test

import (
	"context"
	"net"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/subprocess"
)

// An adopted process can be killed, but not restarted. A process that something else
// started is left alone.
func TestAdopt(t *testing.T) {
	var processes []*cluster.Process
	for range 2 {
		addr := cluster.FreeAddress()
		p, err := cluster.StartServer(t.Context(), addr, serverBin, "serve", "--id", "1", "--addr", addr)
		require.NoError(t, err)
		processes = append(processes, p)
	}
	leaderID := 2
	processes = append(processes, &cluster.Process{PID: os.Getpid()})
	findLeader := func(context.Context) (int, error) { return leaderID, nil }
	c := cluster.Adopt(nil, processes, findLeader)
	defer func() { assert.NoError(t, c.Close()) }()
	leader, err := c.Leader(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, leader.ID)
	require.NoError(t, leader.Kill())
	assert.Len(t, c.Nodes(), 2)
	shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err = c.Leader(shortCtx)
	assert.ErrorContains(t, err, "no running node is the leader")
	_, err = c.Restart(t.Context(), leader.ID)
	assert.ErrorIs(t, err, cluster.ErrUnsupported)

	assert.ErrorIs(t, c.Node(3).Kill(), cluster.ErrUnsupported)
	leaderID = 4
	_, err = c.Leader(t.Context())
	assert.EqualError(t, err, "the leader is node 4, but there is no such node")
}

// A server that daemonizes is killed with an error that says what to do, whether or not it keeps
// its output open.
func TestDaemonIsKilled(t *testing.T) {
	for _, output := range []string{"", " >/dev/null 2>&1 </dev/null"} {
		addr := cluster.FreeAddress()
		script := `setsid "$0" "$@"` + output + " &"
		p, err := cluster.StartServer(t.Context(), addr, "sh", "-c", script,
			serverBin, "serve", "--id", "1", "--addr", addr)
		if err == nil { // it was listening before the launcher's exit was noticed
			<-p.Done()
			err = cluster.Adopt(nil, []*cluster.Process{p}, nil).Node(1).ExitError()
		}
		assert.ErrorContains(t, err, "start it so that it stays in the foreground")
		_, err = new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		assert.Error(t, err, "the daemon is still running")
	}
}

// A server behind a launcher script is measured, paused and killed as a whole, even if it has left
// the launcher's process group.
func TestServerBehindLauncherScript(t *testing.T) {
	for _, launcher := range []string{`"$0" "$@"; true`, `setsid "$0" "$@" & wait`} {
		addr := cluster.FreeAddress()
		p, err := cluster.StartServer(t.Context(), addr, "sh", "-c", launcher,
			serverBin, "serve", "--id", "1", "--addr", addr)
		require.NoError(t, err)
		tree := subprocess.Tree(p.PID)
		require.Len(t, tree, 2, launcher)

		n := cluster.Adopt(nil, []*cluster.Process{p}, nil).Node(1)
		require.NoError(t, n.Pause())
		assert.Eventually(t, func() bool {
			return !slices.ContainsFunc(subprocess.Tree(p.PID), func(s procfs.ProcStat) bool { return s.State != "T" })
		}, time.Minute, time.Millisecond, "some processes were not paused: %s", launcher)
		require.NoError(t, n.Kill())
		assert.Eventually(t, func() bool {
			return !slices.ContainsFunc(tree, func(s procfs.ProcStat) bool { return len(subprocess.Tree(s.PID)) > 0 })
		}, time.Minute, time.Millisecond, "some processes survived: %s", launcher)
	}
}

func TestAddressInUseIsRejected(t *testing.T) {
	t.Parallel() // the other program is given a second to release the address
	other := httptest.NewServer(nil)
	defer other.Close()
	addr := other.Listener.Addr().String()
	_, err := cluster.StartServer(t.Context(), addr, serverBin, "serve", "--id", "1", "--addr", addr)
	assert.ErrorContains(t, err, "address "+addr+" is in use by another program")
}

func TestFailedStartQuotesTheLog(t *testing.T) {
	addr := cluster.FreeAddress()
	_, err := cluster.StartServer(t.Context(), addr, "sh", "-c", "echo unknown flag; echo giving up >&2; exit 3")
	assert.EqualError(t, err, "sh exited before it listened on "+addr+": giving up (exit status 3); "+
		"the server's log ends with: unknown flag | giving up")
}
