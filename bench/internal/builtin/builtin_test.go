package builtin_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var targets = driver.NewRegistry(nil, builtin.Drivers()...)

func TestNewClientRequiresEndpoints(t *testing.T) {
	for _, d := range targets.All() {
		_, err := d.NewClient(driver.Options{})
		require.ErrorContains(t, err, "target "+d.Name+" has no endpoints")
	}
}

// startEcho starts an echo server that runs until stop is called or the test finishes.
func startEcho(t *testing.T, address string) (addr string, stop func()) {
	t.Helper()
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- builtin.ServeEcho(ctx, lis, node.DefaultConfig(), 100, load.LargeValues{}) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return lis.Addr().String(), stop
}

// echoOptions starts an echo server and returns the options to connect to it.
func echoOptions(t *testing.T) driver.Options {
	t.Helper()
	addr, _ := startEcho(t, "127.0.0.1:0")
	return driver.Options{Endpoints: []string{addr}}
}

func openSender(t *testing.T, name string, o driver.Options) load.Sender {
	t.Helper()
	targetClient, err := targets.Lookup(name).NewClient(o)
	require.NoError(t, err)
	s, err := targetClient.Open(t.Context(), 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, targetClient.Close())
	})
	return s
}

func put(key, value string) *load.Op {
	return &load.Op{Kind: load.Put, Key: []byte(key), Value: []byte(value)}
}
func get(key string) *load.Op { return &load.Op{Kind: load.Get, Key: []byte(key)} }

func TestEchoServesPutsAndGets(t *testing.T) {
	o := echoOptions(t)
	for _, o.Calls = range []string{results.CallsUnaryRaw, results.CallsUnary} {
		s := openSender(t, results.TargetEcho, o)
		for i, op := range []*load.Op{put("a", "1"), get("b"), put("c", "3")} {
			r := s(t.Context(), op)
			require.NoError(t, r.Err, "operation %d", i)
			require.NotZero(t, r.ModRevision, "operation %d: %+v", i, r)
			require.Equal(t, i == 1, r.Found, "operation %d: %+v", i, r)
		}
	}
}

// The client reconnects when the server comes back at the same address.
func TestEchoClientReconnects(t *testing.T) {
	testutil.SkipIfShort(t)
	addr, stop := startEcho(t, "127.0.0.1:0")
	s := openSender(t, results.TargetEcho, driver.Options{Endpoints: []string{addr}})
	responds := func() bool { return s(t.Context(), put("a", "1")).Err == nil }
	require.True(t, responds())
	stop()
	require.False(t, responds(), "a stopped server responded")
	startEcho(t, addr)
	require.Eventually(t, responds, 20*time.Second, 10*time.Millisecond)
}

// After a leader change, calls go straight to the new leader, even though the old one still
// responds.
func TestClientFollowsNewLeader(t *testing.T) {
	c := clienttest.Start(t, 2)
	s := openSender(t, results.TargetRaftkv, driver.Options{Endpoints: c.Addresses()})
	require.NoError(t, s(t.Context(), put("a", "1")).Err)
	c.SetLeader(2)
	before := c.Node(1).CallCount(clienttest.Put)
	for range 10 {
		require.NoError(t, s(t.Context(), put("a", "1")).Err)
	}
	assert.LessOrEqual(t, c.Node(1).CallCount(clienttest.Put)-before, 2, "puts that reached the old leader, out of 10")
}

func TestSendHonorsContext(t *testing.T) {
	// This listener accepts connections but never responds.
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer lis.Close() //nolint:errcheck // best effort
	silent := openSender(t, results.TargetEcho, driver.Options{Endpoints: []string{lis.Addr().String()}})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Error(t, silent(ctx, put("a", "1")).Err, "a silent server responded")
}

func loadConfig() load.Config {
	return load.Config{
		Clients: 4, ReadRatio: 0.5, Keys: 50, KeyDistribution: load.Uniform, ValueSize: 64,
		Seed: 1, Warmup: 50 * time.Millisecond, Duration: 200 * time.Millisecond,
	}
}

// TestClusterTargets puts load on a cluster through each target, and reads back every acknowledged
// write.
func TestClusterTargets(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := clustertest.WithStableLeader(cluster.Config{})
	c := clustertest.Start(t, cfg)
	var nodes []*node.Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Local())
	}
	for _, tt := range []struct {
		name, calls, read string
	}{
		{name: results.TargetRaftkv, calls: results.CallsUnaryRaw},
		{name: results.TargetRaftkv, calls: results.CallsUnaryRaw, read: "lease"},
		{name: results.TargetRaftkv, calls: results.CallsUnaryRaw, read: "follower"},
		{name: results.TargetRaftkv, calls: results.CallsUnaryRaw, read: "stale"},
		{name: results.TargetRaftkv, calls: results.CallsUnary},
		{name: results.TargetRaftkv, calls: results.CallsUnary, read: "lease"},
		{name: results.TargetRaftkv, calls: results.CallsUnary, read: "follower"},
		{name: results.TargetRaftkv, calls: results.CallsUnary, read: "stale"},
		{name: results.TargetRaftkv, calls: results.CallsBatched},
		{name: results.TargetRaftkv, calls: results.CallsBatched, read: "follower"},
		{name: results.TargetDirect},
		{name: results.TargetDirect, read: "lease"},
		{name: results.TargetDirect, read: "follower"},
		{name: results.TargetDirect, read: "stale"},
	} {
		o := driver.Options{
			Endpoints: c.Endpoints(), Conns: 2, Calls: tt.calls, Read: tt.read, LocalNodes: nodes,
		}
		targetClient, err := targets.Lookup(tt.name).NewClient(o)
		require.NoError(t, err)
		cfg := loadConfig()
		_, err = load.WriteKeys(t.Context(), cfg, targetClient, load.Put, 0)
		require.NoError(t, err)
		var r *load.Recording
		// A busy machine may complete no operation within the short window.
		for _, cfg.Duration = range []time.Duration{200 * time.Millisecond, 5 * time.Second} {
			if r, err = load.Run(t.Context(), cfg, targetClient, nil); err != nil {
				t.Fatalf("%+v: %v", tt, err)
			}
			if r.Operations > 0 {
				break
			}
		}
		if r.Operations == 0 || r.Errors != 0 || r.NotFound != 0 && tt.read != "stale" {
			t.Errorf("%+v: %d operations, %v, %d missing", tt, r.Operations, r.ErrorsByCode, r.NotFound)
		}
		verifyReadBack(t, targetClient, r, tt.read == "stale")
		assert.NoError(t, targetClient.Close())
	}
}

