package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// readResult records the result of a read.
type readResult struct {
	calls int
	err   error

	failsFast bool
}

func (r *readResult) Ready(err error) {
	r.calls++
	r.err = err
}

func (*readResult) Gets() uint64 { return 1 }

func (r *readResult) FailsFast() bool { return r.failsFast }

// Reads succeed even if a round trip takes longer than the initial retry timeout.
func TestReadsWithHighLatency(t *testing.T) {
	env := formedCluster(t, 3)
	const delay = 3 // one-way latency in ticks
	w := new(readResult)
	leader := env.nodes[env.leader()-1]
	leader.core.Read(w, 0)
	var link [delay][]*raftpb.Message // link[i] holds the messages sent i ticks ago
	for range 4 * leader.core.cfg.ElectionTicks {
		for _, n := range env.nodes {
			n.core.Tick()
			n.runUntilIdle()
		}
		arriving := link[delay-1]
		copy(link[1:], link[:])
		link[0] = env.inFlight
		for _, m := range arriving {
			env.nodes[m.GetTo()-1].core.Step(m)
		}
		env.inFlight = nil
		for _, n := range env.nodes {
			n.runUntilIdle()
		}
	}
	require.EqualValues(t, 1, w.calls)
	require.NoError(t, w.err)
}

// Raft lets a learner keep a dead leader forever. The core forgets the leader, so that reads on the
// learner time out.
func TestReadOnALearnerWithoutItsLeader(t *testing.T) {
	env := newTestCluster(t, 2, 10, 1)
	first := env.nodes[0]
	learner := env.nodes[1]
	env.bootstrap()
	first.core.ChangeMembership(AddLearner(learner.member()), func(_ *kvv1.Membership, err error) {
		assert.NoError(t, err)
	})
	env.settle()
	require.EqualValues(t, 1, learner.core.leader)
	w := new(readResult)
	learner.core.Read(w, 0)
	for range 10 * learner.core.cfg.ElectionTicks {
		learner.core.Tick()
		learner.runUntilIdle()
		env.inFlight = nil
	}
	require.EqualValues(t, 1, w.calls)
	require.ErrorIs(t, w.err, ErrNoLeader)
	assert.Equal(t, raft.None, learner.core.leader)
	env.settle()
	assert.EqualValues(t, 1, learner.core.leader)
}

// Raft may return a read's confirmation in the same Ready as a new term. Such a confirmation proves
// nothing, so the read is retried (pitfall "ReadIndex requests can be dropped or answered late").
func TestReadResponseFromEarlierTerm(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[1]
	term := env.nodes[0].core.term
	w := new(readResult)
	n.core.Read(w, 0)
	n.advance()
	request := env.inFlight[len(env.inFlight)-1]
	require.Equal(t, raftpb.MsgReadIndex, request.GetType())
	env.inFlight = nil
	respond := func(term uint64, m *raftpb.Message) {
		n.core.Step(&raftpb.Message{
			Type:    raftpb.MsgReadIndexResp.Enum(),
			From:    new(uint64(1)),
			To:      new(n.id),
			Term:    &term,
			Index:   new(n.store.State().Index),
			Entries: m.GetEntries(),
		})
	}
	respond(term, request)
	term++
	n.core.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(n.id), Term: &term})
	n.runUntilIdle()
	require.Equal(t, 0, w.calls, "a deposed leader's response completed the read")
	for _, m := range env.inFlight {
		if m.GetType() == raftpb.MsgReadIndex && m.GetTo() == 3 {
			respond(term, m)
		}
	}
	n.runUntilIdle()
	require.EqualValues(t, 1, w.calls, env.inFlight)
	require.NoError(t, w.err)
}

