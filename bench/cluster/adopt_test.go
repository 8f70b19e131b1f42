package cluster_test

import (
	"context"
	"net"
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

// The processes of another store are killed and start again at their addresses. One that something
// else started is left alone.
func TestAdopt(t *testing.T) {
	var processes []*cluster.Process
	addr := ""
	for range 2 {
		addr = cluster.FreeAddress()
		p, err := cluster.StartServer(t.Context(), addr, serverBin, "serve", "--id", "1", "--addr", addr)
		require.NoError(t, err)
		processes = append(processes, p)
	}
	leads := 2
	c := cluster.Adopt(nil, append(processes, &cluster.Process{PID: os.Getpid()}), func(context.Context) (int, error) { return leads, nil })
	defer func() { assert.NoError(t, c.Close()) }()
	leader, err := c.Leader(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, leader.ID)
	require.NoError(t, leader.Kill())
	assert.Len(t, c.Nodes(), 2)
	soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err = c.Leader(soon)
	assert.ErrorContains(t, err, "no running node is the leader")
	again, err := c.Restart(t.Context(), leader.ID)
	require.NoError(t, err)
	assert.NotEqual(t, leader.PID, again.PID)
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	require.NoError(t, err)
	require.NoError(t, conn.Close())

	assert.ErrorIs(t, c.Node(3).Kill(), cluster.ErrUnsupported)
	leads = 4
	_, err = c.Leader(t.Context())
	assert.EqualError(t, err, "the leader is node 4, but there is no such node")
}

// A program that goes on in the background is killed, and the error says what to do, whether it has left its
// output open or not.
func TestDaemon(t *testing.T) {
	for _, output := range []string{"", " >/dev/null 2>&1 </dev/null"} {
		addr := cluster.FreeAddress()
		p, err := cluster.StartServer(t.Context(), addr, "sh", "-c", `setsid "$0" "$@"`+output+" &", serverBin, "serve", "--id", "1", "--addr", addr)
		if err == nil { // it served before the launcher's end was seen
			<-p.Done()
			err = cluster.Adopt(nil, []*cluster.Process{p}, nil).Node(1).ExitError()
		}
		assert.ErrorContains(t, err, "start it so that it stays in the foreground")
		_, err = new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		assert.Error(t, err, "it is still there")
	}
}

// Behind a launcher, the whole service is paused, counts and is killed, even if it has left the launcher's
// process group. An address that something else serves is refused.
func TestLauncher(t *testing.T) {
	for _, launcher := range []string{`"$0" "$@"; true`, `setsid "$0" "$@" & wait`} {
		addr := cluster.FreeAddress()
		start := func() (*cluster.Process, error) {
			return cluster.StartServer(t.Context(), addr, "sh", "-c", launcher, serverBin, "serve", "--id", "1", "--addr", addr)
		}
		p, err := start()
		require.NoError(t, err)
		family := subprocess.Tree(p.PID)
		require.Len(t, family, 2, launcher)
		_, err = start()
		assert.ErrorContains(t, err, "address "+addr+" is in use by another program")

		n := cluster.Adopt(nil, []*cluster.Process{p}, nil).Node(1)
		require.NoError(t, n.Pause())
		assert.Eventually(t, func() bool {
			return !slices.ContainsFunc(subprocess.Tree(p.PID), func(s procfs.ProcStat) bool { return s.State != "T" })
		}, time.Minute, time.Millisecond, "some run on: %s", launcher)
		require.NoError(t, n.Kill())
		assert.Eventually(t, func() bool {
			return !slices.ContainsFunc(family, func(s procfs.ProcStat) bool { return len(subprocess.Tree(s.PID)) > 0 })
		}, time.Minute, time.Millisecond, "some were left: %s", launcher)
	}
}
