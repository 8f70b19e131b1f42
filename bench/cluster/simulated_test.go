package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
	"raftlab/kv/client"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// startSimulated starts a cluster with settings of the form name=value. If Close leaves a goroutine
// behind, synctest.Test fails.
func startSimulated(t *testing.T, cfg cluster.Config, settings ...string) *cluster.Cluster {
	t.Helper()
	cfg.Topology = cluster.Simulated
	cfg.Node = node.DefaultConfig()
	setting.SetDefaults(&cfg.Hardware)
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		field, ok := setting.Lookup(&cfg.Node, name)
		if !ok {
			field, _ = setting.Lookup(&cfg.Hardware, name)
		}
		require.NoError(t, field.Set(value))
	}
	c, err := cluster.Start(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

func TestSimulatedRejects(t *testing.T) {
	_, err := cluster.Start(t.Context(), cluster.Config{Topology: cluster.Simulated})
	require.ErrorContains(t, err, "call Start inside synctest.Test")

	testutil.InVirtualTime(t, func(t *testing.T) {
		for want, cfg := range map[string]cluster.Config{
			"opens no ports":                  {BasePort: 20_000},
			"requires topology=multi-process": {PerNode: map[string]string{"gogc@2": "50"}},
		} {
			cfg.Topology = cluster.Simulated
			_, err := cluster.Start(t.Context(), cfg)
			assert.ErrorContains(t, err, want)
		}
		for _, topology := range []string{"", cluster.MultiProcess} {
			_, err := cluster.Start(t.Context(), cluster.Config{Topology: topology})
			assert.ErrorContains(t, err, "use topology=simulated")
		}
		c := startSimulated(t, cluster.Config{Nodes: 1})
		assert.ErrorIs(t, c.Node(1).Pause(), cluster.ErrUnsupported)
	})
}

// A write takes a round trip to the nearer follower, one fsync there, and four random hops, of which two
// are part of that round trip.
func TestSimulatedLatencyMatchesArithmetic(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		cfg := cluster.Config{PerNode: map[string]string{"link-delay@2": "40ms"}}
		kv := newClient(t, startSimulated(t, cfg, "storage=wal", "disk-delay=3ms", "link-delay=5ms"))
		put := func() time.Duration {
			time.Sleep(100 * time.Millisecond)
			start := time.Now()
			_, err := kv.Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err)
			return time.Since(start)
		}
		put() // connects
		for range 5 {
			hops := put() - 13*time.Millisecond + 2*simnet.MeanHopDelay
			assert.GreaterOrEqual(t, hops, 4*simnet.MinHopDelay)
			assert.LessOrEqual(t, hops, 4*simnet.MaxHopDelay)
		}
	})
}

// timeSimulatedPuts returns the latencies of some puts in seconds, whose fsyncs take far longer than their hops.
func timeSimulatedPuts(t *testing.T, cfg cluster.Config, n int) (latencies []float64) {
	t.Helper()
	testutil.InVirtualTime(t, func(t *testing.T) {
		kv := newClient(t, startSimulated(t, cfg, "storage=wal", "disk-delay=50ms", "disk-delay-p99=150ms"))
		for range 1 + n {
			time.Sleep(300 * time.Millisecond) // lets the slowest disk finish
			start := time.Now()
			_, err := kv.Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err)
			latencies = append(latencies, time.Since(start).Seconds())
		}
	})
	return latencies[1:] // the first put has connected
}

func TestSimulatedFsyncsFollowTheSeed(t *testing.T) {
	const puts = 10
	hops := (2 * simnet.MaxHopDelay).Seconds()
	first := timeSimulatedPuts(t, cluster.Config{Nodes: 1}, puts)
	assert.InDeltaSlice(t, first, timeSimulatedPuts(t, cluster.Config{Nodes: 1}, puts), hops)

	distance := 0.0
	for i, latency := range timeSimulatedPuts(t, cluster.Config{Nodes: 1, Seed: 1}, puts) {
		distance += math.Abs(latency-first[i]) / puts
	}
	assert.Greater(t, distance, 10*hops)
}

// Two nodes commit after the slower of two fsyncs. For independent log-normal ones with σ = 0.533, that takes
// 2·Φ(σ/√2) = 1.29 times their mean, with a standard error of 3% for these puts.
func TestSimulatedDisksAreIndependent(t *testing.T) {
	testutil.SkipIfShort(t)
	const puts = 250
	total := 0.0
	for _, latency := range timeSimulatedPuts(t, cluster.Config{Nodes: 2}, puts) {
		total += latency
	}
	assert.InEpsilon(t, 1.29*0.050, total/puts, 0.1)
}

func TestSimulatedHTTPPort(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startSimulated(t, cluster.Config{}, "http-addr=127.0.0.1:0")
		web := &http.Transport{
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Dial(ctx, addr) },
		}
		defer web.CloseIdleConnections()
		url := "http://" + c.Node(2).HTTPAddr + "/v1/keys/key"
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, strings.NewReader("value"))
		require.NoError(t, err)
		resp, err := web.RoundTrip(req)
		require.NoError(t, err)
		assert.NoError(t, resp.Body.Close())
		assert.Equal(t, http.StatusOK, resp.StatusCode)
	})
}

func TestSimulatedConcurrentJoins(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startSimulated(t, cluster.Config{Nodes: 1})
		var joins sync.WaitGroup
		for range 2 {
			joins.Go(func() {
				_, err := c.AddLearner(t.Context())
				assert.NoError(t, err)
			})
		}
		joins.Wait()
		assert.Len(t, c.Nodes(), 3)
	})
}

