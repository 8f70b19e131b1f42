package builtin_test

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/clienttest"
)

// The conns setting increases the number of connections.
func TestConnections(t *testing.T) {
	server := clienttest.Start(t, 1).Addresses()[0]
	for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		var connCounts [2]int64
		for i, conns := range []int{0, 3} {
			address, accepted := startCountingProxy(t, server)
			o := driver.Options{Endpoints: []string{address}, Calls: calls, Read: "stale", Conns: conns}
			targetClient, err := builtin.Raftkv().NewClient(o)
			require.NoError(t, err)
			for client := range 3 {
				s, err := targetClient.Open(t.Context(), client)
				require.NoError(t, err)
				require.NoError(t, s(t.Context(), get("a")).Err)
			}
			connCounts[i] = accepted.Load()
			require.NoError(t, targetClient.Close())
		}
		assert.GreaterOrEqual(t, connCounts[1], connCounts[0]+2, calls)
	}
}

// An open loop may add more clients than its connections allow concurrent RPCs.
func TestAddedClientsGetFurtherConnections(t *testing.T) {
	address, accepted := startCountingProxy(t, clienttest.Start(t, 1).Addresses()[0])
	targetClient, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: []string{address}, Read: "stale"})
	require.NoError(t, err)
	defer func() { assert.NoError(t, targetClient.Close()) }()
	var connCounts []int64
	for _, client := range []int{0, 1023, 1024, 2047, 2048} {
		s, err := targetClient.Open(t.Context(), client)
		require.NoError(t, err)
		require.NoError(t, s(t.Context(), get("a")).Err)
		connCounts = append(connCounts, accepted.Load())
	}
	assert.Equal(t, []int64{1, 1, 2, 2, 3}, connCounts)
}

// Behind forwarded ports, the addresses that the cluster advertises are unreachable, so the client
// keeps using the endpoints.
func TestForwardedPorts(t *testing.T) {
	c := clienttest.Start(t, 3)
	endpoints := c.Addresses()
	c.SetLeader(2)
	for id := range uint64(3) {
		c.Node(id + 1).Address = "127.0.0.1:1"
	}
	for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		targetClient, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: endpoints, Calls: calls})
		require.NoError(t, err)
		s, err := targetClient.Open(t.Context(), 0)
		require.NoError(t, err)
		for range 100 {
			require.NoError(t, s(t.Context(), put("a", "b")).Err)
		}
		require.NoError(t, targetClient.Close())
	}
	statusCalls := 0
	for id := range uint64(3) {
		statusCalls += c.Node(id + 1).CallCount("Status")
	}
	assert.Less(t, statusCalls, 20, "the client keeps looking up the leader")

	attached, err := cluster.Start(t.Context(), cluster.Config{Topology: cluster.External, Endpoints: endpoints})
	require.NoError(t, err)
	assert.Equal(t, endpoints[1], attached.Node(2).Addr)
	assert.Empty(t, attached.Notes())
	require.NoError(t, attached.Close())

	attached, err = cluster.Start(t.Context(), cluster.Config{Topology: cluster.External, Endpoints: endpoints[:1]})
	require.NoError(t, err)
	assert.Contains(t, attached.Notes(),
		"the leader (node 2 at 127.0.0.1:1) is unreachable from here, so the report has no server metrics")
	assert.Nil(t, builtin.Monitor(attached).Observe)
	leader, err := attached.Leader(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, leader.ID)
	require.NoError(t, attached.Close())
}

// startCountingProxy starts a TCP proxy to a server, and returns its address and the number of
// connections that it has accepted.
func startCountingProxy(t *testing.T, server string) (address string, accepted *atomic.Int64) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	accepted = new(atomic.Int64)
	go func() {
		for {
			downstream, err := l.Accept()
			if err != nil {
				return
			}
			accepted.Add(1)
			upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", server)
			if !assert.NoError(t, err) {
				return
			}
			pipe := func(to, from net.Conn) {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			}
			go pipe(downstream, upstream)
			go pipe(upstream, downstream)
		}
	}()
	return l.Addr().String(), accepted
}

// An observation includes the reason why a node rejects requests, for the report of a failed trial.
func TestObservationReportsProblem(t *testing.T) {
	c := clienttest.Start(t, 1)
	attached, err := cluster.Start(t.Context(), cluster.Config{Topology: cluster.External, Endpoints: c.Addresses()})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, attached.Close()) })
	for _, tt := range []struct {
		rejection string
		problem   string
		want      string
	}{
		{},
		{rejection: "the disk is full", want: "node 1 needs more room, or fewer keys or smaller values: the disk is full"},
		{problem: "this node lost entries", want: "node 1: this node lost entries"},
	} {
		c.Node(1).Problem = tt.problem
		c.Node(1).WriteRejection = tt.rejection
		observation, err := builtin.Monitor(attached).Observe(t.Context(), attached.Node(1))
		require.NoError(t, err)
		assert.Equal(t, tt.want, observation.Problem)
		assert.Equal(t, tt.rejection != "", observation.Full)
	}
}
