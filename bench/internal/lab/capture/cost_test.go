package capture

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/stats"
	"raftlab/kv/node"
)

// BenchmarkCost reports by how much the throughput of small puts from 64 clients changes while the nodes and
// the clients record, with a 95% confidence interval. A trial pays that only during its stretch. Each iteration
// is a pair of time slices on the same three processes, in random order. It needs raftkv on PATH:
//
//	PATH=$PWD/bin:$PATH go test ./bench/internal/lab/capture -run '^$' -bench Cost -benchtime 150s
func BenchmarkCost(b *testing.B) {
	const (
		skip, length = 15 * time.Millisecond, 50 * time.Millisecond
		budget       = 8000
	)
	if _, err := cluster.FindServer(""); err != nil {
		b.Skip(err)
	}
	ctx := b.Context()
	nodes, err := cluster.Start(ctx, cluster.Config{Topology: cluster.MultiProcess})
	require.NoError(b, err)
	defer func() { require.NoError(b, nodes.Close()) }()
	target, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: nodes.Endpoints(), Node: node.DefaultConfig()})
	require.NoError(b, err)
	defer func() { require.NoError(b, target.Close()) }()

	c := New(nodes, budget)
	cfg := load.Config{Clients: 64, Keys: 10_000, KeyDistribution: load.Uniform, ValueSize: 256}
	pool, err := load.NewPool(ctx, load.Plan{Config: cfg}, target)
	require.NoError(b, err)
	defer pool.Close()
	pool.Requests = c.Requests()
	_, err = pool.RunSlice(ctx, 2*time.Second, 0)
	require.NoError(b, err)

	const on, off = 0, 1
	var rates [2][]float64
	for b.Loop() {
		for _, arm := range rand.Perm(2) {
			*c = Capture{nodes: nodes, budget: budget}
			// Both arms allocate the buffers, which a trial does once rather than in every slice.
			c.Begin(ctx, time.Now(), [...]time.Duration{on: 0, off: time.Hour}[arm])
			iv, err := pool.CountSlice(ctx, skip, length)
			require.NoError(b, err)
			rates[arm] = append(rates[arm], float64(iv.Operations)/iv.Length.Seconds())
		}
	}

	*c = Capture{nodes: nodes, budget: budget}
	c.Begin(ctx, time.Now(), 0)
	_, err = pool.CountSlice(ctx, skip, length)
	require.NoError(b, err)
	c.End()
	rec := c.Collect(ctx, nil)
	require.NotNil(b, rec, "this build of raftkv cannot record")
	require.GreaterOrEqual(b, rec.End, skip+length, "the budget must last for a slice")

	ratio := stats.PairedRatio(rates[on], rates[off], 0.95)
	b.ReportMetric(stats.UpperMedian(rates[off]), "ops/s")
	b.ReportMetric(100*(ratio.Center-1), "%change")
	b.ReportMetric(100*(ratio.Lo-1), "%low")
	b.ReportMetric(100*(ratio.Hi-1), "%high")
}