// A node that returned without its data would start, and exit once a peer has rejected it.
func TestRestartRequiresWAL(t *testing.T) {
	for _, tt := range []struct{ before, after string }{
		{before: node.StorageMemory, after: node.StorageMemory},
		{before: node.StorageMemory, after: node.StorageWAL},
		{before: node.StorageWAL, after: node.StorageMemory},
	} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startSimulated(t, cluster.Config{Nodes: 2}, "storage="+tt.before)
			require.NoError(t, c.Node(2).Kill())
			if tt.before == tt.after {
				_, err := c.Restart(t.Context(), 2)
				assert.ErrorContains(t, err, "restarting node 2 requires storage=wal")
			}
			_, err := c.RestartWith(t.Context(), 2, node.Config{Storage: tt.after})
			assert.ErrorContains(t, err, "restarting node 2 requires storage=wal", "%+v", tt)
			assert.True(t, c.Node(2).Exited())
		})
	}
}

func TestSimulatedCloseWhileNodesConnect(t *testing.T) {
	for _, elapsed := range []time.Duration{time.Millisecond, 150 * time.Millisecond} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startSimulated(t, cluster.Config{Nodes: 2}, "storage=wal", "link-delay=100ms")
			require.NoError(t, c.Node(2).Kill())
			_, err := c.Restart(t.Context(), 2)
			require.NoError(t, err)
			time.Sleep(elapsed)
		})
	}
}

// A goroutine that waits while it holds a mutex makes this test hang. Its bubbles run in parallel,
// because the runtime aborts if they share a channel or a timer, for example through a pool.
func TestSimulatedFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	for seed, settings := range []string{"peer-transport=unary chunking=paced", "peer-transport=stream"} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			testutil.InVirtualTime(t, func(t *testing.T) { testSimulatedFaults(t, uint64(seed), settings+" compression=zstd") })
		})
	}
}

func testSimulatedFaults(t *testing.T, seed uint64, settings string) {
	const shared = "storage=wal disk-delay=2ms disk-delay-p99=6ms link-delay=5ms link-bandwidth=200KB/s "
	c := startSimulated(t, cluster.Config{TLS: cluster.TLSOn, Seed: seed}, strings.Fields(shared+settings)...)
	value := make([]byte, 8<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails

	var acknowledged sync.Map
	var writers sync.WaitGroup
	defer writers.Wait()
	load, stop := context.WithCancel(t.Context())
	defer stop()
	for _, n := range c.Nodes() {
		kv, err := client.New(client.Config{
			Endpoints:     []string{n.Addr},
			EndpointsOnly: true, // so that the followers forward
			DialOptions:   []grpc.DialOption{c.DialOption(), c.Certificate().DialOption(0)},
		})
		require.NoError(t, err)
		writers.Go(func() {
			for i := 0; timer.Sleep(load, 100*time.Millisecond) == nil; i++ {
				key := fmt.Sprint(n.ID, "/", i)
				if _, err := kv.Put(load, []byte(key), value); err == nil {
					acknowledged.Store(key, true)
				}
			}
			assert.NoError(t, kv.Close())
		})
	}
	injectEveryFault(t, c, rand.New(rand.NewPCG(seed, 0)))
	stop()
	writers.Wait()

	for _, n := range c.AllNodes() {
		require.False(t, n.Crashed())
		require.NoError(t, n.Kill())
	}
	for _, n := range c.AllNodes() {
		_, err := c.Restart(t.Context(), n.ID)
		require.NoError(t, err)
	}
	kv := newClient(t, c)
	count := 0
	for key := range acknowledged.Range {
		got, err := kv.Get(t.Context(), []byte(key.(string)), client.ReadLinearizable)
		require.NoError(t, err)
		require.True(t, bytes.Equal(value, got.GetValue()), "the write of %s was lost", key)
		count++
	}
	assert.Positive(t, count)
}

// injectEveryFault applies each kind of fault to the current leader, in random order.
func injectEveryFault(t *testing.T, c *cluster.Cluster, rng *rand.Rand) {
	ctx := t.Context()
	wait := func() { time.Sleep(time.Duration(rng.Int64N(int64(2 * time.Second)))) }
	onLinks := func(faults cluster.Faults) func(*cluster.Node) {
		return func(n *cluster.Node) {
			require.NoError(t, c.SetFaultsAround(ctx, n, faults))
			wait()
			require.NoError(t, c.RestoreLinksAround(ctx, n))
		}
	}
	faults := []func(*cluster.Node){
		onLinks(cluster.Faults{Partition: true}),
		onLinks(cluster.Faults{Drop: 0.2, Bandwidth: 10_000}),
		func(n *cluster.Node) {
			require.NoError(t, c.SetDiskFaults(ctx, n, node.DiskFaults{Stall: true}))
			wait()
			require.NoError(t, c.SetDiskFaults(ctx, n, node.DiskFaults{}))
		},
		func(n *cluster.Node) {
			require.NoError(t, n.Kill())
			wait()
			_, err := c.Restart(ctx, n.ID)
			require.NoError(t, err)
		},
	}
	for _, i := range rng.Perm(len(faults)) {
		wait()
		leader, err := c.Leader(ctx)
		require.NoError(t, err)
		faults[i](leader)
	}
}

func TestPackageCommentQuotesTheExample(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	example, err := os.ReadFile("example_simulated_test.go")
	require.NoError(t, err)
	_, quote, found := strings.Cut(string(doc), "//\tsynctest.Test(")
	require.True(t, found)
	quote, _, _ = strings.Cut(quote, "//\t})")
	for line := range strings.Lines(quote) {
		assert.Contains(t, string(example), strings.TrimSpace(strings.TrimPrefix(line, "//")))
	}
}
