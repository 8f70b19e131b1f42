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

func TestNewRefuses(t *testing.T) {
	some := []string{"127.0.0.1:1"}
	for _, tt := range []struct {
		name    string
		options driver.Options
		want    string
	}{
		{"telnet", driver.Options{Endpoints: some}, `target "telnet" is not one of raftkv, direct, echo`},
		{results.TargetRaftkv, driver.Options{}, "target raftkv has no endpoints"},
		{results.TargetEcho, driver.Options{}, "target echo has no endpoints"},
	} {
		_, err := driver.NewClient(tt.name, tt.options)
		require.ErrorContains(t, err, tt.want, "%s", tt.name)
	}
}

// serve starts an echo server. It runs until stop is called, at the latest by the end of the test.
func serve(t *testing.T, address string) (addr string, stop func()) {
	t.Helper()
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- builtin.ServeEcho(ctx, lis, node.DefaultConfig(), 100) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return lis.Addr().String(), stop
}

// echo starts an echo server and returns how to reach it.
func echo(t *testing.T) driver.Options {
	t.Helper()
	addr, _ := serve(t, "127.0.0.1:0")
	return driver.Options{Endpoints: []string{addr}}
}

func open(t *testing.T, name string, o driver.Options) load.Sender {
	t.Helper()
	tg, err := driver.NewClient(name, o)
	require.NoError(t, err)
	s, err := tg.Open(t.Context(), 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, tg.Close())
	})
	return s
}

func put(key, value string) *load.Op {
	return &load.Op{Kind: load.Put, Key: []byte(key), Value: []byte(value)}
}
func get(key string) *load.Op { return &load.Op{Kind: load.Get, Key: []byte(key)} }

func TestWireAnswersEverything(t *testing.T) {
	o := echo(t)
	for _, o.Calls = range []string{results.CallsUnaryRaw, results.CallsUnary} {
		s := open(t, results.TargetEcho, o)
		for i, op := range []*load.Op{put("a", "1"), get("b"), put("c", "3")} {
			r := s(t.Context(), op)
			require.NoError(t, r.Err, "operation %d", i)
			require.NotZero(t, r.ModRevision, "operation %d: %+v", i, r)
			require.Equal(t, i == 1, r.Found, "operation %d: %+v", i, r)
		}
	}
}

// TestWireMendsItself: the server goes and comes back on its address.
func TestWireMendsItself(t *testing.T) {
	testutil.SkipIfShort(t)
	addr, stop := serve(t, "127.0.0.1:0")
	s := open(t, results.TargetEcho, driver.Options{Endpoints: []string{addr}})
	answered := func() bool { return s(t.Context(), put("a", "1")).Err == nil }
	require.True(t, answered())
	stop()
	require.False(t, answered(), "a dead server answered")
	serve(t, addr)
	require.Eventually(t, answered, 20*time.Second, 10*time.Millisecond)
}

// After leadership has moved, calls go to the new leader, not first to the former one, which still answers.
func TestFormerLeaderIsLeft(t *testing.T) {
	c := clienttest.Start(t, 2)
	s := open(t, results.TargetRaftkv, driver.Options{Endpoints: c.Addresses()})
	require.NoError(t, s(t.Context(), put("a", "1")).Err)
	c.SetLeader(2)
	before := c.Node(1).CallCount(clienttest.Put)
	for range 10 {
		require.NoError(t, s(t.Context(), put("a", "1")).Err)
	}
	assert.LessOrEqual(t, c.Node(1).CallCount(clienttest.Put)-before, 2, "of 10 puts")
}

func TestDoEndsWithItsContext(t *testing.T) {
	// A listener that takes connections and says nothing.
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer lis.Close() //nolint:errcheck // best effort
	silent := open(t, results.TargetEcho, driver.Options{Endpoints: []string{lis.Addr().String()}})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Error(t, silent(ctx, put("a", "1")).Err, "a silent server answered")
}

func loadConfig() load.Config {
	return load.Config{
		Clients: 4, ReadRatio: 0.5, Keys: 50, KeyDistribution: load.Uniform, ValueSize: 64,
		Seed: 1, Warmup: 50 * time.Millisecond, Duration: 200 * time.Millisecond,
	}
}

// TestClusterTargets drives a cluster through each target and reads every acknowledged write
// back.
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
		{results.TargetRaftkv, results.CallsUnaryRaw, ""},
		{results.TargetRaftkv, results.CallsUnaryRaw, "lease"},
		{results.TargetRaftkv, results.CallsUnaryRaw, "follower"},
		{results.TargetRaftkv, results.CallsUnaryRaw, "stale"},
		{results.TargetRaftkv, results.CallsUnary, ""},
		{results.TargetRaftkv, results.CallsUnary, "lease"},
		{results.TargetRaftkv, results.CallsUnary, "follower"},
		{results.TargetRaftkv, results.CallsUnary, "stale"},
		{results.TargetRaftkv, results.CallsBatched, ""},
		{results.TargetRaftkv, results.CallsBatched, "follower"},
		{results.TargetDirect, "", ""},
		{results.TargetDirect, "", "lease"},
		{results.TargetDirect, "", "follower"},
		{results.TargetDirect, "", "stale"},
	} {
		o := driver.Options{
			Endpoints: c.Endpoints(), Conns: 2, Calls: tt.calls, Read: tt.read, LocalNodes: nodes,
		}
		tg, err := driver.NewClient(tt.name, o)
		require.NoError(t, err)
		cfg := loadConfig()
		_, err = load.WriteKeys(t.Context(), cfg, tg, load.Put, 0)
		require.NoError(t, err)
		var r *load.Recording
		// A busy machine may do nothing for a whole short window.
		for _, cfg.Duration = range []time.Duration{200 * time.Millisecond, 5 * time.Second} {
			if r, err = load.Run(t.Context(), cfg, tg, nil); err != nil {
				t.Fatalf("%+v: %v", tt, err)
			}
			if r.Operations > 0 {
				break
			}
		}
		if r.Operations == 0 || r.Errors != 0 || r.NotFound != 0 && tt.read != "stale" {
			t.Errorf("%+v: %d operations, %v, %d missing", tt, r.Operations, r.ErrorsByCode, r.NotFound)
		}
		verify(t, tg, r, tt.read == "stale")
		assert.NoError(t, tg.Close())
	}
}

