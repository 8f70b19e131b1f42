package replica

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
)

// diskLoad runs a closed loop of writes on a cluster with the default timeouts, whose disks and
// links take time. Node 1 leads at first.
type diskLoad struct {
	// fsync returns the latency of an fsync that a node starts at a time since the start of the load.
	fsync    func(n *testNode, at time.Duration) time.Duration
	delay    time.Duration // of each message
	nodes    int           // 3 if zero
	clients  int           // 1 if zero
	interval time.Duration // writes start only at its multiples; step if zero
	step     time.Duration // the resolution of time; 20 ms if zero
	duration time.Duration
	dropped  raftpb.MessageType
	batching string // greedy if empty
	loop     string // async if empty

	distant uint64                                   // a node whose messages take 40 ms longer each way, or 0
	isIdle  func(at time.Duration) bool              // whether the clients pause; never if nil
	onStep  func(env *testCluster, at time.Duration) // called before each step, unless it is nil
}

func (l diskLoad) delayOf(m *raftpb.Message) time.Duration {
	if m.GetFrom() == l.distant || m.GetTo() == l.distant {
		return l.delay + 40*time.Millisecond
	}
	return l.delay
}

// run returns the times at which the leader changed.
func (l diskLoad) run(t *testing.T) (changes []time.Duration) {
	t.Helper()
	const tick = 100 * time.Millisecond
	env := formedCluster(t, cmp.Or(l.nodes, 3))
	if l.nodes > 3 { // the others have joined as learners
		var voters []uint64
		for _, n := range env.nodes {
			voters = append(voters, n.id)
		}
		env.nodes[0].core.ChangeMembership(SetVoters(voters, true), new(changeResult).done)
		env.settle()
	}
	for _, n := range env.nodes {
		n.runUntilIdle()
		n.core.cfg.Loop = LookupLoop(l.loop)
		n.core.cfg.Tick = tick
		n.setBatching(Batching{Strategy: cmp.Or(l.batching, BatchGreedy), MaxCount: 1000, MaxBytes: 1 << 20})
		n.core.cfg.LogEntries, n.core.cfg.LogSize = 1<<20, 1<<30
	}
	var (
		step     = cmp.Or(l.step, 20*time.Millisecond)
		terms    = len(env.leaders)
		due      = make([]time.Duration, len(env.nodes))
		batch    = make([]int, len(env.nodes)) // number of appends that each node's current fsync covers
		arrivals []time.Duration
	)
	for at := time.Duration(0); at < l.duration; at += step {
		env.now = env.now.Add(step)
		if l.onStep != nil {
			l.onStep(env, at)
		}
		isDue := at%cmp.Or(l.interval, step) == 0 && len(env.pendingWaiters) < max(1, l.clients)
		isIdle := l.isIdle != nil && l.isIdle(at)
		if leader := env.leader(); leader > 0 && isDue && !isIdle {
			env.nodes[leader-1].propose(1)
		}
		for i, n := range env.nodes {
			if at%tick == 0 {
				n.core.Tick()
			}
			n.advance()
			if batch[i] == 0 && len(n.appends) > 0 {
				batch[i], due[i] = len(n.appends), at
				if slices.ContainsFunc(n.appends, func(w walWork) bool { return len(w.appends[0].GetResponses()) > 0 }) {
					due[i] += l.fsync(n, at)
				}
			}
			for ; batch[i] > 0 && at >= due[i]; batch[i]-- {
				n.manualReplica.append()
			}
			for n.advance(); len(n.applies) > 0; {
				n.apply()
			}
			for next := 0; next < len(env.inFlight); {
				for len(arrivals) < len(env.inFlight) {
					arrivals = append(arrivals, at+l.delayOf(env.inFlight[len(arrivals)]))
				}
				if arrivals[next] > at {
					next++
					continue
				}
				arrivals = slices.Delete(arrivals, next, next+1)
				if env.inFlight[next].GetType() == l.dropped {
					env.inFlight = slices.Delete(env.inFlight, next, next+1)
				} else {
					env.deliver(next)
				}
			}
		}
		if len(env.leaders) > terms+len(changes) {
			changes = append(changes, at)
		}
	}
	require.NotEmpty(t, env.acked)
	return changes
}

type fsyncFunc = func(n *testNode, at time.Duration) time.Duration

func steadyDisks(latencies ...time.Duration) fsyncFunc {
	return func(n *testNode, _ time.Duration) time.Duration { return latencies[n.id-1] }
}

