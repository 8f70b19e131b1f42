package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// forEachReadPath runs a test for each way to read linearizably, with several limits on the rounds in
// flight. The function read queues a read on n.
func forEachReadPath(t *testing.T, test func(t *testing.T, n *testNode, read func() *readResult)) {
	for _, path := range []string{"leader", "follower", "lease"} {
		for _, maxRounds := range []int{1, 2, 16, 1024} {
			t.Run(fmt.Sprintf("%s/%d", path, maxRounds), func(t *testing.T) {
				env := votingCluster(t, 3, 10, 1)
				n := env.nodes[0]
				if path == "follower" {
					n = env.nodes[1]
				}
				n.setInflightReadRounds(maxRounds)
				test(t, n, func() *readResult {
					w := &readResult{failsFast: true}
					if path == "lease" {
						n.core.ReadUnderLease(w, 0)
					} else {
						n.core.Read(w, 0)
					}
					n.runUntilIdle()
					return w
				})
			})
		}
	}
}

func (n *testNode) setInflightReadRounds(limit int) {
	n.core.cfg.InflightReadRounds = limit
	n.core.reads.maxRounds = limit
}

// tickAll lets one tick pass on every node, and delivers nothing.
func (env *testCluster) tickAll() {
	env.now = env.now.Add(env.nodes[0].core.cfg.Tick)
	for _, n := range env.nodes {
		n.core.Tick()
		n.runUntilIdle()
	}
}

// deliverUnless delivers messages until none are left, except those that take removes from the network.
func (env *testCluster) deliverUnless(take func(*raftpb.Message) bool) {
	for len(env.inFlight) > 0 {
		if m := env.inFlight[0]; take(m) {
			env.inFlight = env.inFlight[1:]
		} else {
			env.deliver(0)
			env.nodes[m.GetTo()-1].runUntilIdle()
		}
	}
}

// confirmsRound reports whether m is of the type that confirms the rounds of n.
func (n *testNode) confirmsRound(m *raftpb.Message) bool {
	return m.GetTo() == n.id && (m.GetType() == raftpb.MsgReadIndexResp || m.GetType() == raftpb.MsgHeartbeatResp)
}

// holdResponses delivers all messages but those that would confirm a round of n, which it returns.
func (n *testNode) holdResponses() (held []*raftpb.Message) {
	n.env.deliverUnless(func(m *raftpb.Message) bool {
		if n.confirmsRound(m) {
			held = append(held, m)
		}
		return n.confirmsRound(m)
	})
	return held
}

// tickUntilRetry loses all responses to n until its rounds are overdue and it has started another.
func (n *testNode) tickUntilRetry(t *testing.T) {
	t.Helper()
	for range n.core.reads.retryAfterTicks {
		n.env.tickAll()
		n.holdResponses()
	}
	require.Positive(t, n.core.reads.overdue)
	require.Len(t, n.core.reads.inFlight(), 1)
}

var succeeded = readResult{calls: 1, failsFast: true}

// Reads succeed although every round takes longer than an election timeout, and so becomes overdue.
func TestReadsSucceedWithSlowRounds(t *testing.T) {
	forEachReadPath(t, func(t *testing.T, n *testNode, read func() *readResult) {
		const delay = 15 // ticks
		var reads []*readResult
		arrivals := map[int][]*raftpb.Message{}
		for tick := range 8 * delay {
			n.env.tickAll()
			if tick >= 2*delay && tick < 6*delay {
				reads = append(reads, read())
			}
			due := tick + min(1+tick/2, delay) // a sudden silence would depose the leader
			arrivals[due] = append(arrivals[due], n.holdResponses()...)
			for _, m := range arrivals[tick] {
				n.env.receive(m)
			}
		}
		for i, w := range reads {
			require.Equal(t, succeeded, *w, "read %d", i)
		}
		assert.Zero(t, n.env.leaseReads(), "a round that outlasts the promises yielded a lease")
	})
}

func TestLateResponseConfirmsOnlyEarlierReads(t *testing.T) {
	forEachReadPath(t, func(t *testing.T, n *testNode, read func() *readResult) {
		before := read()
		late := n.holdResponses()
		during := read()
		n.tickUntilRetry(t)
		after := read()
		n.holdResponses()

		n.env.inFlight = late
		n.env.deliverUnless(func(m *raftpb.Message) bool { return !slices.Contains(late, m) })
		assert.Equal(t, succeeded, *before)
		assert.Zero(t, during.calls, "a read that arrived while the round was in flight")
		assert.Zero(t, after.calls, "a read that arrived when the round was overdue")

		for range n.core.cfg.ElectionTicks {
			n.env.tickAll()
			n.env.deliverAll()
		}
		assert.Equal(t, []readResult{succeeded, succeeded, succeeded}, []readResult{*before, *during, *after})
	})
}