// verify reads every key back; stale reads may come to it late.
func verify(t *testing.T, tg driver.Client, r *load.Recording, stale bool) {
	t.Helper()
	s, err := tg.Open(t.Context(), 0)
	require.NoError(t, err)
	for i, revision := range r.AckedRevisions {
		read := func() load.Result {
			return s(t.Context(), &load.Op{Kind: load.Get, Key: r.Config.AppendKey(nil, i)})
		}
		got := read()
		for deadline := time.Now().Add(30 * time.Second); stale && got.ModRevision < revision && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
			got = read()
		}
		if got.Err != nil || !got.Found || got.ModRevision < revision || len(got.Value) != r.Config.ValueSize {
			t.Errorf("key %d: %+v, acknowledged at %d", i, got, revision)
		}
	}
}

// Which nodes hear of gets, for each way to read.
func TestReadsAreSharedOut(t *testing.T) {
	cfg := clustertest.WithStableLeader(cluster.Config{})
	c := clustertest.Start(t, cfg)
	var nodes []*node.Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Local())
	}
	count := func(name string) (of []uint64) {
		for _, n := range c.Nodes() {
			st, err := c.Status(t.Context(), n)
			require.NoError(t, err)
			of = append(of, st.GetCounters()[name])
		}
		return of
	}
	const gets = 30
	for _, calls := range []string{results.CallsUnaryRaw, results.CallsUnary, results.CallsBatched, results.TargetDirect} {
		name := results.TargetRaftkv
		if calls == results.TargetDirect {
			name, calls = results.TargetDirect, ""
		}
		for read, counters := range map[string][]string{
			"linearizable": {"reads"}, "follower": {"reads"}, "lease": {"lease_reads", "lease_fallbacks"}, "stale": nil,
		} {
			tg, err := driver.NewClient(name, driver.Options{
				Endpoints: c.Endpoints(), Calls: calls, Read: read, LocalNodes: nodes,
			})
			require.NoError(t, err)
			before := make(map[string][]uint64)
			for _, counter := range []string{"reads", "lease_reads", "lease_fallbacks"} {
				before[counter] = count(counter)
			}
			for client := range 3 {
				s, err := tg.Open(t.Context(), client)
				require.NoError(t, err)
				for range gets / 3 {
					require.NoError(t, s(t.Context(), get("a")).Err, "%s, %s, %s", name, calls, read)
				}
			}
			assert.NoError(t, tg.Close())
			total, nodesAsked := uint64(0), 0
			for _, counter := range counters {
				for i, n := range count(counter) {
					if n -= before[counter][i]; n > 0 {
						total += n
						nodesAsked++
					}
				}
			}
			want := map[string]int{"linearizable": 1, "follower": 3, "stale": 0}
			if nodes, known := want[read]; known && nodesAsked != nodes || total != gets && read != "stale" {
				t.Errorf("%s %s %s: %d gets at %d nodes", name, calls, read, total, nodesAsked)
			}
		}
	}
	_, err := driver.NewClient(results.TargetRaftkv, driver.Options{Endpoints: c.Endpoints(), Read: "dirty"})
	want := `target raftkv: read "dirty" is not one of linearizable, lease, follower, stale`
	require.Error(t, err)
	require.Equal(t, want, err.Error())
}

// The setting attempt-timeout reaches the client: a get goes on to another node.
func TestAttemptTimeoutIsPassedOn(t *testing.T) {
	c := clienttest.Start(t, 2)
	c.Node(1).Script(clienttest.Get, clienttest.Step{Delay: time.Minute})
	s := open(t, results.TargetRaftkv, driver.Options{Endpoints: c.Addresses(), AttemptTimeout: 100 * time.Millisecond})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	assert.NoError(t, s(ctx, get("a")).Err)
}

func TestDirectWithoutALeader(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ID, cfg.Addr, cfg.PeerAddr = 1, "127.0.0.1:0", "127.0.0.1:0"
	n, err := node.New(node.Options{Config: cfg})
	require.NoError(t, err)
	require.NoError(t, n.Start())
	defer n.Stop(t.Context()) //nolint:errcheck // best effort
	s := open(t, results.TargetDirect, driver.Options{LocalNodes: []*node.Node{n}})
	err = s(t.Context(), put("a", "1")).Err
	assert.Equal(t, codes.Unavailable, status.Code(err), "got %v", err)
}