func noisyDisks(mean time.Duration) fsyncFunc {
	return func(n *testNode, _ time.Duration) time.Duration {
		return time.Duration(n.env.rng.ExpFloat64() * float64(mean))
	}
}

// firstDiskStalls makes the disk of node 1 hang at the start of each period.
func firstDiskStalls(stall, period time.Duration) fsyncFunc {
	return func(n *testNode, at time.Duration) time.Duration {
		if n.id != 1 {
			return 0
		}
		return max(0, stall-at%period)
	}
}

// stall is a period during which the disk of a node hangs.
type stall struct {
	node        uint64
	from, until time.Duration
}

// stallingDisks returns disks that take no time, except during the stalls.
func stallingDisks(stalls ...stall) fsyncFunc {
	return func(n *testNode, at time.Duration) time.Duration {
		for _, s := range stalls {
			if s.node == n.id && s.from <= at && at < s.until {
				return s.until - at
			}
		}
		return 0
	}
}

// stallsInTurn move leadership from node 1 to nodes 2 and 3, and back to node 1 within 15 seconds.
var stallsInTurn = []stall{
	{node: 1, from: 1 * time.Second, until: 4 * time.Second},
	{node: 2, from: 6 * time.Second, until: 9 * time.Second},
	{node: 3, from: 11 * time.Second, until: 14 * time.Second},
}

// In each case, the duration of the load is the time within which the leader must hand over.
func TestLeaderWithSlowerDiskHandsOver(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for name, load := range testutil.OnlyIfShort(t, map[string]diskLoad{
		"frozen":       {fsync: steadyDisks(time.Hour, 0, 0), duration: 3 * s},
		"long stalls":  {fsync: firstDiskStalls(2500*ms, 4*s), duration: 3 * s},
		"short stalls": {fsync: firstDiskStalls(500*ms, s), duration: 10 * s},
		"stalls between ticks": {fsync: func(n *testNode, at time.Duration) time.Duration {
			return firstDiskStalls(80*ms, 100*ms)(n, at+90*ms)
		}, step: 5 * ms, duration: 4 * s},
		"10 ms slower":      {fsync: steadyDisks(11*ms, ms, ms), clients: 4, step: ms, duration: 5 * s},
		"distant followers": {fsync: firstDiskStalls(2500*ms, 4*s), delay: 40 * ms, duration: 8 * s},
		"transfer fails":    {fsync: steadyDisks(s, 0, 0), dropped: raftpb.MsgTimeoutNow, duration: 8 * s},
	}, "frozen", "short stalls", "transfer fails") {
		t.Run(name, func(t *testing.T) { assert.Len(t, load.run(t), 1, "leader changes") })
	}
}

func TestLeaderStaysIfNoOtherWouldBeFaster(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	const ms, s = time.Millisecond, time.Second
	// The followers get one more fsync done than the leader before the disk freezes.
	sharedFreeze := func(n *testNode, at time.Duration) time.Duration {
		if n.id != 1 && at == 0 {
			return 0
		}
		return max(0, 10*s-at)
	}
	for name, load := range map[string]diskLoad{
		"two slow nodes":      {fsync: steadyDisks(2*s, 2*s, 0)},
		"slow followers":      {fsync: steadyDisks(0, 8*s, 8*s)},
		"all slow":            {fsync: steadyDisks(2*s, 2*s, 2*s)},
		"all slow and busy":   {fsync: steadyDisks(300*ms, 300*ms, 300*ms), clients: 8},
		"slightly slower":     {fsync: steadyDisks(240*ms, 200*ms, 200*ms)},
		"all noisy":           {fsync: noisyDisks(50 * ms)},
		"all very noisy":      {fsync: noisyDisks(s), step: 100 * ms, duration: 5 * time.Minute},
		"rare stalls":         {fsync: firstDiskStalls(s, 10*s), delay: 20 * ms},
		"distant followers":   {fsync: steadyDisks(0, 0, 0), delay: 300 * ms},
		"shared disk freezes": {fsync: sharedFreeze, duration: 12 * s},
	} {
		load.duration = cmp.Or(load.duration, time.Minute)
		for _, load.loop = range []string{"async", "early-apply"} {
			t.Run(name+"/"+load.loop, func(t *testing.T) { assert.Empty(t, load.run(t), "leader changes") })
		}
	}
}