// A confirmed read completes with an error if the node never receives the entries up to its read
// index. This happens to a node that was removed, and to one that is stopping.
func TestReadOnLaggingNode(t *testing.T) {
	for _, want := range []error{ErrBehind, ErrStopped} {
		n := formedCluster(t, 3).nodes[1]
		w := new(readResult)
		n.core.Read(w, 0)
		n.advance()
		request := n.env.inFlight[len(n.env.inFlight)-1]
		n.core.Step(&raftpb.Message{
			Type:    raftpb.MsgReadIndexResp.Enum(),
			From:    new(uint64(1)),
			To:      new(n.id),
			Term:    new(n.core.term),
			Index:   new(n.store.State().Index + 1),
			Entries: request.GetEntries(),
		})
		n.runUntilIdle()
		for range n.core.reads.timeoutTicks - 1 {
			n.core.Tick()
			n.runUntilIdle()
		}
		require.Zero(t, w.calls, "the read failed before its timeout: %v", w.err)
		if errors.Is(want, ErrStopped) {
			n.failRemaining()
		} else {
			n.core.Tick()
			n.runUntilIdle()
		}
		require.Equal(t, 1, w.calls)
		require.ErrorIs(t, w.err, want)
	}
}

// After a crash, the only voter may not know that its last write was committed. Raft would confirm
// reads as soon as the node is leader, before that write is committed again.
func TestReadAfterACrashOfTheOnlyVoter(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	n := env.nodes[0]
	n.propose(1)
	n.runUntilIdle()
	n.restart()
	n.core.Read(n.newRead(env.maxRevisionSeen), 0)
	for len(env.pendingWaiters) > 0 && n.core.ticks < 100 {
		n.core.Tick()
		n.runUntilIdle()
	}
	require.NotZero(t, env.maxRevisionSeen)
	require.EqualValues(t, 1, env.readsDone)
}

// startRead queues a read on n once another round may start. It returns the read and the messages
// that it causes, which are not delivered.
func (n *testNode) startRead() (*readResult, []*raftpb.Message) {
	n.env.now = n.env.now.Add(2 * time.Millisecond)
	w := new(readResult)
	n.core.Read(w, 0)
	n.runUntilIdle()
	messages := n.env.inFlight
	n.env.inFlight = nil
	return w, messages
}

// With several rounds in flight, a round confirms the reads that arrived before it started, even if
// their own round was lost, and no others.
func TestPipelinedRounds(t *testing.T) {
	for name, id := range map[string]uint64{"leader": 1, "follower": 2} {
		t.Run(name, func(t *testing.T) {
			env := votingCluster(t, 3, 10, 1)
			n := env.nodes[id-1]
			var reads []*readResult
			var rounds [][]*raftpb.Message
			for range n.core.cfg.InflightReadRounds + 1 {
				w, messages := n.startRead()
				reads = append(reads, w)
				rounds = append(rounds, messages)
			}
			require.Len(t, n.core.reads.rounds, n.core.cfg.InflightReadRounds)
			require.Len(t, n.core.reads.waiting, 1, "reads that wait for a round to end")

			n.cfg.Send = func(messages []*raftpb.Message) { // holds back the round that starts next
				if len(n.core.reads.waiting) > 0 {
					n.send(messages)
				}
			}
			env.inFlight = rounds[1]
			env.deliverAll()
			for i, w := range reads {
				assert.Equal(t, i <= 1, *w == readResult{calls: 1}, "whether read %d has completed", i)
			}

			n.cfg.Send = n.send
			env.settle() // the others are retried
			for i, w := range reads {
				assert.Equal(t, readResult{calls: 1}, *w, "read %d", i)
			}
		})
	}
}

// Overlapping rounds are spread over the round trip, and are at least minRoundInterval apart.
func TestRoundsArePaced(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{
		100 * time.Microsecond: 250 * time.Microsecond,
		2 * time.Millisecond:   500 * time.Microsecond,
		20 * time.Millisecond:  5 * time.Millisecond,
	} {
		env := votingCluster(t, 3, 10, 1)
		n := env.nodes[0]
		n.clock = func() time.Time { return env.now }
		_, env.inFlight = n.startRead()
		env.now = env.now.Add(roundTrip)
		env.deliverAll()

		n.startRead()
		n.core.Read(new(readResult), 0)
		n.runUntilIdle()
		require.Len(t, n.core.reads.rounds, 1)
		require.Equal(t, want, n.core.WakeAt().Sub(env.now))
		env.now = env.now.Add(want)
		n.runUntilIdle()
		assert.Len(t, n.core.reads.rounds, 2)
		assert.Zero(t, n.core.WakeAt())
	}
}

