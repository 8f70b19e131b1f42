package cluster_test

import (
	"context"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// An adopted process can be killed, but not restarted. A process that something else
// started is left alone.
func TestAdopt(t *testing.T) {
	var processes []*cluster.Process
	for range 2 {
		addr := cluster.FreeAddress()
		p, err := cluster.StartServer(t.Context(), addr, serverBin, "serve", "--storage=memory", "--id", "1", "--addr", addr)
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

func TestAddressInUseIsRejected(t *testing.T) {
	t.Parallel() // the other program is given a second to release the address
	other := httptest.NewServer(nil)
	defer other.Close()
	addr := other.Listener.Addr().String()
	_, err := cluster.StartServer(t.Context(), addr, serverBin, "serve", "--storage=memory", "--id", "1", "--addr", addr)
	assert.ErrorContains(t, err, "address "+addr+" is in use by another program")
}

func TestFailedStartQuotesTheLog(t *testing.T) {
	addr := cluster.FreeAddress()
	_, err := cluster.StartServer(t.Context(), addr, "sh", "-c", "echo unknown flag; echo giving up >&2; exit 3")
	assert.EqualError(t, err, "sh exited before it listened on "+addr+": giving up (exit status 3); "+
		"the server's log ends with: unknown flag | giving up")
}

// The last line that a killed process has logged is not the reason for its exit.
func TestExitErrorAfterSIGKILL(t *testing.T) {
	_, err := cluster.StartProcess(t.Context(), "sh", "-c", "echo unrelated >&2; kill -9 $$")
	assert.EqualError(t, err,
		"sh exited before it was ready: signal: killed (SIGKILL, as from kill -9 or the kernel's OOM killer)")
}
