package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/clustertest"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// TestStall pauses the only node of a cluster, a process, for 1 s of a 10 s window. Arithmetic
// gives the latencies that users would see. Operations are due at a constant rate R. An operation
// due at time u of a stall of length d waits d-u. So R*(d-x) of the R*w operations in a window of
// length w take longer than x, which is a share of (d-x)/w, and the p quantile is
//
//	x = d - (1-p)*w
//
// That makes 0.5 s for p95, 0.9 s for p99 and 1 s for the maximum. The backlog after the stall adds
// a little to each.
//
// An open loop must show these latencies. A closed loop sends nothing while it waits: only one
// operation per client is slow, so p99 hides the stall (coordinated omission). Service times hide
// it too.
func TestStall(t *testing.T) {
	window, stall := 10*time.Second, time.Second
	if testing.Short() {
		window, stall = 2*time.Second, 200*time.Millisecond
	}
	c := clustertest.Start(t, cluster.Config{Topology: cluster.Processes, Nodes: 1, ServerBin: serverBin})
	unary, err := driver.NewClient(results.TargetRaftkv, driver.Options{Endpoints: c.Endpoints(), Conns: 1})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, unary.Close())
	}()
	cfg := load.Config{
		Clients: 4, Keys: 1000, KeyDistribution: load.Uniform, ValueSize: 64,
		Seed: 1, Warmup: 500 * time.Millisecond, Duration: window,
	}

	// The machine may stall by itself and spoil a window, but hardly three in a row.
	var wrong []string
	for range 3 {
		if wrong = measureStall(t, c, unary, cfg, stall); len(wrong) == 0 {
			return
		}
		t.Log(strings.Join(wrong, "\n"))
	}
	t.Error("these figures are wrong again and again")
}

// measureStall measures a closed and an open loop, and returns their wrong figures.
func measureStall(t *testing.T, c *cluster.Cluster, unary load.Target, cfg load.Config, stall time.Duration) (wrong []string) {
	t.Helper()
	fail := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	window := cfg.Duration
	// On a slow machine, the one slow operation of each client can be more than 1 % of all.
	hidden := func(h *load.Histogram) time.Duration {
		rank := min(99, 100*(1-float64(cfg.Clients+1)/float64(h.TotalCount())))
		return time.Duration(h.ValueAtPercentile(max(0, rank)))
	}
	closed, least, _ := runStalled(t, c, unary, cfg, stall)
	all := closed.ResponseAll()
	p99, longest := hidden(all), time.Duration(all.Max())
	t.Logf("closed loop: p99 %v, max %v of %d operations", p99, longest, closed.Operations)
	if p99 > stall/2 || longest < least-stall/10 {
		fail("closed loop: p99 %v and max %v: it should hide the stall but for one operation a client", p99, longest)
	}

	// So far below the machine's capacity, the backlog stays small.
	cfg.Rate = min(300, float64(closed.Operations)/(window-stall).Seconds()/10)
	gap := time.Duration(float64(time.Second) / cfg.Rate)
	open, least, most := runStalled(t, c, unary, cfg, stall)
	all = open.ResponseAll()
	for _, p := range []float64{95, 99, 100} {
		got := time.Duration(all.ValueAtPercentile(p))
		before := time.Duration((1 - p/100) * float64(window))
		// Lower bound: less three-digit rounding, the gap between operations and the time until
		// all threads are paused. Upper bound: plus the backlog and other load on the machine.
		low, high := least-before-stall/10-gap, most-before+500*time.Millisecond
		t.Logf("open loop p%v: response %v, arithmetic says %v; service %v", p, got, most-before, time.Duration(open.ServiceAll().ValueAtPercentile(p)))
		if got < low || got > high {
			fail("open loop: p%v is %v, want %v to %v", p, got, low, high)
		}
	}
	if p99 := hidden(open.ServiceAll()); p99 > stall/2 {
		fail("open loop: service p99 is %v, though %d of %d operations were under way", p99, cfg.Clients, open.Operations)
	}
	return wrong
}

// runStalled measures one window with a stall. The length of the stall is between least and most.
func runStalled(t *testing.T, c *cluster.Cluster, unary load.Target, cfg load.Config, stall time.Duration) (r *load.Recording, least, most time.Duration) {
	t.Helper()
	node := c.Nodes()[0]
	stalled := make(chan error, 1)
	stop := func() error {
		time.Sleep(cfg.Duration * 3 / 10)
		before := time.Now()
		if err := node.Pause(); err != nil {
			return err
		}
		paused := time.Now()
		time.Sleep(stall)
		least = time.Since(paused)
		err := node.Resume()
		most = time.Since(before)
		return err
	}
	r, err := load.Run(t.Context(), cfg, unary, func(iv load.Interval) {
		if iv.Warmup && iv.Offset+iv.Length == 0 { // the window begins
			go func() { stalled <- stop() }()
		}
	})
	require.NoError(t, err)
	require.NoError(t, <-stalled)
	if r.Errors != 0 || r.Unfinished != 0 {
		t.Fatalf("%d errors %v, %d unfinished", r.Errors, r.ErrorsByCode, r.Unfinished)
	}
	return r, least, most
}
