package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// joinWithBacklog adds node 2 to a single-node cluster whose whole log fits into one append, and
// returns the cluster before anything has been delivered to that node.
func joinWithBacklog(t *testing.T, probeSize uint64) *testCluster {
	t.Helper()
	env := newTestCluster(t, 2, 10, 1)
	leader := env.nodes[0]
	cfg := leader.core.cfg
	cfg.AppendSize = 1 << 20
	cfg.ProbeSize = probeSize
	cfg.LogEntries = 1000
	cfg.LogSize = 1 << 20
	var err error
	leader.core, err = newCore(cfg, leader.log, leader.store.State(), leader.store.Membership(), env.now)
	require.NoError(t, err)
	env.bootstrap()
	for range 20 {
		leader.propose(1)
		leader.runUntilIdle()
	}
	leader.core.ChangeMembership(AddLearner(env.nodes[1].member()), new(changeResult).done)
	leader.runUntilIdle()
	return env
}

// deliverInChunks delivers all messages in order, except the appends for which isLost returns true.
// Like a transport with a small chunk size, it splits appends into one per entry. It returns the
// number of entries in each append, before splitting.
func (env *testCluster) deliverInChunks(isLost func(*raftpb.Message) bool) (appendLengths []int) {
	for len(env.inFlight) > 0 {
		m := env.inFlight[0]
		if len(m.Entries) == 0 {
			env.deliver(0)
			env.nodes[m.GetTo()-1].runUntilIdle()
			continue
		}
		env.inFlight = env.inFlight[1:]
		if isLost(m) {
			continue
		}
		appendLengths = append(appendLengths, len(m.Entries))
		for i, e := range m.Entries {
			chunk := copyMessage(m)
			chunk.Entries = []*raftpb.Entry{e}
			if i > 0 {
				chunk.Index = m.Entries[i-1].Index
				chunk.LogTerm = m.Entries[i-1].Term
			}
			env.inFlight = slices.Insert(env.inFlight, 0, chunk)
			env.deliver(0)
			env.nodes[m.GetTo()-1].runUntilIdle()
		}
	}
	return appendLengths
}

func neverLost(*raftpb.Message) bool { return false }

// Raft probes a new learner with the last entry, and after the rejection with the whole log. It takes
// the acknowledgment of the first chunk as the response to that probe.
func TestSplitProbeIsNotSentTwice(t *testing.T) {
	env := joinWithBacklog(t, 0)
	entries := int(env.nodes[0].core.committed)
	assert.Equal(t, []int{1, entries, entries - 1}, env.deliverInChunks(neverLost), "without ProbeSize")

	env = joinWithBacklog(t, 1)
	assert.Equal(t, []int{1, 1, entries - 1}, env.deliverInChunks(neverLost))
	assert.Equal(t, uint64(entries), env.nodes[1].core.applied)
}

// A backlog that fits into a probe costs no further round trip.
func TestSmallProbeIsNotTruncated(t *testing.T) {
	env := joinWithBacklog(t, 64<<10)
	assert.Equal(t, int(env.nodes[0].core.committed), env.deliverInChunks(neverLost)[1])
}

// The learner catches up whichever append is lost: either probe, or the rest of the backlog.
func TestTruncatedProbeIsRetransmitted(t *testing.T) {
	for lost := 1; lost <= 3; lost++ {
		env := joinWithBacklog(t, 1)
		leader := env.nodes[0]
		learner := env.nodes[1]
		appends := 0
		env.deliverInChunks(func(*raftpb.Message) bool {
			appends++
			return appends == lost
		})
		require.Less(t, learner.core.applied, leader.core.applied, "append %d", lost)

		env.settle()
		learner.runUntilIdle()
		assert.Equal(t, leader.core.applied, learner.core.applied, "append %d", lost)
	}
}

// probeFollower makes the leader probe node 2, which has missed two appends. From that probe on, the
// appends to node 2 are collected in held instead of being delivered.
func probeFollower(t *testing.T) (env *testCluster, held *[]*raftpb.Message) {
	t.Helper()
	env = votingCluster(t, 3, 10, 1)
	leader := env.nodes[0]
	held = new([]*raftpb.Message)
	leader.cfg.Send = func(messages []*raftpb.Message) {
		for _, m := range messages {
			if m.GetTo() == 2 && m.GetType() == raftpb.MsgApp {
				*held = append(*held, m)
			} else {
				leader.send([]*raftpb.Message{m})
			}
		}
	}
	for range 2 {
		leader.propose(1)
		leader.runUntilIdle()
		env.deliverInChunks(neverLost)
	}
	*held = nil
	leader.core.ReportUnreachable(2)
	leader.core.Tick()
	leader.runUntilIdle()
	env.deliverInChunks(neverLost)
	require.Len(t, *held, 1)
	require.NotEmpty(t, (*held)[0].Entries)
	return env, held
}

// countCopies returns how many of the appends carry the entries with which the first one starts.
func countCopies(appends []*raftpb.Message) (copies int) {
	for _, m := range appends {
		if len(m.Entries) > 0 && m.GetIndex() == appends[0].GetIndex() {
			copies++
		}
	}
	return copies
}

// Both ticks and ReadIndex rounds make Raft repeat a probe.
func TestRepeatedProbeIsEmpty(t *testing.T) {
	env, held := probeFollower(t)
	leader := env.nodes[0]
	for range 2 {
		leader.core.Tick()
		for range 10 {
			_, env.inFlight = leader.startRead()
			env.deliverAll()
			env.now = env.now.Add(readHedgeDelay)
			leader.runUntilIdle()
			env.deliverAll()
		}
	}
	assert.Greater(t, len(*held), 2, "probes")
	assert.Equal(t, 1, countCopies(*held))
}

// A leader that was busy handles heartbeat responses and the end of the probing in a single Ready.
func TestProbeIsSentAgainOnlyIfItWasLost(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		env, held := probeFollower(t)
		leader := env.nodes[0]
		probe := (*held)[0]
		respond := func(kind raftpb.MessageType, index uint64) {
			leader.core.Step(&raftpb.Message{Type: &kind, From: probe.To, To: probe.From, Term: probe.Term, Index: &index})
		}
		respond(raftpb.MsgHeartbeatResp, 0)
		respond(raftpb.MsgHeartbeatResp, 0)
		want := 1
		if isLost {
			respond(raftpb.MsgAppResp, probe.GetIndex())
			want = 2
		} else {
			respond(raftpb.MsgAppResp, probe.GetIndex()+uint64(len(probe.Entries)))
		}
		leader.runUntilIdle()
		assert.False(t, leader.core.isProbing(2), "lost: %t", isLost)
		assert.Equal(t, want, countCopies(*held), "lost: %t", isLost)
	}
}

// Raft counts on the arrival of a pipelined append, and the counter suggests a larger chunk-size.
func TestWhichAppendsAreNotTruncated(t *testing.T) {
	c := formedCluster(t, 3).nodes[0].core
	c.cfg.AppendCount = 1
	c.ReportUnreachable(3)

	pipelined := &raftpb.Message{To: new(uint64(2)), Entries: emptyEntries(1, 2)}
	c.truncateProbe(pipelined)
	assert.Len(t, pipelined.Entries, 2)

	before := c.counters.ProbesTruncated
	c.truncateProbe(&raftpb.Message{To: new(uint64(3)), Entries: []*raftpb.Entry{{Data: make([]byte, 1000)}}})
	assert.Equal(t, before, c.counters.ProbesTruncated, "after a probe with one large entry")
}
