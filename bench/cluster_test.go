package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	"raftlab/transport"
)

func TestMain(m *testing.M) {
	if followers, ok := os.LookupEnv(floorVariable); ok {
		if err := serveFloor(strings.Fields(followers)); err != nil {
			log.Fatal(err)
		}
		return
	}
	transport.RegisterCompressors() // as raftkv does
	goleak.VerifyTestMain(m)
}

// workload is a closed loop of puts, in which each client overwrites a key of its own.
type workload struct {
	valueSize setting.Size
	clients   int
	// warmupPuts is enough to fill the log and to touch every page of the nodes' heaps. Until then,
	// page faults cost up to a third of the throughput.
	warmupPuts int
}

var (
	smallValues = workload{valueSize: 256, clients: 64, warmupPuts: 50_000}
	largeValues = workload{valueSize: 4 << 20, clients: 2, warmupPuts: 64}
)

type variant struct {
	settings string // as in the name of the sub-benchmark
	workload workload
}

// variants pairs each setting with a workload on which it has an effect. The values of a setting are
// in descending order of messages per put.
var variants = []variant{
	{settings: "batching=none", workload: smallValues},
	{settings: "batching=greedy", workload: smallValues},
	{settings: "chunk-size=1KiB", workload: largeValues},
	{settings: "chunk-size=4KiB", workload: largeValues},
	// grpc-go's buffer pool has no size between 32KiB and 1MiB, so throughput drops after this one.
	{settings: "chunk-size=32KiB", workload: largeValues},
	{settings: "chunk-size=64KiB", workload: largeValues},
	{settings: "chunk-size=1MiB", workload: largeValues},
	// A limit below 1MiB lowers the default chunk size, and a unary RPC costs a round trip per chunk.
	{settings: "max-message-size=16KiB/peer-transport=unary", workload: largeValues},
	{settings: "max-message-size=4MiB/peer-transport=unary", workload: largeValues},
}

