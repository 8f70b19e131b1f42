// Package presettest compares the preset hashicorp-raft with the library itself. Both run in virtual
// time on the same links, and computing takes no time. This prints the figures for the library in
// docs/accuracy.md:
//
//	go test -C bench/stores ./presettest -v -all
package presettest

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/raftbench"
)

var measuresAll = flag.Bool("all", false, "also measure the loads that are not checked, and log their results")

const (
	us = time.Microsecond
	ms = time.Millisecond
)

// scenario is a cluster of three nodes and its load of puts.
type scenario struct {
	linkDelay, fsync time.Duration
	followerFsync    time.Duration // 0 for that of the leader
	fsyncP99         time.Duration // of all nodes; 0 for constant fsyncs
	seed             uint64        // of the library's fsyncs
	clients, rate    int           // of a closed or an open loop
	// These limit the entries per append and the appends in flight. With 0, the library and the preset
	// each keep their own default.
	entries, inflight int
	warmup, duration  time.Duration
	// These are the library's HeartbeatTimeout and ElectionTimeout, and its LeaderLeaseTimeout, or 0 for
	// their defaults. The preset has no equivalent.
	timeout, lease time.Duration
}

// flags returns the flags of raftbench for the cluster and the load.
func (s scenario) flags() string {
	flags := fmt.Sprintf("--link-delay %v --disk-delay %v", s.linkDelay, s.fsync)
	if s.followerFsync > 0 {
		flags += fmt.Sprintf(" --disk-delay@2+3 %v", s.followerFsync)
	}
	if s.fsyncP99 > 0 {
		flags += fmt.Sprintf(" --disk-delay-p99 %v", s.fsyncP99)
	}
	if s.rate > 0 {
		flags += fmt.Sprintf(" --rate %d", s.rate)
	} else {
		flags += fmt.Sprintf(" --clients %d", s.clients)
	}
	if s.entries > 0 {
		flags += fmt.Sprintf(" --append-count %d --batch-count %d", s.entries, s.entries)
	}
	if s.inflight > 0 {
		flags += fmt.Sprintf(" --inflight-messages %d", s.inflight)
	}
	return flags
}

type measurement struct {
	throughput float64 // in ops/s
	p99        time.Duration
}

// measurePreset runs a scenario on raftkv, through the command line.
func measurePreset(t *testing.T, s scenario) measurement {
	t.Helper()
	const command = "raftbench run --preset hashicorp-raft --topology simulated --cores 0 --keys 100 --seed 1"
	args := strings.Fields(fmt.Sprintf("%s %s --warmup %v --duration %v", command, s.flags(), s.warmup, s.duration))
	args = append(args, "--format", "json", "--out", filepath.Join(t.TempDir(), "run"))
	var stdout, stderr bytes.Buffer
	require.Zero(t, raftbench.Run(t.Context(), args, &stdout, &stderr), &stderr)

	var summary answer.Summary
	require.NoError(t, json.Unmarshal(stdout.Bytes(), &summary))
	require.Len(t, summary.Variants, 1)
	metrics := summary.Variants[0].Metrics
	return measurement{
		throughput: metrics[results.MetricThroughput].Center,
		p99:        time.Duration(metrics[results.MetricP99].Center),
	}
}

// A follower that syncs each append more slowly than the leader sends them queues as many as may be in
// flight. With a limit of 2, the appends grow instead.
func TestTwoAppendsInFlightWinWithSlowerFollowers(t *testing.T) {
	// The queue grows by a tenth of the time, so it is full after 2.8 s.
	shallow := scenario{
		linkDelay: 250 * us, fsync: 2 * ms, followerFsync: 2200 * us, rate: 2000, warmup: 4 * time.Second,
		duration: time.Second,
	}
	deep := shallow
	deep.inflight = 128
	fullQueue := time.Duration(deep.inflight) * deep.followerFsync

	for name, measure := range map[string]func(*testing.T, scenario) measurement{
		"library": measureLibrary,
		"preset":  measurePreset,
	} {
		t.Run(name, func(t *testing.T) {
			deepP99 := measure(t, deep).p99
			shallowP99 := measure(t, shallow).p99
			t.Logf("p99: %v with 128 in flight, %v with 2", deepP99, shallowP99)
			assert.InEpsilon(t, fullQueue, deepP99, 0.2)
			assert.Less(t, shallowP99, deepP99/4)
		})
	}
}

