package builtin_test

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/internal/clienttest"
)

// The setting conns makes more connections.
func TestConnections(t *testing.T) {
	echo, stop := serve(t, "127.0.0.1:0")
	defer stop()
	raftkv := clienttest.Start(t, 1).Addresses()[0]
	for _, tt := range []struct {
		name, server string
		few, many    driver.Options
	}{
		{results.TargetEcho, echo, driver.Options{}, driver.Options{Conns: 3}},
		{results.TargetEcho, echo, driver.Options{Calls: results.CallsUnary}, driver.Options{Calls: results.CallsUnary, Conns: 3}},
		{results.TargetRaftkv, raftkv, driver.Options{Read: "stale"}, driver.Options{Read: "stale", Conns: 3}},
	} {
		var made [2]int64
		for i, o := range []driver.Options{tt.few, tt.many} {
			address, accepted := counting(t, tt.server)
			o.Endpoints = []string{address}
			tg, err := driver.NewClient(tt.name, o)
			require.NoError(t, err)
			for client := range 3 {
				s, err := tg.Open(t.Context(), client)
				require.NoError(t, err)
				require.NoError(t, s(t.Context(), get("a")).Err)
			}
			made[i] = accepted.Load()
			require.NoError(t, tg.Close())
		}
		assert.GreaterOrEqual(t, made[1], made[0]+2, "%s %+v", tt.name, tt.many)
	}
}

// Behind forwarded ports the addresses that a cluster advertises can't be reached: the endpoints are used on.
func TestForwardedPorts(t *testing.T) {
	c := clienttest.Start(t, 3)
	endpoints := c.Addresses()
	c.SetLeader(2)
	for id := range uint64(3) {
		c.Node(id + 1).Address = "127.0.0.1:1"
	}
	for _, calls := range []string{results.CallsUnaryRaw, results.CallsUnary} {
		tg, err := driver.NewClient(results.TargetRaftkv, driver.Options{Endpoints: endpoints, Calls: calls})
		require.NoError(t, err)
		s, err := tg.Open(t.Context(), 0)
		require.NoError(t, err)
		for range 100 {
			require.NoError(t, s(t.Context(), put("a", "b")).Err)
		}
		require.NoError(t, tg.Close())
	}
	asked := 0
	for id := range uint64(3) {
		asked += c.Node(id + 1).CallCount("Status")
	}
	assert.Less(t, asked, 20, "the leader is looked for again and again")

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

// counting returns an address that leads to a server, and counts its connections.
func counting(t *testing.T, server string) (address string, accepted *atomic.Int64) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	accepted = new(atomic.Int64)
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			accepted.Add(1)
			far, err := new(net.Dialer).DialContext(t.Context(), "tcp", server)
			if !assert.NoError(t, err) {
				return
			}
			pass := func(to, from net.Conn) {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			}
			go pass(near, far)
			go pass(far, near)
		}
	}()
	return l.Addr().String(), accepted
}

// A node tells why it refuses all work, for the report of a failed measurement.
func TestProblemOfNode(t *testing.T) {
	c := clienttest.Start(t, 1)
	attached, err := cluster.Start(t.Context(), cluster.Config{Topology: cluster.External, Endpoints: c.Addresses()})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, attached.Close()) })
	for _, tt := range []struct {
		free    uint64
		problem string
		want    string
	}{
		{64 << 20, "", ""},
		{5 << 20, "", "the disk is full: node 1 has 5 MiB free, and writes stop at 64 MiB"},
		{64 << 20, "this node lost entries", "node 1: this node lost entries"},
	} {
		c.Node(1).Problem, c.Node(1).Counters = tt.problem, map[string]uint64{"disk_free_bytes": tt.free, "disk_reserve_bytes": 64 << 20}
		seen, err := builtin.Monitor(attached).Observe(t.Context(), attached.Node(1))
		require.NoError(t, err)
		assert.Equal(t, tt.want, seen.Problem[:min(len(tt.want), len(seen.Problem))])
		assert.Equal(t, tt.want == "", seen.Problem == "")
	}
}