// allVariants adds every batching and chunking strategy to variants.
func allVariants() []variant {
	all := slices.Clone(variants)
	choices := node.Config{}.Choices()
	for _, strategy := range choices["batching"] {
		if v := (variant{settings: "batching=" + strategy.Name, workload: smallValues}); !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	for _, strategy := range choices["chunking"] {
		// The limit is high enough for the strategies that need a whole append to fit.
		settings := "chunking=" + strategy.Name + "/max-message-size=32MiB"
		all = append(all, variant{settings: settings, workload: largeValues})
	}
	return all
}

// BenchmarkCluster measures puts through the Go client on three nodes, which replicate over gRPC
// on the loopback interface and keep their logs in memory. The nodes and the client have raftbench's
// defaults, such as codec=proto and calls=unary. An operation is one committed put.
//
//   - ns/op is the inverse of the throughput of all clients, and MB/s counts each value once.
//   - p50-latency-ns and p99-latency-ns are percentiles of a put's latency in a closed loop. With
//     large values, a second holds only about 100 puts, so p99 needs a longer -benchtime.
//   - B/op and allocs/op are the totals of the client and all three nodes, in both topologies.
//   - chunks/op is the number of messages with log entries that the followers were sent.
//
// -cpuprofile and -memprofile cover the nodes only with topology=in-process. -short skips the
// warm-up, to check quickly that the benchmark works.
func BenchmarkCluster(b *testing.B) {
	defaults := experiment.DefaultSettings(nil).Node
	defer defaults.ConfigureRuntime()() // as raftkv does

	serverDir, serverBin := b.TempDir(), ""
	for _, topology := range []string{cluster.InProcess, cluster.MultiProcess} {
		for _, v := range allVariants() {
			// The testing package calls a sub-benchmark several times to find b.N, and again for each
			// -count. All calls share one warm cluster, which isn't started unless -bench selects it.
			var bed *testbed
			name := fmt.Sprintf("%s/topology=%s/value-size=%s", v.settings, topology, v.workload.valueSize)
			b.Run(name, func(b *testing.B) {
				if bed == nil {
					s := labSettings(b, v.settings)
					s.Cluster.Topology = topology
					if topology == cluster.MultiProcess {
						if serverBin == "" {
							serverBin = buildServer(b, serverDir)
						}
						s.Cluster.ServerBin = serverBin
					}
					bed = startTestbed(b, s, v.workload)
					require.NoError(b, bed.warmUp(b.Context()))
				}
				bed.measure(b)
			})
			if bed != nil {
				assert.NoError(b, bed.close())
			}
		}
	}
}

// buildServer builds raftkv into a directory, and returns its path.
func buildServer(b *testing.B, dir string) string {
	path := filepath.Join(dir, "raftkv")
	out, err := exec.CommandContext(b.Context(), "go", "build", "-o", path, "raftlab/cmd/raftkv").CombinedOutput()
	require.NoError(b, err, "build raftkv: %s", out)
	return path
}

// The sub-benchmarks of a setting do different work: each value clearly changes the number of
// messages between the nodes.
func TestVariantsHaveAnEffect(t *testing.T) {
	testutil.SkipIfShort(t)
	previousChunks := map[string]float64{} // by the name of the setting
	for _, v := range variants {
		t.Run(v.settings, func(t *testing.T) {
			bed := startTestbed(t, labSettings(t, v.settings), v.workload)
			defer func() { assert.NoError(t, bed.close()) }()
			puts := v.workload.warmupPuts / 32
			latencies := newLatencyHistogram()
			before := bed.readCounters(t)
			require.NoError(t, bed.put(t.Context(), puts, latencies))
			chunks := float64(bed.readCounters(t).chunks - before.chunks)

			assert.EqualValues(t, puts, latencies.TotalCount())
			name, _, _ := strings.Cut(v.settings, "=")
			if previous, ok := previousChunks[name]; ok {
				assert.Less(t, 1.5*chunks, previous)
			}
			previousChunks[name] = chunks
		})
	}
}

// BenchmarkCluster can reproduce a result of raftbench only if it has the same settings.
func TestBenchmarkHasTheDefaultsOfTheLab(t *testing.T) {
	cliff := variant{settings: "chunk-size=32KiB", workload: largeValues}
	require.Contains(t, variants, cliff)
	got := labSettings(t, cliff.settings)

	want := experiment.DefaultSettings(nil)
	want.Cluster.Topology = cluster.InProcess
	want.Node.ChunkSize = 32 << 10
	want.Node.ElectionTicks = got.Node.ElectionTicks
	assert.Equal(t, want.Spec().Cluster, got.Spec().Cluster)
	assert.Equal(t, want.Client, got.Client)
}

// labSettings returns raftbench's defaults with topology=in-process and node settings such as "a=1/b=2".
func labSettings(tb testing.TB, settings string) *experiment.Settings {
	s := experiment.DefaultSettings(nil)
	s.Cluster.Topology = cluster.InProcess
	s.Node.ElectionTicks = 300 // a busy machine must not depose the leader
	for pair := range strings.SplitSeq(settings, "/") {
		name, value, _ := strings.Cut(pair, "=")
		require.NoError(tb, s.Node.Set(name, value))
	}
	return &s
}

// testbed is a running cluster with its client and workload.
type testbed struct {
	workload
	cluster *cluster.Cluster
	monitor *driver.Servers
	client  driver.Client
	senders []load.Sender // one for each client of the workload
	value   []byte
}

// startTestbed starts a cluster, which the caller must close.
func startTestbed(tb testing.TB, s *experiment.Settings, w workload) *testbed {
	c, err := cluster.Start(tb.Context(), s.Spec().Cluster)
	require.NoError(tb, err)
	options := s.Client
	options.Endpoints = c.Endpoints()
	options.Node = s.Node
	client, err := builtin.Raftkv().NewClient(options)
	if err != nil {
		tb.Fatal(errors.Join(err, c.Close()))
	}
	value := make([]byte, w.valueSize)
	_, _ = rand.Read(value) // it never fails
	bed := &testbed{workload: w, cluster: c, monitor: builtin.Monitor(c), client: client, value: value}
	for i := range w.clients {
		send, err := client.Open(tb.Context(), i)
		if err != nil {
			tb.Fatal(errors.Join(err, bed.close()))
		}
		bed.senders = append(bed.senders, send)
	}
	return bed
}

// warmUp makes warmupPuts puts, but stops after about a second. In a cluster that is slower than
// that, the remaining page faults are spread thinly.
func (t *testbed) warmUp(ctx context.Context) error {
	deadline := time.Now().Add(time.Second)
	step := 4 * t.clients
	latencies := newLatencyHistogram()
	for done := 0; done < t.warmupPuts && time.Now().Before(deadline) && !testing.Short(); done += step {
		if err := t.put(ctx, step, latencies); err != nil {
			return err
		}
	}
	return nil
}

func (t *testbed) close() error {
	return errors.Join(t.client.Close(), t.monitor.Close(), t.cluster.Close())
}

// timePuts times b.N puts. It can't use b.Loop, which would stop the timer with puts in flight.
func (t *testbed) timePuts(b *testing.B) {
	latencies := newLatencyHistogram()
	b.SetBytes(int64(t.valueSize))
	b.ResetTimer()
	err := t.put(b.Context(), b.N, latencies)
	b.StopTimer()
	require.NoError(b, err)
	b.ReportMetric(float64(latencies.ValueAtPercentile(50)), "p50-latency-ns")
	b.ReportMetric(float64(latencies.ValueAtPercentile(99)), "p99-latency-ns")
}

// measure is like timePuts, but also reports the counters of the cluster.
func (t *testbed) measure(b *testing.B) {
	before := t.readCounters(b)
	b.ReportAllocs()
	t.timePuts(b)
	after := t.readCounters(b)

	n := float64(b.N)
	b.ReportMetric(float64(after.chunks-before.chunks)/n, "chunks/op")
	// These replace the testing package's values, which would omit the child processes.
	b.ReportMetric(float64(after.allocatedBytes-before.allocatedBytes)/n, "B/op")
	b.ReportMetric(float64(after.allocatedObjects-before.allocatedObjects)/n, "allocs/op")
}

// maxLatency is the highest latency that a histogram accepts.
const maxLatency = time.Minute

func newLatencyHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, maxLatency.Nanoseconds(), 3)
}