// Node 3 is distant, so the quorum is slower during a stall of the leader's disk than after it. The
// limit therefore falls below the lost time once the stall has ended.
func TestOnlyAStallThatLastsOrRecursMovesTheLeader(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for _, loop := range testutil.FewIfShort(t, []string{"early-apply", "async"}) {
		load := diskLoad{loop: loop, distant: 3, clients: 1000, step: 10 * ms, interval: 50 * ms, duration: 6 * s}
		t.Run(loop+"/once", func(t *testing.T) {
			load.fsync = stallingDisks(stall{node: 1, from: s, until: time.Hour})
			changes := load.run(t)
			require.Len(t, changes, 1, "leader changes with a frozen disk")

			// These stalls end before the tick at which a frozen disk is given up, the first just before it.
			for _, margin := range testutil.FewIfShort(t, []time.Duration{10 * ms, 50 * ms, 150 * ms, 500 * ms}) {
				until := changes[0].Truncate(100*ms) - margin
				load.fsync = stallingDisks(stall{node: 1, from: s, until: until})
				assert.Empty(t, load.run(t), "leader changes after a stall until %v", until)
			}
		})
		t.Run(loop+"/recurring", func(t *testing.T) {
			load.fsync = firstDiskStalls(2800*ms, 7*s)
			load.duration = 10 * s
			changes := load.run(t)
			require.Len(t, changes, 1, "leader changes")
			assert.Greater(t, changes[0], 7*s, "the second stall must move the leader")
		})
	}
}

// The stall outlasts the limit, but ends before the transfer fails.
func TestRecoveredLeaderDoesNotStepDown(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	var hasTried bool
	load := diskLoad{
		fsync:    stallingDisks(stall{node: 1, until: 2800 * ms}),
		dropped:  raftpb.MsgTimeoutNow,
		onStep:   func(env *testCluster, _ time.Duration) { hasTried = hasTried || env.nodes[0].core.transfer != nil },
		duration: 8 * s,
	}
	assert.Empty(t, load.run(t), "leader changes")
	assert.True(t, hasTried, "whether the leader has started a transfer")
}

// The connections for appends fail for a little less than the limit, or for longer.
func TestOnlyLastingConnectionFailuresMoveTheLeader(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for length, want := range map[time.Duration]int{1300 * ms: 0, 1900 * ms: 1} {
		env := formedCluster(t, 3)
		leader := env.nodes[0]
		leader.core.cfg.Tick = 100 * ms
		leader.propose(1)
		for at := time.Duration(0); at < 8*s; at += leader.core.cfg.Tick {
			env.now = env.now.Add(leader.core.cfg.Tick)
			leader.advance()
			if at >= length {
				env.tickDropping(raftpb.MsgHup) // is never sent
				continue
			}
			leader.core.ReportAppendsLost(2)
			leader.core.ReportAppendsLost(3)
			env.tickDropping(raftpb.MsgApp)
		}
		assert.Len(t, env.leaders, 1+want, "terms after failures for %v", length)
	}
}

// If leading is what makes a disk slow, leadership stops moving as soon as it has come back.
func TestLeadershipDoesNotCircle(t *testing.T) {
	slowWhileLeading := func(n *testNode, _ time.Duration) time.Duration {
		if n.core.role == raft.StateLeader {
			return time.Second
		}
		return 0
	}
	assert.Len(t, diskLoad{fsync: slowWhileLeading, duration: time.Minute}.run(t), 3, "leader changes")
}

// A node keeps leadership that has come back, but not if its disk freezes.
func TestFrozenDiskGivesUpLeadershipThatCameBack(t *testing.T) {
	const frozenAt = 20 * time.Second
	stalls := append(slices.Clone(stallsInTurn), stall{node: 1, from: frozenAt, until: time.Hour})
	changes := diskLoad{fsync: stallingDisks(stalls...), duration: frozenAt + 10*time.Second}.run(t)
	require.Len(t, changes, 4, "leader changes")
	assert.InDelta(t, maxStallLimit.Seconds(), (changes[3] - frozenAt).Seconds(), 0.5, "seconds until the handover")
}