// A retry needs neither a new read nor room among the overdue rounds, and confirms their reads.
func TestOverdueRoundsDoNotBlockRetries(t *testing.T) {
	forEachReadPath(t, func(t *testing.T, n *testNode, read func() *readResult) {
		w := read()
		n.holdResponses()
		n.tickUntilRetry(t)
		for range n.core.reads.retryAfterTicks {
			n.holdResponses()
			n.env.tickAll()
		}
		require.Equal(t, 2, n.core.reads.overdue)
		n.env.deliverAll()
		assert.Equal(t, succeeded, *w)
		assert.Empty(t, n.core.reads.rounds)
	})
}

func TestLeaseCountsFromTheStartOfALateRound(t *testing.T) {
	n := votingCluster(t, 3, 10, 1).nodes[0]
	n.setInflightReadRounds(1)
	start := n.time()
	n.core.ReadUnderLease(new(readResult), 0)
	n.runUntilIdle()
	late := n.holdResponses()
	n.core.ReadUnderLease(new(readResult), 0) // so that the retry asks for a lease too
	n.tickUntilRetry(t)
	require.True(t, n.core.reads.isRenewingLease())

	for _, m := range late {
		n.env.receive(m)
	}
	assert.Equal(t, start.Add(n.core.lease.localPromise), n.core.leaseExpiry())
}

// An overdue round does not keep the leader from renewing a lease that is about to expire.
func TestOverdueRoundDoesNotBlockLeaseRenewal(t *testing.T) {
	n := votingCluster(t, 3, 10, 1).nodes[0]
	n.core.lease.requested = true
	n.runUntilIdle()
	n.holdResponses()
	n.core.lease.requested = true
	n.tickUntilRetry(t)
	assert.True(t, n.core.reads.isRenewingLease())
}

// After a new term has begun, a late response confirms nothing. It may even carry the new term, because
// Raft keeps the requests that wait for a leader's first commit, in case that node leads again.
func TestLateResponseFromEarlierTerm(t *testing.T) {
	for _, responseFirst := range []bool{true, false} {
		n := votingCluster(t, 3, 10, 1).nodes[1]
		w := new(readResult)
		n.core.Read(w, 0)
		n.runUntilIdle()
		response := n.holdResponses()[0]
		n.tickUntilRetry(t)

		term := n.core.term + 1
		heartbeat := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: &n.id, Term: &term}
		if responseFirst { // both are in one Ready
			n.core.Step(response)
			n.env.receive(heartbeat)
		} else {
			n.env.receive(heartbeat)
			response.Term = &term
			n.env.receive(response)
		}
		n.runUntilIdle()
		assert.Zero(t, w.calls)
		require.Len(t, n.core.reads.rounds, 1)
		assert.Equal(t, term, n.core.reads.inFlight()[0].term)
	}
}

// If no round is ever confirmed although the leader keeps its quorum, each read fails after the read
// timeout, and the rounds do not pile up.
func TestOverdueRoundsExpire(t *testing.T) {
	forEachReadPath(t, func(t *testing.T, n *testNode, read func() *readResult) {
		q := &n.core.reads
		var reads []*readResult
		for tick := range 5 * q.timeoutTicks {
			if tick < 3*q.timeoutTicks {
				reads = append(reads, read())
			}
			for _, m := range n.holdResponses() {
				if m.GetType() == raftpb.MsgHeartbeatResp {
					m.Context = nil
					n.env.receive(m)
				}
			}
			n.env.tickAll()
			n.checkRounds()
			for i, w := range reads {
				require.Equal(t, tick+1-i >= q.timeoutTicks, w.calls == 1, "read %d is over at tick %d", i, tick)
			}
		}
		for _, w := range reads {
			require.ErrorIs(t, w.err, ErrNoLeader)
		}
		assert.ErrorContains(t, reads[0].err, "within three election timeouts (300ms)")
		assert.Empty(t, q.rounds)
	})
}

func TestReadsOfOverdueRoundsFailFast(t *testing.T) {
	forEachReadPath(t, func(t *testing.T, n *testNode, read func() *readResult) {
		n.env.partitioned = n.id
		w := read()
		for range n.core.cfg.ElectionTicks + 1 {
			n.env.tickAll()
			n.env.deliverAll()
		}
		require.Positive(t, n.core.reads.overdue)
		assert.Equal(t, readResult{calls: 1, err: ErrNoLeader, failsFast: true}, *w)
	})
}

// checkRounds checks the invariants of readIndexQueue.rounds.
func (n *testNode) checkRounds() {
	q := &n.core.reads
	if count := len(q.inFlight()); count > q.maxRounds {
		n.env.t.Fatalf("node %d has %d rounds in flight, but the limit is %d", n.id, count, q.maxRounds)
	}
	if len(q.rounds) == 0 {
		return
	}
	if oldest := q.rounds[0]; oldest.term != n.core.term || q.ticks-oldest.startTick > q.timeoutTicks {
		n.env.t.Fatalf("in term %d, node %d still has a round of term %d that is %d ticks old",
			n.core.term, n.id, oldest.term, q.ticks-oldest.startTick)
	}
}
