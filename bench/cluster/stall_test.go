package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/testutil"
)

// TestStall checks that the load generator avoids coordinated omission. It pauses the only node of
// a cluster for 1 s of a 10 s window, for which the latencies that users would see can be derived.
//
// Operations are scheduled at a constant rate R. One that is scheduled at time u into a stall of
// length d waits d-u. So R*(d-x) of the R*w operations in a window of length w take longer than x.
// That is a fraction of (d-x)/w, so the p quantile is
//
//	x = d - (1-p)*w
//
// This gives 0.5 s for p95, 0.9 s for p99 and 1 s for the maximum. The backlog after the stall adds
// a little to each.
//
// An open loop must report these latencies. A closed loop sends nothing while it waits, so only one
// operation per client is slow, and its p99 hides the stall. Service times hide it too.
func TestStall(t *testing.T) {
	testutil.SkipIfShort(t)
	window := 10 * time.Second
	stall := time.Second
	c := clustertest.Start(t, cluster.Config{Topology: cluster.MultiProcess, Nodes: 1, ServerBin: serverBin})
	client, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: c.Endpoints(), Conns: 1})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, client.Close())
	}()
	cfg := load.Plan{
		Config:   load.Config{Clients: 4, Keys: 1000, KeyDistribution: load.Uniform, ValueSize: 64, Seed: 1},
		Warmup:   500 * time.Millisecond,
		Duration: window,
	}

	// The machine itself may stall and spoil a window, but is unlikely to spoil three in a row.
	var failures []string
	for range 3 {
		if failures = checkStallLatencies(t, c, client, cfg, stall); len(failures) == 0 {
			return
		}
		t.Log(strings.Join(failures, "\n"))
	}
	t.Error("the latencies were wrong in all three attempts")
}

// checkStallLatencies measures a closed loop and an open loop, and describes the latencies that
// differ from the prediction.
func checkStallLatencies(
	t *testing.T, c *cluster.Cluster, client load.Target, cfg load.Plan, stall time.Duration,
) (failures []string) {
	t.Helper()
	fail := func(format string, args ...any) { failures = append(failures, fmt.Sprintf(format, args...)) }
	window := cfg.Duration
	// On a slow machine, the one slow operation of each client can be more than 1% of all operations.
	p99WithoutStalled := func(h *load.Histogram) time.Duration {
		rank := min(99, 100*(1-float64(cfg.Clients+1)/float64(h.TotalCount())))
		return time.Duration(h.ValueAtPercentile(max(0, rank)))
	}
	closed, minStall, _ := runWithStall(t, c, client, cfg, stall)
	all := closed.ResponseAll()
	p99 := p99WithoutStalled(all)
	maxLatency := time.Duration(all.Max())
	t.Logf("closed loop: p99 %v, max %v of %d operations", p99, maxLatency, closed.Operations)
	if p99 > stall/2 || maxLatency < minStall-stall/10 {
		fail("closed loop: p99 %v and max %v: only one operation per client should see the stall", p99, maxLatency)
	}

	// This rate is far below the machine's capacity, so the backlog stays small.
	cfg.Rate = min(300, float64(closed.Operations)/(window-stall).Seconds()/10)
	gap := time.Duration(float64(time.Second) / cfg.Rate)
	open, minStall, maxStall := runWithStall(t, c, client, cfg, stall)
	all = open.ResponseAll()
	for _, p := range []float64{95, 99, 100} {
		got := time.Duration(all.ValueAtPercentile(p))
		before := time.Duration((1 - p/100) * float64(window))
		// The lower bound allows for the histogram's rounding, the gap between operations, and the
		// time until all threads are paused. The upper bound allows for the backlog and for other
		// load on the machine.
		low := minStall - before - stall/10 - gap
		high := maxStall - before + 500*time.Millisecond
		t.Logf("open loop p%v: response time %v, predicted %v; service time %v",
			p, got, maxStall-before, time.Duration(open.ServiceAll().ValueAtPercentile(p)))
		if got < low || got > high {
			fail("open loop: p%v is %v, want %v to %v", p, got, low, high)
		}
	}
	if p99 := p99WithoutStalled(open.ServiceAll()); p99 > stall/2 {
		fail("open loop: service p99 is %v, although only %d of %d operations were in flight",
			p99, cfg.Clients, open.Operations)
	}
	return failures
}

// runWithStall measures one window with a stall, whose actual length is between minStall and
// maxStall.
func runWithStall(
	t *testing.T, c *cluster.Cluster, client load.Target, cfg load.Plan, stall time.Duration,
) (r *load.Measurement, minStall, maxStall time.Duration) {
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
		minStall = time.Since(paused)
		err := node.Resume()
		maxStall = time.Since(before)
		return err
	}
	r, err := load.Run(t.Context(), cfg, client, load.Hooks{OnInterval: func(iv load.Interval) {
		if iv.BeginsWindow() {
			go func() { stalled <- stop() }()
		}
	}})
	require.NoError(t, err)
	require.NoError(t, <-stalled)
	if r.Errors != 0 || r.Unfinished != 0 {
		t.Fatalf("%d errors %v, %d unfinished", r.Errors, r.ErrorsByCode, r.Unfinished)
	}
	return r, minStall, maxStall
}