// If fsyncs vary, a follower falls behind now and then. With 128 appends in flight, it syncs its backlog one
// append at a time, and no faster than the leader adds to it.
func TestTwoAppendsInFlightWinIfFsyncsVary(t *testing.T) {
	if !*measuresAll {
		t.Skip("it measures 36 loads; use -all")
	}
	const seeds = 9
	medianP99 := func(fsyncP99 time.Duration, inflight int) time.Duration {
		s := scenario{
			linkDelay: 500 * us, fsync: 4 * ms, fsyncP99: fsyncP99, rate: 500, inflight: inflight,
			warmup: 2 * time.Second, duration: 20 * time.Second,
		}
		var p99s []time.Duration
		for s.seed = range seeds {
			p99s = append(p99s, measureLibrary(t, s).p99.Round(100*us))
		}
		slices.Sort(p99s)
		t.Logf("%s: p99s of %v", s.flags(), p99s)
		return p99s[seeds/2]
	}
	assert.Less(t, medianP99(12*ms, 2), medianP99(12*ms, 128))
	assert.InEpsilon(t, medianP99(0, 2), medianP99(0, 128), 0.15, "constant fsyncs hide the difference")
}

// The library makes random choices that have no seed. So only those loads are checked in which a
// limit determines the throughput, whether or not the clients move in step.
func TestClosedLoops(t *testing.T) {
	checked := []scenario{
		{linkDelay: 50 * us, fsync: 4 * ms, clients: 128, entries: 1}, // an fsync for each append
		{linkDelay: 50 * us, fsync: 4 * ms, clients: 128, entries: 8},
		{linkDelay: 20 * ms, fsync: 10 * ms, clients: 1},   // two fsyncs and a round trip
		{linkDelay: 20 * ms, fsync: 10 * ms, clients: 256}, // two full appends in flight
	}
	others := []scenario{
		{linkDelay: 50 * us, fsync: 4 * ms, clients: 128, entries: 128},
		{linkDelay: 250 * us, fsync: 4 * ms, clients: 32},
		{linkDelay: 250 * us, fsync: 4 * ms, clients: 32, inflight: 128},
		{linkDelay: 20 * ms, fsync: 10 * ms, clients: 16},
		{linkDelay: 20 * ms, fsync: 10 * ms, clients: 1024, inflight: 22},
		{linkDelay: 75 * ms, fsync: ms, clients: 1},
		{linkDelay: 75 * ms, fsync: ms, clients: 16},
	}
	for _, s := range checked {
		t.Run(s.flags(), func(t *testing.T) { assert.InDelta(t, 1, throughputRatio(t, s), 0.15) })
	}
	if *measuresAll {
		for _, s := range others {
			t.Run(s.flags(), func(t *testing.T) { throughputRatio(t, s) })
		}
	}
}

// throughputRatio measures a closed loop, and returns the preset's throughput divided by the library's.
func throughputRatio(t *testing.T, s scenario) float64 {
	t.Helper()
	loneWrite := 2*s.fsync + 2*s.linkDelay
	s.warmup = max(time.Second, 30*loneWrite)
	s.duration = 2 * s.warmup
	library := measureLibrary(t, s).throughput
	preset := measurePreset(t, s).throughput
	t.Logf("ops/s: %.1f for the library, %.1f for the preset (%+.0f%%)", library, preset, 100*(preset/library-1))
	return preset / library
}
