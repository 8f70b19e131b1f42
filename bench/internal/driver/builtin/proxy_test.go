package builtin_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/node"
)

// startStableCluster starts three nodes. Node 1 stays the leader until leadership is transferred.
func startStableCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	cfg := cluster.Config{Node: node.DefaultConfig()}
	cfg.Node.ElectionTicks = 600
	c, err := cluster.Start(testutil.Context(t), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

// forwardedRequests returns the number of requests that the nodes have forwarded.
func forwardedRequests(t *testing.T, c *cluster.Cluster) (requests uint64) {
	t.Helper()
	for _, n := range c.Nodes() {
		st, err := c.Status(t.Context(), n)
		require.NoError(t, err)
		requests += st.GetCounters()["forwarded_requests"]
	}
	return requests
}

// All operations of a load pass through a proxy, even though the nodes' own addresses are
// reachable.
func TestLoadStaysOnAProxy(t *testing.T) {
	t.Parallel()
	nodes := startStableCluster(t).Endpoints()
	slices.Reverse(nodes)
	const rounds = 6
	const keySize = 4 << 10
	key := strings.Repeat("k", keySize)
	for name, start := range map[string]func(testing.TB, ...string) *testutil.Proxy{
		"gRPC": testutil.GRPCProxy, "TCP": testutil.TCPProxy,
	} {
		for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
			for _, read := range client.ReadModeNames() {
				t.Run(fmt.Sprint(name, " ", calls, " ", read), func(t *testing.T) {
					proxy := start(t, nodes...)
					targetClient, err := builtin.Raftkv().NewClient(driver.Options{
						Endpoints: []string{proxy.Addr}, External: true, Calls: calls, Read: read,
					})
					require.NoError(t, err)
					defer targetClient.Close() //nolint:errcheck // always nil
					ctx := testutil.Context(t)
					send, err := targetClient.Open(ctx, 0)
					require.NoError(t, err)
					ops := []*load.Op{put(key, "v"), get(key)}
					if calls == param.CallsBatched.Value { // a run deletes its keys with batched calls
						ops = append(ops, &load.Op{Kind: load.Delete, Key: []byte(key)})
					}
					for _, op := range slices.Repeat(ops, rounds) {
						require.NoError(t, send(ctx, op).Err)
					}
					assert.GreaterOrEqual(t, proxy.Bytes(), int64(rounds*len(ops)*keySize))
				})
			}
		}
	}
}

// The load stays on a follower that the user named. If the leader is among the endpoints, the load
// follows it.
func TestLoadUsesLeaderOnlyIfItIsAnEndpoint(t *testing.T) {
	t.Parallel()
	c := startStableCluster(t)
	ctx := testutil.Context(t)
	for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		open := func(endpoints ...string) (putIsForwarded func() bool) {
			options := driver.Options{Endpoints: endpoints, External: true, Calls: calls}
			targetClient, err := builtin.Raftkv().NewClient(options)
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, targetClient.Close()) })
			send, err := targetClient.Open(ctx, 0)
			require.NoError(t, err)
			return func() bool {
				before := forwardedRequests(t, c)
				require.NoError(t, send(ctx, put("k", "v")).Err)
				return forwardedRequests(t, c) > before
			}
		}
		atFollower := open(c.Node(3).Addr)
		for range 10 {
			assert.True(t, atFollower(), calls)
		}
		atPorts := open(testutil.TCPProxy(t, c.Node(2).Addr).Addr, testutil.TCPProxy(t, c.Node(1).Addr).Addr)
		for _, leader := range []uint64{2, 1} {
			require.NoError(t, c.TransferLeadership(ctx, leader))
			testutil.Eventually(t, "the load reaches the leader", func() bool { return !atPorts() })
		}
	}
}

