package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// readResult records the result of a read.
type readResult struct {
	heard int
	err   error
}

func (r *readResult) Ready(err error) { r.heard, r.err = r.heard+1, err }

// Reads succeed even if a round trip takes longer than the initial patience.
func TestReadsOverALongWay(t *testing.T) {
	env := formed(t, 3)
	const delay = 3 // in ticks, one way
	w := new(readResult)
	leader := env.nodes[env.leader()-1]
	leader.core.Read(w)
	var way [delay][]*raftpb.Message
	for range 4 * leader.core.cfg.ElectionTicks {
		for _, n := range env.nodes {
			n.core.Tick()
			n.pump()
		}
		env.wire, way[0], way[1], way[2] = way[2], env.wire, way[0], way[1]
		for _, m := range env.wire {
			env.nodes[m.GetTo()-1].core.Step(m)
		}
		env.wire = nil
		for _, n := range env.nodes {
			n.pump()
		}
	}
	require.EqualValues(t, 1, w.heard)
	require.NoError(t, w.err)
}

// Raft lets a learner keep a dead leader for ever. Core drops the leader, so that reads
// on the learner fail in time.
func TestReadOnALearnerWithoutItsLeader(t *testing.T) {
	env := newRandomCluster(t, 2, 10, 1)
	first, learner := env.nodes[0], env.nodes[1]
	env.found()
	first.core.Change(AddLearner(learner.member()), func(_ *kvv1.Membership, err error) {
		assert.NoError(t, err)
	})
	env.settle()
	require.EqualValues(t, 1, learner.core.leader)
	w := new(readResult)
	learner.core.Read(w)
	for range 10 * learner.core.cfg.ElectionTicks {
		learner.core.Tick()
		learner.pump()
		env.wire = nil
	}
	require.EqualValues(t, 1, w.heard)
	require.ErrorIs(t, w.err, ErrNoLeader)
	assert.Equal(t, raft.None, learner.core.leader)
	env.settle()
	assert.EqualValues(t, 1, learner.core.leader)
}

// Raft may return the answer to a read together with a new term. Such an answer proves
// nothing, so the read is repeated (pitfall 12).
func TestReadAnswerOfAnEarlierTerm(t *testing.T) {
	env := formed(t, 3)
	n, term := env.nodes[1], env.nodes[0].core.term
	w := new(readResult)
	n.core.Read(w)
	n.advance()
	ask := env.wire[len(env.wire)-1]
	require.Equal(t, raftpb.MsgReadIndex, ask.GetType())
	env.wire = nil
	answer := func(term uint64, m *raftpb.Message) {
		n.core.Step(&raftpb.Message{
			Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(1)), To: new(n.id), Term: &term,
			Index: new(n.store.State().Index), Entries: m.GetEntries(),
		})
	}
	answer(term, ask)
	term++
	n.core.Step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(n.id), Term: &term})
	n.pump()
	require.Equal(t, 0, w.heard, "answered by a leader that another has followed")
	for _, m := range env.wire {
		if m.GetType() == raftpb.MsgReadIndex && m.GetTo() == 3 {
			answer(term, m)
		}
	}
	n.pump()
	require.EqualValues(t, 1, w.heard, env.wire)
	require.NoError(t, w.err)
}

// A confirmed read ends even if the node never receives the entries it must see. This
// happens to a removed node, and to one that stops.
func TestReadOnANodeThatStaysBehind(t *testing.T) {
	for _, want := range []error{ErrBehind, ErrStopped} {
		n, w := formed(t, 3).nodes[1], new(readResult)
		n.core.Read(w)
		n.advance()
		ask := n.env.wire[len(n.env.wire)-1]
		n.core.Step(&raftpb.Message{
			Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(1)), To: new(n.id), Term: new(n.core.term),
			Index: new(n.store.State().Index + 1), Entries: ask.GetEntries(),
		})
		n.pump()
		for range n.core.reads.giveUpTicks - 1 {
			n.core.Tick()
			n.pump()
		}
		require.Zero(t, w.heard, "given up early: %v", w.err)
		if errors.Is(want, ErrStopped) {
			n.drain()
		} else {
			n.core.Tick()
			n.pump()
		}
		require.Equal(t, 1, w.heard)
		require.ErrorIs(t, w.err, want)
	}
}

// After a crash, the only voter may not know the commit index of its last write. Raft
// would let it read as soon as it leads, before that write is committed again.
func TestReadAfterACrashOfTheOnlyVoter(t *testing.T) {
	env := founded(t, 1)
	n := env.nodes[0]
	n.propose(1)
	n.pump()
	n.restart()
	n.core.Read(&randomRead{n, env.waiter(), env.highest})
	for len(env.open) > 0 && n.core.ticks < 100 {
		n.core.Tick()
		n.pump()
	}
	require.NotZero(t, env.highest)
	require.EqualValues(t, 1, env.readsDone)
}