// Leadership comes back to node 1, whose disk then keeps stalling. The other disks have recovered.
func TestStatusNamesTheDiskThatIsSlowNow(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	const s = time.Second
	stalls := slices.Clone(stallsInTurn)
	for from := 20 * s; from < 60*s; from += 4 * s {
		stalls = append(stalls, stall{node: 1, from: from, until: from + 5*s/2})
	}
	check := func(env *testCluster, at time.Duration) {
		problem := func(id int) string { return env.nodes[id-1].core.Status().Problem }
		switch {
		case at == 4*s:
			require.Regexp(env.t, "^gave up leadership .* its disk", problem(1))
		case 30*s <= at && at < 60*s:
			require.Regexp(env.t, "^holds up writes, because its disk", problem(1), "at %v", at)
			require.Empty(env.t, problem(2)+problem(3), "at %v", at)
		case at >= 75*s:
			require.Empty(env.t, problem(1)+problem(2)+problem(3), "at %v", at)
		}
	}
	for name, isIdle := range map[string]func(time.Duration) bool{
		"the load goes on": nil,
		"the load ends":    func(at time.Duration) bool { return at >= 58*s },
	} {
		t.Run(name, func(t *testing.T) {
			load := diskLoad{fsync: stallingDisks(stalls...), isIdle: isIdle, onStep: check, duration: 80 * s}
			assert.Len(t, load.run(t), 3, "leader changes")
		})
	}
}

func TestStatusNamesFormerLeaderWhileItsDiskIsSlow(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	const ms, s = time.Millisecond, time.Second
	check := func(env *testCluster, at time.Duration) {
		if at >= 10*s {
			require.Regexp(env.t, "^gave up leadership .* its disk", env.nodes[0].core.Status().Problem, "at %v", at)
		}
	}
	for name, fsync := range map[string]fsyncFunc{
		"frozen": steadyDisks(time.Hour, 0, 0),
		"slow":   steadyDisks(100*ms, 0, 0),
		"stalls": firstDiskStalls(2500*ms, 4*s),
	} {
		t.Run(name, func(t *testing.T) { diskLoad{fsync: fsync, onStep: check, duration: 30 * s}.run(t) })
	}
}

func TestIdleNodeReportsNoOldAppendLatency(t *testing.T) {
	const s = time.Second
	latencies := map[time.Duration]uint64{}
	diskLoad{
		fsync:    steadyDisks(s, s, s),
		isIdle:   func(at time.Duration) bool { return at >= 5*s },
		onStep:   func(env *testCluster, at time.Duration) { latencies[at] = env.nodes[0].core.Status().AppendLatency },
		duration: 21 * s,
	}.run(t)
	assert.GreaterOrEqual(t, time.Duration(latencies[10*s]), s/2)
	assert.Zero(t, latencies[20*s])
}

// All disks freeze, and much later only the leader's does.
func TestOldFreezeDoesNotDelayHandover(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksTiming)
	const ms, s = time.Millisecond, time.Second
	const frozenAt = 90 * s
	fsync := stallingDisks(
		stall{node: 1, until: 30*s + 200*ms}, stall{node: 2, until: 30 * s}, stall{node: 3, until: 30 * s},
		stall{node: 1, from: frozenAt, until: time.Hour},
	)
	for name, isIdle := range map[string]func(time.Duration) bool{
		"busy in between": nil,
		"idle in between": func(at time.Duration) bool { return 30*s <= at && at < frozenAt },
	} {
		t.Run(name, func(t *testing.T) {
			load := diskLoad{fsync: fsync, isIdle: isIdle, clients: 4, delay: 20 * ms, duration: frozenAt + 3*s}
			changes := load.run(t)
			require.Len(t, changes, 1, "leader changes")
			assert.Greater(t, changes[0], frozenAt)
		})
	}
}

// Each of two stalls is too short for a handover, and there are no writes in between.
func TestOldStallDoesNotHastenHandover(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	load := diskLoad{
		fsync:    stallingDisks(stall{node: 1, until: 1400 * ms}, stall{node: 1, from: 60 * s, until: 61400 * ms}),
		isIdle:   func(at time.Duration) bool { return s <= at && at < 60*s },
		duration: 65 * s,
	}
	assert.Empty(t, load.run(t), "leader changes")
}

// Followers crash and come back within an election timeout, which is longer than the stall limit.
// Their connections for appends are the last to recover.
func TestLostQuorumIsNotBlamedOnTheLeader(t *testing.T) {
	for _, tick := range []time.Duration{time.Second, 5 * time.Second} {
		t.Run(tick.String(), func(t *testing.T) {
			env := formedCluster(t, 3)
			leader := env.nodes[0]
			leader.core.cfg.Tick = tick
			leader.propose(1)
			for range 7 {
				env.now = env.now.Add(tick)
				leader.advance()
				leader.core.ReportAppendsLost(2)
				leader.core.ReportAppendsLost(3)
				leader.core.Tick()
				leader.runUntilIdle()
				env.inFlight = nil
				require.Empty(t, leader.core.Status().Problem)
			}
			for range 2 {
				env.tickDropping(raftpb.MsgApp)
				require.Empty(t, leader.core.Status().Problem)
			}
			env.settle()
			assert.EqualValues(t, 1, env.leader())
			assert.Len(t, env.acked, 1)
		})
	}
}