// The Go client connects to the leader if it can, and still works if it cannot.
func TestGoClientPrefersReachableLeader(t *testing.T) {
	t.Parallel()
	c := startStableCluster(t)
	ctx := testutil.Context(t)
	var ports []string
	for _, id := range []uint64{3, 2, 1} {
		ports = append(ports, testutil.TCPProxy(t, c.Node(id).Addr).Addr)
	}
	follower := c.Node(2).Addr
	for _, test := range []struct {
		name          string
		endpoints     []string
		firewall      bool // only the endpoints are reachable
		reachesLeader bool
	}{
		{name: "a follower", endpoints: []string{follower}, reachesLeader: true},
		{
			name: "a follower by another name", reachesLeader: true,
			endpoints: []string{strings.Replace(follower, "127.0.0.1", "localhost", 1)},
		},
		{name: "a follower behind a firewall", endpoints: []string{follower}, firewall: true},
		{name: "a proxy to a follower", endpoints: ports[:1]},
		{name: "forwarded ports with the leader's last", endpoints: ports, firewall: true, reachesLeader: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			dialer := func(ctx context.Context, address string) (net.Conn, error) {
				if test.firewall && !slices.Contains(test.endpoints, address) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return new(net.Dialer).DialContext(ctx, "tcp", address)
			}
			kv, err := client.New(client.Config{
				Endpoints: test.endpoints, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dialer)},
			})
			require.NoError(t, err)
			defer kv.Close() //nolint:errcheck // always nil
			isForwarded := func() bool {
				resp, err := kv.Put(ctx, []byte("k"), nil)
				require.NoError(t, err)
				return resp.GetLeader() != nil
			}
			if test.reachesLeader {
				testutil.Eventually(t, "a put reaches the leader directly", func() bool { return !isForwarded() })
				return
			}
			for i := range 20 {
				if i == 10 {
					require.NoError(t, kv.Refresh(ctx))
				}
				assert.True(t, isForwarded())
			}
		})
	}
}

// With TLS, a follower cannot forward an administrator's RPC, so the client sends it to the leader.
func TestAdminCallBehindAProxy(t *testing.T) {
	ctx := testutil.Context(t)
	cfg := cluster.Config{Node: node.DefaultConfig(), TLS: cluster.TLSOn, DataRoot: t.TempDir()}
	cfg.Node.ElectionTicks = 600
	c, err := cluster.Start(ctx, cfg)
	require.NoError(t, err)
	defer c.Close() //nolint:errcheck // the test is over
	admin, err := client.New(client.Config{
		Endpoints:   []string{testutil.TCPProxy(t, c.Node(2).Addr).Addr},
		DialOptions: []grpc.DialOption{c.Certificate().DialOption(0)},
	})
	require.NoError(t, err)
	defer admin.Close() //nolint:errcheck // always nil
	_, err = admin.TransferLeadership(ctx, 3)
	assert.NoError(t, err)
}

// The report has a note if the load does not go straight to the leader.
func TestNotesOnEndpoints(t *testing.T) {
	nodes := startStableCluster(t).Endpoints()
	for want, endpoints := range map[string][]string{
		"": {nodes[1], testutil.TCPProxy(t, nodes[0]).Addr},
		"no endpoint is the leader (node 1 at " + nodes[0]: {nodes[1]},
		"so a follower forwards the writes":                {testutil.TCPProxy(t, nodes[2]).Addr},
		"as behind a load balancer":                        {testutil.TCPProxy(t, nodes...).Addr},
		"several nodes respond at":                         {testutil.GRPCProxy(t, nodes...).Addr},
	} {
		ctx := testutil.Context(t)
		attached, err := cluster.Start(ctx, cluster.Config{Topology: cluster.External, Endpoints: endpoints})
		require.NoError(t, err)
		notes := strings.Join(attached.Notes(), "\n")
		assert.Contains(t, notes, want)
		assert.Equal(t, want == "", notes == "", notes)
		for _, n := range attached.Nodes() {
			st, err := attached.Status(ctx, n)
			require.NoError(t, err)
			assert.Equal(t, n.ID, st.GetNodeId(), "a node's metrics must come from that node")
		}
		require.NoError(t, attached.Close())
	}
}
