package replica

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// modelResults runs the phases with a strategy and limits that never bind. Unless a phase says
// otherwise, it lasts for 10 s on a disk of 10 ms and a fast link.
func modelResults(t *testing.T, strategy string, phases ...batchPhase) []batchResult {
	t.Helper()
	var complete []batchPhase
	for _, p := range phases {
		p.duration = cmp.Or(p.duration, 10*time.Second)
		p.fsync = cmp.Or(p.fsync, 10*time.Millisecond)
		p.network = cmp.Or(p.network, p.fsync/20)
		complete = append(complete, p)
	}
	return runBatchModel(t, Batching{Strategy: strategy, MaxCount: 4096, MaxBytes: 1 << 20}, complete...)
}

func throughputRatio(a, b batchResult) float64 {
	return float64(len(a.latencies)) / float64(len(b.latencies))
}

// A write takes two fsyncs with greedy batching. With adaptive batching it takes one, the network, and
// the time until the last client has returned.
func TestAdaptiveBatchingSavesAnFsync(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		phase   batchPhase
		minGain float64
	}{
		"3 clients":           {phase: batchPhase{clients: 3}, minGain: 1.75},
		"32 clients":          {phase: batchPhase{clients: 32}, minGain: 1.75},
		"slower disk":         {phase: batchPhase{clients: 32, fsync: 30 * ms}, minGain: 1.75},
		"late clients":        {phase: batchPhase{clients: 32, lateness: 3 * ms}, minGain: 1.4},
		"very late clients":   {phase: batchPhase{clients: 4, lateness: 7 * ms}, minGain: 1.15},
		"beside an open loop": {phase: batchPhase{clients: 32, rate: 50}, minGain: 1.5},
	} {
		t.Run(name, func(t *testing.T) {
			greedy := modelResults(t, BatchGreedy, tt.phase)[0]
			adaptive := modelResults(t, BatchAdaptive, tt.phase)[0]
			assert.GreaterOrEqual(t, throughputRatio(adaptive, greedy), tt.minGain)
			assert.LessOrEqual(t, adaptive.percentile(99), greedy.percentile(99)*11/10)
		})
	}
}

func TestAdaptiveBatchingDelaysNothingWhereItCannotHelp(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksTiming)
	const ms = time.Millisecond
	for name, phase := range map[string]batchPhase{
		"one client":                  {clients: 1},
		"fast disk":                   {clients: 32, fsync: 3 * ms / 2},
		"long link":                   {clients: 32, network: 10 * ms},
		"clients later than an fsync": {clients: 256, lateness: 20 * ms},
		"paced chunks":                {clients: 32, isPacing: true},
		"100 writes/s":                {rate: 100},
		"300 writes/s":                {rate: 300},
		"1000 writes/s":               {rate: 1000},
		"one write per fsync":         {rate: 100, isEven: true},
		"two writes per fsync":        {rate: 200, isEven: true},
		"ten writes per fsync":        {rate: 1000, isEven: true},
	} {
		t.Run(name, func(t *testing.T) { assert.Zero(t, modelResults(t, BatchAdaptive, phase)[0].held) })
	}
}

func TestAdaptiveBatchingFollowsChanges(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		from, to batchPhase
		gains    bool
	}{
		"the loop opens":       {from: batchPhase{clients: 32}, to: batchPhase{rate: 1000}},
		"the load gets light":  {from: batchPhase{clients: 32}, to: batchPhase{rate: 20}},
		"clients get too late": {from: batchPhase{clients: 32}, to: batchPhase{clients: 32, lateness: 20 * ms}},
		"the disk gets fast":   {from: batchPhase{clients: 32}, to: batchPhase{clients: 32, fsync: ms}},
		"the loop closes":      {from: batchPhase{rate: 1000}, to: batchPhase{clients: 32}, gains: true},
		"clients leave":        {from: batchPhase{clients: 32}, to: batchPhase{clients: 4}, gains: true},
		"clients join":         {from: batchPhase{clients: 4}, to: batchPhase{clients: 32}, gains: true},
		"the disk gets slow":   {from: batchPhase{clients: 8, fsync: ms}, to: batchPhase{clients: 8}, gains: true},
	}, "the loop opens", "the loop closes") {
		t.Run(name, func(t *testing.T) {
			transition := tt.to
			transition.duration = 4 * time.Second
			adaptive := modelResults(t, BatchAdaptive, tt.from, transition, tt.to)[2]
			if tt.gains {
				assert.Greater(t, throughputRatio(adaptive, modelResults(t, BatchGreedy, tt.to)[0]), 1.75)
			} else {
				assert.Zero(t, adaptive.held)
			}
		})
	}
}