// A follower holds reads through a hiccup of its disk, but not through one stall after another.
func TestFollowerWithStalledWALFailsReadsEarly(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		var disk *testWAL
		_, all := startReplicas(t, 3, func(c *Config) {
			disk = newTestWAL(t)
			c.WAL, c.SnapshotThreshold, c.Tick = disk, 1<<30, 100*time.Millisecond
		})
		formCluster(t, all)
		readDuring := func(stall time.Duration) (time.Duration, error) {
			defer time.Sleep(2 * stall)
			disk.stalled.Store(true)
			time.AfterFunc(stall, func() {
				disk.stalled.Store(false)
				disk.resume <- struct{}{}
			})
			_, err := put(all[0], "key", "value")
			require.NoError(t, err)
			start := time.Now()
			_, err = read(all[2], "key")
			return time.Since(start), err
		}

		for _, limit := range []time.Duration{1600 * time.Millisecond, 200 * time.Millisecond} {
			held, err := readDuring(2500 * time.Millisecond)
			require.ErrorIs(t, err, ErrBehind)
			assert.LessOrEqual(t, held, limit)
		}
		time.Sleep(walStallMemory)
		_, err := readDuring(time.Second)
		assert.NoError(t, err)
	})
}

// After an election timeout without a leader, a node fails the reads that ask for it, at any stage.
func TestLeaderlessNodeFailsReadsFast(t *testing.T) {
	n := votingCluster(t, 3, 10, 1).nodes[1]
	unconfirmed, confirmed, patient := &readResult{failsFast: true}, &readResult{failsFast: true}, new(readResult)
	n.core.Read(patient, 0)
	n.core.Read(unconfirmed, 0)
	n.core.reads.waitForIndex(n.core.committed+1, []pendingRead{{waiter: confirmed}}, 0)
	for n.core.ticks < n.core.noVoteBefore {
		require.Zero(t, unconfirmed.calls+confirmed.calls)
		n.core.Tick()
		n.runUntilIdle()
	}
	n.env.settle()
	failed := readResult{calls: 1, err: ErrNoLeader, failsFast: true}
	assert.Equal(t, failed, *unconfirmed)
	assert.Equal(t, failed, *confirmed)
	assert.Equal(t, readResult{calls: 1}, *patient)
}

func TestLeaderNeedsBothQuorumsOfAJointConfiguration(t *testing.T) {
	c := votingCluster(t, 3, 10, 1).nodes[0].core
	require.False(t, c.hasLostQuorum())
	c.membership.VotersOutgoing = []uint64{1, 4, 5}
	assert.True(t, c.hasLostQuorum())
}

// The outgoing voters confirm the read, although the leader is not the single incoming one.
func TestReadWhileASingleVoterTakesOver(t *testing.T) {
	env := jointCluster(t, 2)
	read := new(readResult)
	env.nodes[0].core.Read(read, 0)
	env.tickDropping(raftpb.MsgApp)
	assert.Equal(t, readResult{calls: 1}, *read)
}

func TestMalformedReadContextIsIgnored(t *testing.T) {
	n := formedCluster(t, 3).nodes[1]
	read, _ := n.startRead()
	n.core.Step(&raftpb.Message{
		Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(1)), Term: new(n.core.term),
		Entries: []*raftpb.Entry{{Data: []byte{1}}},
	})
	n.runUntilIdle()
	assert.Zero(t, read.calls)
}