// Node 2 returns leadership at once, as it would if its disk were full.
func TestLeaderTriesAnotherSuccessor(t *testing.T) {
	fsync := func(n *testNode, at time.Duration) time.Duration {
		if n.id == 2 {
			n.core.TransferLeadership(1, 1, func(error) {})
		}
		return steadyDisks(100*time.Millisecond, 0, 0)(n, at)
	}
	assert.Len(t, diskLoad{fsync: fsync, duration: 20 * time.Second}.run(t), 3, "leader changes")
}

// Between two writes, a follower with a slow disk has as long a log as any other.
func TestLeadershipLeavesSlowMinority(t *testing.T) {
	const ms = time.Millisecond
	for _, nodes := range testutil.FewIfShort(t, []int{5, 7}) {
		var leader uint64
		isSlow := func(id uint64) bool { return id <= uint64(nodes/2) }
		fsync := func(n *testNode, _ time.Duration) time.Duration {
			leader = n.env.leader()
			if isSlow(n.id) {
				return 40 * ms
			}
			return 0
		}
		load := diskLoad{nodes: nodes, fsync: fsync, interval: 100 * ms, step: 5 * ms, duration: 40 * time.Second}
		changes := load.run(t)
		assert.False(t, isSlow(leader), "node %d of %d leads after changes at %v", leader, nodes, changes)
	}
}

func TestSuspendedLeaderDoesNotBlameItsDisk(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	leader.propose(1)
	for leader.advance(); len(env.inFlight) > 0; {
		env.deliver(0)
		env.nodes[1].runUntilIdle()
		env.nodes[2].runUntilIdle()
	}
	env.now = env.now.Add(time.Minute)
	leader.advance()
	env.settle()
	assert.EqualValues(t, 1, env.leader())
}

// A leader that steps down loses its lease at once and still votes. It campaigns only once the others
// have had their chance.
func TestStepDown(t *testing.T) {
	start := func(t *testing.T) (*testCluster, *core) {
		t.Helper()
		env := formedCluster(t, 3)
		former := env.nodes[0]
		former.core.ReadUnderLease(former.newRead(0), 0)
		env.settle()
		require.True(t, former.core.leaseExpiry().After(former.time()))
		env.partitioned = 3
		return env, former.core
	}
	untilLeader := func(env *testCluster) (ticks int) {
		for env.nodes[0].advance(); env.leader() == 0 && ticks < 1000; ticks += 5 {
			env.settle()
		}
		return ticks
	}

	t.Run("its vote is needed", func(t *testing.T) {
		env, former := start(t)
		former.stepDown()
		env.nodes[0].advance()
		assert.Zero(t, former.leaseExpiry())
		assert.LessOrEqual(t, untilLeader(env), 3*former.cfg.ElectionTicks)
		assert.EqualValues(t, 2, env.leader())
	})
	t.Run("no other node can win", func(t *testing.T) {
		env, former := start(t)
		env.nodes[0].propose(1)
		env.tickDropping(raftpb.MsgApp)
		former.stepDown()
		assert.GreaterOrEqual(t, untilLeader(env), abstainTimeouts*former.cfg.ElectionTicks)
		assert.EqualValues(t, 1, env.leader())
	})
}

// A leader whose disk freezes steps down within a few election timeouts, even if it has only just
// received leadership. Its writes in flight complete at that point, and the other nodes accept new
// writes.
func TestFrozenLeaderStepsDown(t *testing.T) {
	const electionTimeout = time.Second
	for name, leader := range map[string]uint64{"after an election": 1, "after a transfer": 2} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				var disks []*testWAL
				_, all := startReplicas(t, 3, func(c *Config) {
					disks = append(disks, newTestWAL(t))
					c.WAL = disks[len(disks)-1]
					c.SnapshotThreshold = 1 << 30
					c.Tick = electionTimeout / time.Duration(c.ElectionTicks)
				})
				formCluster(t, all)
				_, err := all[0].TransferLeadership(t.Context(), leader)
				require.NoError(t, err)
				frozen := all[leader-1]
				_, err = put(frozen, "key", "before")
				require.NoError(t, err)

				disks[leader-1].stalled.Store(true)
				t.Cleanup(func() { close(disks[leader-1].resume) })
				inFlight := make(chanWaiter, 1)
				require.NoError(t, frozen.Submit([]Write{newPut("key", []byte("in flight"), inFlight)}))
				time.Sleep(5 * electionTimeout / 2)

				next := frozen.Leader()
				require.NotContains(t, []uint64{0, leader}, next, "another node must have become leader")
				require.Len(t, inFlight, 1, "results of the write in flight")
				assert.ErrorIs(t, (<-inFlight).err, ErrUnknownOutcome)
				value, err := read(all[next-1], "key")
				require.NoError(t, err)
				assert.Equal(t, "in flight", value, "the followers had committed the write")
				_, err = put(all[next-1], "key", "after")
				assert.NoError(t, err)
			})
		})
	}
}