func TestAdaptiveBatchingHoldsNothingBehindAStall(t *testing.T) {
	const ms = time.Millisecond
	results := modelResults(t, BatchAdaptive,
		batchPhase{clients: 32},
		batchPhase{clients: 32, rate: 200, fsync: 10 * time.Second, duration: 40 * ms}, // the stall starts
		batchPhase{clients: 32, rate: 200, duration: time.Second})
	require.NotZero(t, results[1].held)
	assert.LessOrEqual(t, results[1].longestHold, 21*ms, "the longest wait, which is two normal fsyncs")
	assert.Zero(t, results[2].held)
}

// The disk of the leader degrades while it is holding writes back.
func TestAdaptiveBatchingDoesNotHideASlowDisk(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	const ms, s = time.Millisecond, time.Second
	for name, degraded := range map[string]time.Duration{"frozen": time.Hour, "slow": 300 * ms} {
		t.Run(name, func(t *testing.T) {
			load := diskLoad{clients: 4, step: ms, duration: 5 * s}
			load.fsync = func(n *testNode, at time.Duration) time.Duration {
				if n.id == 1 && at >= s {
					return degraded
				}
				return 20 * ms
			}
			greedy := load.run(t)
			require.Len(t, greedy, 1, "leader changes")

			load.batching = BatchAdaptive
			load.onStep = func(env *testCluster, at time.Duration) {
				if at == s {
					require.NotZero(t, env.nodes[0].core.counters.DelayedProposals)
				}
			}
			adaptive := load.run(t)
			require.Len(t, adaptive, 1, "leader changes")
			// The lost time also depends on how the writes happen to fall on the fsyncs of the followers,
			// so either strategy may be the first to hand over.
			assert.InEpsilon(t, greedy[0]-s, adaptive[0]-s, 0.2, "time until the handover")
		})
	}
}

// commitRecorder passes on what a batcher is told about commits.
type commitRecorder struct {
	batcher

	commits chan committedEntry
}

func (r commitRecorder) committed(_ batchState, e committedEntry) { r.commits <- e }

// Which disk finishes last depends on their phases, which must not make a slow link look fast.
func TestBatcherSeesTheNetworkBehindAnyDisk(t *testing.T) {
	const link = 4 * time.Millisecond
	for _, disks := range [][]int{{10, 10, 10}, {30, 10, 10}, {30, 10, 50}} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startDelayedCluster(t, delays{link: link, disks: disks})
			synctest.Wait()
			leader := c.nodes[0].core
			recorder := commitRecorder{batcher: leader.batcher, commits: make(chan committedEntry, 1)}
			leader.batcher = recorder
			c.put("v")
			assert.Equal(t, 2*link, (<-recorder.commits).networkTime, "disks of %v ms", disks)
		})
	}
}

func TestAdaptiveBatchingDoesNotHoldAFullBatch(t *testing.T) {
	b := &adaptiveBatcher{cfg: Batching{MaxCount: 2, MaxBytes: 1 << 20}, isHolding: true}
	for queued, want := range map[int]int{1: 0, 2: 2} {
		n, _ := b.next(batchState{queue: make([]Write, queued), inFlight: 1, fsync: 10 * time.Millisecond})
		assert.Equal(t, want, n, "writes proposed of %d", queued)
	}
}

// Two groups of clients take turns, and return as soon as they have their responses. A few such writes may be
// a coincidence.
func TestAdaptiveBatchingWaitsForACompleteSample(t *testing.T) {
	const fsync = 10 * time.Millisecond
	for name, tt := range map[string]struct {
		groupSize, fsyncs int
		wantHolding       bool
	}{
		"complete":       {groupSize: 4, fsyncs: 12, wantHolding: true},
		"too few writes": {groupSize: 2, fsyncs: 12},
		"too few fsyncs": {groupSize: 50, fsyncs: 4},
	} {
		var b adaptiveBatcher
		s := batchState{fsync: fsync, inFlight: tt.groupSize}
		for range tt.fsyncs {
			s.now += fsync
			b.committed(s, committedEntry{writes: tt.groupSize})
			b.arrived(s, tt.groupSize)
		}
		assert.Equal(t, tt.wantHolding, b.isHolding, name)
	}
}