// verifyReadBack checks the revision of every key. With stale reads, it waits for the revision to
// appear.
func verifyReadBack(t *testing.T, targetClient driver.Client, r *load.Recording, stale bool) {
	t.Helper()
	s, err := targetClient.Open(t.Context(), 0)
	require.NoError(t, err)
	for i, revision := range r.AckedRevisions {
		read := func() load.Result {
			return s(t.Context(), &load.Op{Kind: load.Get, Key: r.Config.AppendKey(nil, i)})
		}
		got := read()
		deadline := time.Now().Add(30 * time.Second)
		for stale && got.ModRevision < revision && time.Now().Before(deadline) {
			time.Sleep(time.Millisecond)
			got = read()
		}
		if got.Err != nil || !got.Found || got.ModRevision < revision || len(got.Value) != r.Config.ValueSize {
			t.Errorf("key %d: %+v, acknowledged at %d", i, got, revision)
		}
	}
}

// Each read mode sends its gets to the expected number of nodes.
func TestReadRouting(t *testing.T) {
	cfg := clustertest.WithStableLeader(cluster.Config{})
	c := clustertest.Start(t, cfg)
	var nodes []*node.Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Local())
	}
	count := func(name string) (counts []uint64) {
		for _, n := range c.Nodes() {
			st, err := c.Status(t.Context(), n)
			require.NoError(t, err)
			counts = append(counts, st.GetCounters()[name])
		}
		return counts
	}
	const gets = 30
	for _, calls := range []string{results.CallsUnaryRaw, results.CallsUnary, results.CallsBatched, results.TargetDirect} {
		name := results.TargetRaftkv
		if calls == results.TargetDirect {
			name = results.TargetDirect
			calls = ""
		}
		for read, counters := range map[string][]string{
			"linearizable": {"reads"}, "follower": {"reads"}, "lease": {"lease_reads", "lease_fallbacks"}, "stale": nil,
		} {
			targetClient, err := targets.Lookup(name).NewClient(driver.Options{
				Endpoints: c.Endpoints(), Calls: calls, Read: read, LocalNodes: nodes,
			})
			require.NoError(t, err)
			before := make(map[string][]uint64)
			for _, counter := range []string{"reads", "lease_reads", "lease_fallbacks"} {
				before[counter] = count(counter)
			}
			for client := range 3 {
				s, err := targetClient.Open(t.Context(), client)
				require.NoError(t, err)
				for range gets / 3 {
					require.NoError(t, s(t.Context(), get("a")).Err, "%s, %s, %s", name, calls, read)
				}
			}
			assert.NoError(t, targetClient.Close())
			total := uint64(0)
			servingNodes := 0
			for _, counter := range counters {
				for i, n := range count(counter) {
					if n -= before[counter][i]; n > 0 {
						total += n
						servingNodes++
					}
				}
			}
			wantNodes := map[string]int{"linearizable": 1, "follower": 3, "stale": 0}
			if want, ok := wantNodes[read]; ok {
				assert.Equal(t, want, servingNodes, "nodes that served gets: %s %s %s", name, calls, read)
			}
			if read != "stale" {
				assert.EqualValues(t, gets, total, "gets served: %s %s %s", name, calls, read)
			}
		}
	}
	_, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: c.Endpoints(), Read: "dirty"})
	want := `target raftkv: read="dirty" is not one of linearizable, lease, follower, stale`
	require.EqualError(t, err, want)
}

// With attempt-timeout, a get that receives no response is retried on another node.
func TestAttemptTimeout(t *testing.T) {
	c := clienttest.Start(t, 2)
	c.Node(1).Script(clienttest.Get, clienttest.Step{Delay: time.Minute})
	options := driver.Options{Endpoints: c.Addresses(), AttemptTimeout: 100 * time.Millisecond}
	s := openSender(t, results.TargetRaftkv, options)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	assert.NoError(t, s(ctx, get("a")).Err)
}

func TestDirectWithoutALeader(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ID = 1
	cfg.Addr = "127.0.0.1:0"
	cfg.PeerAddr = "127.0.0.1:0"
	n, err := node.New(node.Options{Config: cfg})
	require.NoError(t, err)
	require.NoError(t, n.Start())
	defer n.Stop(t.Context()) //nolint:errcheck // best effort
	s := openSender(t, results.TargetDirect, driver.Options{LocalNodes: []*node.Node{n}})
	err = s(t.Context(), put("a", "1")).Err
	assert.Equal(t, codes.Unavailable, status.Code(err), "got %v", err)
}