// put divides n puts among the clients, records their latencies, and waits for all of them.
func (t *testbed) put(ctx context.Context, n int, latencies *hdrhistogram.Histogram) error {
	var (
		started atomic.Int64
		mu      sync.Mutex // guards latencies
		clients sync.WaitGroup
	)
	errs := make([]error, t.clients)
	for i, send := range t.senders {
		clients.Go(func() {
			op := &load.Op{Kind: load.Put, Key: fmt.Appendf(nil, "key-%d", i), Value: t.value}
			for errs[i] == nil && started.Add(1) <= int64(n) {
				start := time.Now()
				err := send(ctx, op).Err
				latency := time.Since(start)
				mu.Lock()
				errs[i] = errors.Join(err, latencies.RecordValue(latency.Nanoseconds()))
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	return errors.Join(errs...)
}

// counters are totals over this process and all nodes.
type counters struct {
	allocatedBytes   uint64
	allocatedObjects uint64
	chunks           uint64
}

func (t *testbed) readCounters(tb testing.TB) counters {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	total := counters{allocatedBytes: memory.TotalAlloc, allocatedObjects: memory.Mallocs}

	nodes := t.cluster.Nodes()
	require.Len(tb, nodes, 3, "running nodes")
	for _, n := range nodes {
		observation, err := t.monitor.Observe(tb.Context(), n)
		require.NoError(tb, err)
		total.chunks += observation.Totals()[results.CounterAppendChunks]
		if n.Local() == nil {
			require.NotNil(tb, observation.Usage, "resource usage of node %d", n.ID)
			total.allocatedBytes += observation.Usage.GetAllocatedBytes()
			total.allocatedObjects += observation.Usage.GetAllocatedObjects()
		}
	}
	return total
}