func TestReadDoesNotWaitForTheIndexOfAnother(t *testing.T) {
	n := formedCluster(t, 3).nodes[1]
	reads := []*readResult{{}, {}, {}}
	for i, ahead := range []uint64{1, 0, 2} {
		n.core.reads.waitForIndex(n.core.applied+ahead, []pendingRead{{waiter: reads[i]}}, 0)
	}
	n.advance()
	assert.Equal(t, []*readResult{{}, {calls: 1}, {}}, reads)
}

// A follower hears only from the leader, which in turn counts itself toward the quorum.
func TestReadsDoNotFailFastWhileThereIsAQuorum(t *testing.T) {
	env := votingCluster(t, 4, 10, 1)
	env.partitioned = 4
	for range 3 {
		env.settle()
	}
	for _, n := range env.nodes[:2] {
		read := &readResult{failsFast: true}
		n.core.Read(read, 0)
		env.settle()
		assert.Equal(t, readResult{calls: 1, failsFast: true}, *read, "node %d", n.id)
	}
}

// The node's WAL has recently stalled, and a confirmed read waits for the store.
func TestWhichReadsFailEarlyAfterAStall(t *testing.T) {
	for name, tt := range map[string]struct {
		node   int
		isSlow bool   // whether the current write of the WAL has taken more than a tick
		ahead  uint64 // by how much the read index exceeds the applied one
		want   readResult
	}{
		"on a follower that stalls again": {node: 2, isSlow: true, ahead: 1, want: readResult{calls: 1, err: ErrBehind}},
		"not if the store has caught up":  {node: 2, isSlow: true, want: readResult{calls: 1}},
		"not if the WAL has recovered":    {node: 2, ahead: 1},
		"not on the leader":               {node: 1, isSlow: true, ahead: 1},
	} {
		n := formedCluster(t, 3).nodes[tt.node-1]
		c := n.core
		c.reads.lastWALStall = c.now
		if tt.isSlow {
			c.appendMonitor.start(c.applied+1, c.now.Add(-2*c.cfg.Tick))
		}
		read := new(readResult)
		c.reads.waitForIndex(c.applied+tt.ahead, []pendingRead{{waiter: read}}, 0)
		c.Tick()
		n.advance()
		assert.Equal(t, tt.want, *read, name)
	}
}

// Each case ends with the start of a round for a second read. Only one round may be in flight.
func TestRoundLimitCountsOnlyTheRoundsThatItDelays(t *testing.T) {
	const long = 5 * time.Millisecond
	read := func(n *testNode) {
		n.core.Read(new(readResult), 0)
		n.runUntilIdle()
	}
	confirmAfter := func(n *testNode, wait time.Duration) {
		n.env.now = n.env.now.Add(wait)
		n.env.deliverAll()
	}
	for name, tt := range map[string]struct {
		run  func(*testNode)
		want uint64
	}{
		"a read that waits for a slow round": {want: 1, run: func(n *testNode) {
			read(n)
			read(n)
			confirmAfter(n, long)
		}},
		"one that waits for a fast round": {run: func(n *testNode) {
			read(n)
			read(n)
			confirmAfter(n, time.Microsecond)
		}},
		"one that arrives as the round becomes overdue": {run: func(n *testNode) {
			read(n)
			n.env.now = n.env.now.Add(long)
			for range n.core.reads.retryAfterTicks {
				n.core.Tick()
			}
			read(n)
		}},
		"one that waits for a leader": {run: func(n *testNode) {
			read(n)
			confirmAfter(n, long)
			n.suspectCrash(1)
			read(n)
			require.EqualValues(t, 1, n.core.counters.ReadRounds, "Raft would drop the request")
			n.core.Step(heartbeatTo(n, 1, n.core.term))
			n.runUntilIdle()
		}},
	} {
		n := formedCluster(t, 3).nodes[1]
		n.setInflightReadRounds(1)
		tt.run(n)
		require.EqualValues(t, 2, n.core.counters.ReadRounds, name)
		assert.Equal(t, tt.want, n.core.counters.InflightReadRoundsReached, name)
	}
}