// A former leader that receives its successor's heartbeats but none of its entries must not keep
// its clients waiting forever.
func TestFormerLeaderBoundsItsWaitForOutcomes(t *testing.T) {
	env := formedCluster(t, 3)
	former := env.nodes[0]
	former.propose(1)
	env.tickDropping(raftpb.MsgApp)
	env.nodes[1].stepTimeoutNow(former.core.term)
	timeout := former.core.cfg.ElectionTicks
	for range 2 * timeout {
		env.tickDropping(raftpb.MsgApp)
	}
	require.EqualValues(t, 2, former.core.leader)
	require.Len(t, env.pendingWaiters, 1, "writes that are still waiting for a definite outcome")

	for range (maxOutcomeTimeouts - 1) * timeout {
		env.tickDropping(raftpb.MsgApp)
	}
	assert.Empty(t, env.pendingWaiters)
	assert.Equal(t, 1, env.unknown)
}

// A transfer failed during the first stall. Much later, a transfer is still cheaper than an election.
func TestLaterHandoverStartsWithATransferAgain(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	var hasTriedAgain bool
	diskLoad{
		fsync:   stallingDisks(stall{node: 1, until: 2800 * ms}, stall{node: 1, from: 10 * s, until: time.Hour}),
		dropped: raftpb.MsgTimeoutNow,
		onStep: func(env *testCluster, at time.Duration) {
			hasTriedAgain = hasTriedAgain || at > 10*s && env.nodes[0].core.transfer != nil
		},
		duration: 13 * s,
	}.run(t)
	assert.True(t, hasTriedAgain)
}

// The followers complete the first write, and then their disks freeze like the leader's.
func TestFrozenLeaderProposesOneEntryToTestItsFollowers(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	leader.propose(1)
	env.runWithoutDisks(1)
	queued := len(leader.appends)
	for range 8 {
		env.now = env.now.Add(leader.core.cfg.Tick)
		leader.advance()
		leader.core.Tick()
		env.runWithoutDisks(1, 2, 3)
	}
	assert.Len(t, leader.appends, queued+1)
}

// Other messages use RejectHint too, and a vote request may arrive when a later leader is in charge.
func TestOnlyTheElectionOfAHandoverMarksTheLeaderAsFailed(t *testing.T) {
	for name, tt := range map[string]struct {
		kind       raftpb.MessageType
		termsAhead uint64
		want       bool
	}{
		"vote request":            {kind: raftpb.MsgVote, termsAhead: 1, want: true},
		"late vote request":       {kind: raftpb.MsgVote},
		"heartbeat with a waiver": {kind: raftpb.MsgHeartbeat, termsAhead: 1},
	} {
		c := formedCluster(t, 3).nodes[2].core
		c.Step(&raftpb.Message{
			Type: &tt.kind, From: new(uint64(2)), Term: new(c.term + tt.termsAhead), RejectHint: new(uint64(isHandover)),
			Context: campaignTransfer,
		})
		assert.Equal(t, tt.want, !c.handover.failedAt[1].IsZero(), name)
	}
}

func TestOnlyTheElectionAfterAHandoverIsPartOfIt(t *testing.T) {
	for name, tt := range map[string]struct {
		receivedTerm, term uint64
		want               bool
	}{
		"the next term": {receivedTerm: 5, term: 6, want: true},
		"a later term":  {receivedTerm: 5, term: 7},
		"no handover":   {term: 1},
	} {
		h := handover{receivedTerm: tt.receivedTerm}
		request := &raftpb.Message{Term: &tt.term}
		h.markVoteRequest(request)
		assert.Equal(t, tt.want, request.GetRejectHint() == isHandover, name)
	}
}
