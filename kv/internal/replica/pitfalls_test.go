package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Each test in this file fails if one of the precautions against the pitfalls listed in
// docs/pitfalls.md is removed.

// Raft panics on invalid settings, so they must be rejected before it sees them.
func TestInvalidConfigIsRejected(t *testing.T) {
	for _, test := range []struct {
		change func(*Config)
		want   string
	}{
		{change: func(c *Config) { c.ElectionTicks = 1 }, want: "election-ticks=1 must be at least 2"},
		{change: func(c *Config) { c.ID = 0 }, want: "id=0 is reserved"},
		{change: func(c *Config) { c.ID = raft.LocalAppendThread }, want: "id=18446744073709551615 is reserved"},
		{change: func(c *Config) { c.ID = raft.LocalApplyThread }, want: "id=18446744073709551614 is reserved"},
		{change: func(c *Config) { c.InflightBytes = 1 }, want: "inflight-bytes=1 must be at least append-size="},
		{change: func(c *Config) { c.InflightMsgs = 0 }, want: "inflight-messages=0 must be at least 1"},
	} {
		cfg := testConfig(1)
		test.change(&cfg)
		_, err := newCore(cfg, storage.NewMemory(), kv.State{}, &kvv1.Membership{}, time.Now())
		require.ErrorContains(t, err, test.want)
	}
}

// A small append-size must not slow down applying, which has its own limit.
func TestAppendSizeDoesNotThrottleApply(t *testing.T) {
	env := newTestCluster(t, 1, 5, 1)
	n := env.nodes[0]
	cfg := n.core.cfg
	cfg.AppendSize = 100
	cfg.PackSize = 0
	c, err := newCore(cfg, n.log, n.store.State(), n.store.Membership(), env.now)
	require.NoError(t, err)
	n.core = c
	env.bootstrap()
	const count = 50
	n.propose(count)
	n.advance()
	for len(n.appends) > 0 {
		n.append()
	}
	queued := 0 // nothing has been applied yet
	for _, task := range n.applies {
		queued += len(task.entries)
	}
	assert.Equal(t, count, queued, "committed entries handed to the store")
	n.runUntilIdle()
	assert.Len(t, env.acked, count)
}

// deliverOnly delivers the messages of the given types and drops all others. Appends become
// durable, but nothing is applied.
func (env *testCluster) deliverOnly(types ...raftpb.MessageType) {
	for {
		for _, n := range env.nodes {
			for len(n.appends) > 0 {
				n.append()
			}
		}
		i := slices.IndexFunc(env.inFlight, func(m *raftpb.Message) bool { return slices.Contains(types, m.GetType()) })
		if i < 0 {
			env.inFlight = nil
			return
		}
		env.deliver(i)
	}
}

// Until a new leader has applied the entries of earlier terms, Raft silently replaces every
// configuration change with an empty entry.
func TestSilentlyDroppedChangeIsRetried(t *testing.T) {
	env := formedCluster(t, 3)
	old := env.nodes[0]
	next := env.nodes[1]
	old.propose(1)
	old.advance()
	env.deliverOnly(raftpb.MsgApp) // node 2 has the entry, but does not know that it is committed
	next.stepTimeoutNow(old.core.term)
	next.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	require.Equal(t, raft.StateLeader, next.core.role, "node 2: %+v", next.core.Status())
	require.Equal(t, next.core.committed, next.core.applied)

	var result changeResult
	next.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), result.done)
	next.advance()
	assert.Zero(t, result.calls, "the change completed before it could be proposed: %v", result.err)

	// Once those entries are applied, Raft accepts the change.
	env.settle()
	env.settle()
	env.settle()
	assert.Equal(t, changeResult{calls: 1}, result)
	assert.Len(t, next.core.membership.GetVoters(), 2)
}

// Canceling a change that was rejected or has finished has no effect, whether or not another change
// is in progress.
func TestCancelFinishedChange(t *testing.T) {
	env := bootstrappedCluster(t, 2)
	c := env.nodes[0].core
	var results []error
	record := func(_ *kvv1.Membership, err error) { results = append(results, err) }

	rejected := c.ChangeMembership(RemoveNode(1), record)
	c.CancelChange(rejected, errors.New("canceled"))
	require.Len(t, results, 1)
	require.ErrorIs(t, results[0], ErrRejected)

	finished := c.ChangeMembership(AddLearner(env.nodes[1].member()), record)
	env.settle()
	c.ChangeMembership(SetVoters([]uint64{1, 2}, false), record)
	c.CancelChange(finished, errors.New("canceled"))
	env.settle()
	require.Equal(t, []error{nil, nil}, results[1:])
}

// An existing member with a new incarnation is rejected even if its ID and addresses match, because
// it has forgotten its votes.
func TestMemberWithNewIncarnationIsRejected(t *testing.T) {
	env := formedCluster(t, 3)
	for _, n := range env.nodes[1:] {
		member := n.member()
		var result changeResult
		env.nodes[0].core.ChangeMembership(AddLearner(member), result.done)
		assert.NoError(t, result.err, "node %d", n.id)

		member.Incarnation++
		env.nodes[0].core.ChangeMembership(AddLearner(member), result.done)
		assert.ErrorIs(t, result.err, ErrRejected)
		assert.ErrorContains(t, result.err, fmt.Sprintf("remove node %d and add it again under a new ID", n.id))
	}
}

// Raft does not campaign while a configuration change is waiting to be applied, and MsgTimeoutNow
// is sent only once. The message must therefore be deferred until the change is applied.
func TestTransferWaitsForUnappliedChange(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	transferee := env.nodes[1]
	leader.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), func(*kvv1.Membership, error) {})
	leader.advance()
	env.deliverOnly(raftpb.MsgApp, raftpb.MsgAppResp)
	env.now = env.now.Add(2 * commitDelay)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	require.NotEqual(t, transferee.core.applied, transferee.core.committed, "nothing is waiting to be applied")
	transferee.stepTimeoutNow(leader.core.term)
	transferee.advance()
	assert.Equal(t, raft.StateFollower, transferee.core.role, "role before the change is applied")
	transferee.runUntilIdle()
	assert.Equal(t, raft.StateCandidate, transferee.core.role, "role after the change is applied")
}

// A command that reaches Raft just after the node has lost leadership must fail with a definite
// outcome. By default, Raft would forward it to the new leader and never report the outcome.
func TestProposalRacingWithStepDown(t *testing.T) {
	env := formedCluster(t, 3)
	old := env.nodes[0]
	old.core.Step(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(),
		From: new(uint64(2)),
		To:   new(uint64(1)),
		Term: new(old.core.term + 1),
	})
	old.propose(1) // in the same batch of events, so the core still believes that it leads
	old.advance()
	for _, m := range env.inFlight {
		assert.NotEqual(t, raftpb.MsgProp, m.GetType(), "forwarded: %v", raft.DescribeMessage(m, describeEntry))
	}
	assert.Len(t, env.rejected, 1)
	assert.Zero(t, env.unknown)
}

// Raft may silently drop a ReadIndex request. Each retry needs its own context, because a late
// response to an earlier attempt does not cover the writes in between.
func TestReadAttemptsUseUniqueContexts(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[1]
	n.core.Read(n.newRead(0), 0)
	n.advance()
	attempts := make(map[string]bool)
	for tick := 0; len(attempts) < 3; tick++ {
		require.NotEqual(t, 3*n.core.cfg.ElectionTicks, tick, "saw only %d contexts in %d ticks", len(attempts), tick)
		for _, m := range env.inFlight {
			if m.GetType() == raftpb.MsgReadIndex {
				context := string(m.GetEntries()[0].GetData())
				require.False(t, attempts[context], "context %x was reused", context)
				attempts[context] = true
			}
		}
		env.inFlight = nil // the leader never receives the request
		n.core.Tick()
		n.advance()
	}
	env.healAndVerify()
}

// A restarted node numbers its ReadIndex rounds from 1 again. It must ignore a late response to a
// round from before the restart, which does not cover the writes in between.
func TestReadResponseFromBeforeRestart(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	n := env.nodes[1]
	n.core.Read(n.newRead(0), 0)
	n.advance()
	var response *raftpb.Message
	for len(env.inFlight) > 0 {
		if m := env.inFlight[0]; m.GetType() == raftpb.MsgReadIndexResp {
			response = m // delay it until after the restart
			env.inFlight = env.inFlight[1:]
			continue
		}
		env.deliver(0)
	}
	require.NotNil(t, response, "the leader did not respond")
	n.runUntilIdle()
	n.restart()
	n.runUntilIdle()
	leader.core.Tick() // the heartbeat tells node 2 who the leader is
	leader.propose(1)
	leader.runUntilIdle()
	env.deliverOnly(raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgApp, raftpb.MsgAppResp)
	leader.runUntilIdle()
	require.Len(t, env.acked, 1)
	require.Equal(t, leader.id, n.core.leader)
	n.core.Read(n.newRead(env.maxRevisionSeen), 0)
	n.advance()
	n.core.Step(response)
	n.advance()
	assert.Zero(t, env.readsDone, "a response from before the restart completed a new read")
	env.healAndVerify()
	assert.EqualValues(t, 1, env.readsDone)
}

// Raft copies a MsgSnap several times, so the message must only carry metadata.
func TestSnapshotMessageIsADescriptor(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	n := env.nodes[0]
	for range 100 {
		n.propose(1)
		n.runUntilIdle()
	}
	_, err := n.core.snapshots.Snapshot()
	assert.ErrorIs(t, err, raft.ErrSnapshotTemporarilyUnavailable, "the Raft goroutine must not create the snapshot")

	n.runUntilIdle()
	snap, err := n.core.snapshots.Snapshot()
	require.NoError(t, err)
	require.Empty(t, snap.GetData())
	require.Equal(t, n.store.State().Index, snap.GetMetadata().GetIndex(), snap)
}

// An entry that a node proposed before it restarted must not complete a write submitted afterward.
func TestEntryFromBeforeRestartCompletesNoWaiter(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[0]
	n.propose(1)
	n.advance()
	env.deliverOnly(raftpb.MsgApp) // the entry is in all logs, but not committed
	n.restart()
	n.runUntilIdle()
	n.core.cfg.PackSize = 0
	n.core.Step(&raftpb.Message{ // a transfer overrides the promise not to vote
		Type: raftpb.MsgTimeoutNow.Enum(),
		From: new(uint64(2)),
		To:   new(uint64(1)),
		Term: new(n.core.term),
	})
	n.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	last, err := n.log.LastIndex()
	require.NoError(t, err)
	require.Equal(t, raft.StateLeader, n.core.role)
	require.Equal(t, last, n.core.committed+2, "the entry from before the restart must still be uncommitted")

	n.propose(2)
	n.advance()
	env.healAndVerify()
	assert.Len(t, env.acked, 2)
	for key, index := range env.acked {
		assert.Greater(t, index, last, "the write of %s was matched with an entry from before the restart", key)
	}
}

// Forged messages from followers may acknowledge things that the leader never sent. The leader must
// neither trust them nor panic.
func TestForgedAcknowledgments(t *testing.T) {
	readRound := func(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }
	for name, forge := range map[string]func(*raftpb.Message){
		"unknown read round": func(m *raftpb.Message) {
			m.Type = raftpb.MsgHeartbeatResp.Enum()
			m.Context = readRound(1)
		},
		"maximum read round": func(m *raftpb.Message) {
			m.Type = raftpb.MsgHeartbeatResp.Enum()
			m.Context = readRound(math.MaxUint64)
		},
		"index beyond the log": func(m *raftpb.Message) {
			m.Type = raftpb.MsgAppResp.Enum()
			m.Index = new(uint64(1 << 60))
		},
		"maximum index": func(m *raftpb.Message) {
			m.Type = raftpb.MsgAppResp.Enum()
			m.Index = new(uint64(math.MaxUint64))
		},
		"rejection beyond the log": func(m *raftpb.Message) {
			m.Type = raftpb.MsgAppResp.Enum()
			m.Index = new(uint64(1 << 60))
			m.Reject = new(true)
			m.RejectHint = new(uint64(1 << 60))
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := formedCluster(t, 3)
			env.forgesMessages = true
			leader := env.nodes[0]
			before := leader.core.committed
			rejectedBefore := leader.core.counters.MessagesRejected
			for _, from := range []uint64{2, 3} {
				m := &raftpb.Message{From: &from, To: new(uint64(1)), Term: new(leader.core.term)}
				forge(m)
				leader.core.Step(m)
				leader.advance()
			}
			assert.Equal(t, before, leader.core.committed)
			t.Logf("rejected %d messages", leader.core.counters.MessagesRejected-rejectedBefore)
			leader.propose(1)
			leader.read()
			leader.advance()
			env.settle()
			env.healAndVerify()
			assert.Len(t, env.acked, 1)
			assert.EqualValues(t, 1, env.readsDone)
		})
	}
}

// Every file, test and transcript that the pages on pitfalls and architecture refer to must exist.
func TestPitfallReferencesExist(t *testing.T) {
	testutil.SkipIfShort(t)
	const root = "../../.."
	var text []byte
	for _, name := range []string{"pitfalls.md", "architecture.md"} {
		page, err := os.ReadFile(filepath.Join(root, "docs", name))
		require.NoError(t, err)
		text = append(text, page...)
	}
	tests := make(map[string]bool)
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`)
	for _, pattern := range []string{
		"kv/*_test.go", "kv/*/*_test.go", "kv/internal/*/*_test.go", "transport/*_test.go", "bench/cluster/*_test.go",
	} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		require.NoError(t, err)
		for _, file := range files {
			code, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, m := range declared.FindAllSubmatch(code, -1) {
				tests[string(m[1])] = true
			}
		}
	}
	references := 0
	for _, m := range regexp.MustCompile("`([^`\\s]+)`").FindAllSubmatch(text, -1) {
		name := string(m[1])
		var exists bool
		switch {
		case name == ".txt":
			continue
		case strings.HasPrefix(name, "Test"), strings.HasPrefix(name, "Benchmark"):
			exists = tests[name]
		case strings.HasSuffix(name, ".txt"):
			_, err := os.Stat(filepath.Join("testdata", name))
			exists = err == nil
		case strings.HasSuffix(name, ".go"):
			_, err := os.Stat(filepath.Join(root, name))
			exists = err == nil
		default:
			continue
		}
		references++
		assert.True(t, exists, "the documentation refers to %s, which does not exist", name)
	}
	assert.GreaterOrEqual(t, references, 20, "number of references found")
}

// A removed leader exits as soon as another node leads. That node must know of the removal by then,
// even if MsgTimeoutNow overtook the commit. Otherwise it could not commit anything without the
// removed node.
func TestTransfereeKnowsLeaderWasRemoved(t *testing.T) {
	env := bootstrappedCluster(t, 2)
	first := env.nodes[0]
	second := env.nodes[1]
	removalDone := false
	changed := func(_ *kvv1.Membership, err error) {
		removalDone = true
		if err != nil {
			t.Error(err)
		}
	}
	first.core.ChangeMembership(AddLearner(second.member()), changed)
	env.settle()
	first.core.ChangeMembership(SetVoters([]uint64{1, 2}, false), changed)
	env.settle()
	removalDone = false
	first.core.ChangeMembership(SetVoters([]uint64{2}, false), changed)
	for tick := 0; !removalDone && tick < 100; tick++ {
		first.core.Tick()
		first.runUntilIdle()
		for len(env.inFlight) > 0 && !removalDone {
			// Let MsgTimeoutNow overtake all other messages.
			isTimeoutNow := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgTimeoutNow }
			env.deliver(max(0, slices.IndexFunc(env.inFlight, isTimeoutNow)))
			first.runUntilIdle()
			second.runUntilIdle()
		}
	}
	env.partitioned = first.id
	env.settle()
	second.propose(1)
	env.settle()
	require.True(t, removalDone, "the removal did not complete")
	require.Len(t, env.acked, 1, "the remaining node cannot commit: %+v", second.core.Status())
}

// MsgTimeoutNow may overtake the append that commits a configuration change. The transferee must
// still wait for the change before it campaigns.
func TestTimeoutNowOvertakesCommit(t *testing.T) {
	env := formedCluster(t, 3)
	leader := env.nodes[0]
	transferee := env.nodes[1]
	leader.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), func(*kvv1.Membership, error) {})
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	index, _ := transferee.log.LastIndex() // never fails
	term := transferee.core.term
	transferee.core.Step(&raftpb.Message{
		Type:   raftpb.MsgTimeoutNow.Enum(),
		From:   new(uint64(1)),
		To:     new(uint64(2)),
		Term:   new(term),
		Commit: new(index),
	})
	transferee.advance()
	assert.Equal(t, raft.StateFollower, transferee.core.role, "role before the change is committed")
	env.settle()
	assert.NotEqual(t, term, transferee.core.term, "the transferee never campaigned: %+v", transferee.core.Status())
}

// A leader applies a change of voters and loses leadership before the other nodes know that it is
// committed. If it then fails, they may need the votes of removed nodes. The outcome is therefore
// unknown, and the caller has to retry on the next leader.
func TestChangeKnownOnlyToFormerLeader(t *testing.T) {
	env := formedCluster(t, 4)
	leader := env.nodes[env.leader()-1]
	var result changeResult
	leader.core.ChangeMembership(RemoveNode(leader.id%3+1), result.done)
	leader.runUntilIdle()
	for before := leader.core.confIndex; leader.core.confIndex == before; { // until the change is committed
		for _, n := range env.nodes {
			n.append()
		}
		env.deliver(0)
	}
	leader.runUntilIdle()
	require.Zero(t, result.calls, "the change completed before the other nodes knew of it: %v", result.err)

	leader.core.Step(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(),
		From: new((leader.id+1)%3 + 1),
		To:   new(leader.id),
		Term: new(leader.core.term + 1),
	})
	leader.advance()
	require.Equal(t, 1, result.calls)
	require.ErrorIs(t, result.err, ErrUnknownOutcome)
}

// A leader loses leadership in a joint configuration, and the next leader completes the change. The
// former leader cannot tell whether a quorum knows that, so it reports an unknown outcome.
func TestChangeFinishedByNextLeader(t *testing.T) {
	env := formedCluster(t, 4)
	former := env.nodes[env.leader()-1]
	var result changeResult
	former.core.ChangeMembership(SetVoters([]uint64{former.id, former.id%3 + 1, 4}, true), result.done)
	for former.runUntilIdle(); !isJoint(former.core.membership); former.runUntilIdle() {
		env.deliver(0)
		for _, n := range env.nodes {
			n.append()
		}
	}
	env.inFlight = nil // drop this leader's proposal to leave the joint configuration
	next := env.nodes[former.id%3]
	next.stepTimeoutNow(former.core.term)
	env.settle()
	env.settle()
	assert.Equal(t, 1, result.calls, "status: %+v", former.core.Status())
	assert.ErrorIs(t, result.err, ErrUnknownOutcome)
}

// A new leader that has applied a change cannot tell whether the other nodes have. It only reports
// the change as complete once an entry of its own term is committed.
func TestChangeAlreadyAppliedByNewLeader(t *testing.T) {
	env := formedCluster(t, 3)
	former := env.nodes[0]
	next := env.nodes[1]
	former.core.ChangeMembership(RemoveNode(3), func(*kvv1.Membership, error) {})
	env.settle()
	next.stepTimeoutNow(former.core.term)
	next.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	require.Equal(t, raft.StateLeader, next.core.role)

	var result changeResult
	next.core.ChangeMembership(RemoveNode(3), result.done)
	next.advance()
	assert.Zero(t, result.calls, "the change completed before the other nodes could know of it")
	env.settle()
	assert.Equal(t, changeResult{calls: 1}, result)
}

// The leader gives up its vote and crashes. Node 2, now the only voter, has a shorter log and does
// not know that the change is committed. It must still be able to win an election.
func TestElectionAfterTheFormerVoterCrashed(t *testing.T) {
	done := func(*kvv1.Membership, error) {}
	for name, change := range map[string]func(*core){
		"joint":  func(c *core) { c.ChangeMembership(SetVoters([]uint64{2}, true), done) },
		"simple": func(c *core) { c.ChangeMembership(RemoveNode(1), done) },
	} {
		t.Run(name, func(t *testing.T) {
			env := bootstrappedCluster(t, 2)
			first := env.nodes[0]
			second := env.nodes[1]
			first.core.ChangeMembership(AddLearner(second.member()), done)
			env.settle()
			first.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), done)
			env.settle()
			change(first.core)
			first.runUntilIdle()
			for slices.Contains(first.core.membership.GetVoters(), 1) || isJoint(first.core.membership) {
				env.deliver(0)
				first.runUntilIdle()
				second.runUntilIdle()
			}
			env.inFlight = nil // node 2 never learns of the commit
			first.restart()
			first.runUntilIdle()
			for range 20 {
				env.settle()
			}
			second.propose(1)
			env.settle()
			assert.Len(t, env.acked, 1, "nothing was committed: %+v, %+v", first.core.Status(), second.core.Status())
		})
	}
}

// A vote rejection with a commit hint must not abort an election that the other votes can win.
func TestCommitHintDoesNotAbortElection(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[2]
	leader := env.nodes[0]
	leader.propose(1)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	n.runUntilIdle()
	index, _ := n.log.LastIndex() // never fails
	term := n.core.term
	respond := func(kind raftpb.MessageType, from uint64, hint *raftpb.Message) {
		m := &raftpb.Message{Type: kind.Enum(), From: new(from), To: new(n.id), Term: new(term + 1)}
		if hint != nil {
			m.Reject = new(true)
			m.Commit = hint.Commit
			m.LogTerm = hint.LogTerm
		}
		n.core.Step(m)
		n.runUntilIdle()
	}
	require.NoError(t, n.core.rn.Campaign())
	n.runUntilIdle()
	respond(raftpb.MsgPreVoteResp, 2, nil)
	respond(raftpb.MsgVoteResp, 1, &raftpb.Message{Commit: new(index), LogTerm: new(term)})
	n.core.Tick()
	n.runUntilIdle()
	respond(raftpb.MsgVoteResp, 2, nil)
	assert.Equal(t, raft.StateLeader, n.core.rn.BasicStatus().RaftState, "role with two of three votes")
}

// Node 3 has an entry that a later leader overwrites, and the overwrite is not durable yet. Neither
// a commit hint that the node sends nor one that it receives may commit the old entry.
func TestCommitHintWhileEntryIsOverwritten(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[2]
	leader := env.nodes[0]
	leader.propose(1)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	n.runUntilIdle()
	index, _ := n.log.LastIndex() // never fails
	replaced := n.core.term
	term := n.core.term + 1
	step := func(m *raftpb.Message) {
		m.From = new(uint64(2))
		m.To = new(n.id)
		m.Term = new(term)
		n.core.Step(m)
		n.advance()
	}
	step(&raftpb.Message{Type: raftpb.MsgVote.Enum(), Context: campaignTransfer})
	replace := func(commit uint64) {
		step(&raftpb.Message{
			Type:    raftpb.MsgApp.Enum(),
			Index:   new(index - 1),
			LogTerm: new(replaced),
			Commit:  new(commit),
			Entries: []*raftpb.Entry{{Index: new(index), Term: new(term)}},
		})
	}
	replace(index - 1)
	for n.core.role == raft.StateFollower {
		n.core.Tick()
		n.advance()
	}
	step(&raftpb.Message{
		Type:    raftpb.MsgPreVoteResp.Enum(),
		Reject:  new(true),
		Commit:  new(index),
		LogTerm: new(replaced),
	})
	n.core.Tick()
	commit := n.core.rn.BasicStatus().GetCommit()
	assert.Equal(t, index-1, commit, "a hint for term %d committed an entry of term %d", replaced, term)

	replace(index)
	n.append()
	for _, m := range env.inFlight {
		if m.GetType() == raftpb.MsgVoteResp && m.GetCommit() == index && m.GetLogTerm() != term {
			t.Errorf("sent a commit hint for index %d with term %d, want term %d", index, m.GetLogTerm(), term)
		}
	}
}

// Comments cite pitfalls by their titles in docs/pitfalls.md. Each title must exist, and its section
// links to exactly those files of raftkv and the transport that cite it.
func TestPitfallCitationsMatchDocs(t *testing.T) {
	repository := os.DirFS("../../..")
	cited := citedPitfalls(t, repository)
	require.NotEmpty(t, cited, "the pattern finds no citations")

	text, err := fs.ReadFile(repository, "docs/pitfalls.md")
	require.NoError(t, err)
	codeLinkPattern := regexp.MustCompile(`\]\(\.\./(\S+\.go)\)`)
	needsNoLink := func(file string) bool {
		return strings.HasPrefix(file, "bench/") || strings.HasSuffix(file, "_test.go")
	}
	for _, section := range strings.Split(string(text), "\n### ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		var linked []string
		for _, link := range codeLinkPattern.FindAllStringSubmatch(section, -1) {
			linked = append(linked, link[1])
		}
		assert.ElementsMatch(t, slices.DeleteFunc(cited[title], needsNoLink), linked, "files that cite %q", title)
		delete(cited, title)
	}
	assert.Empty(t, cited, "cited pitfalls that docs/pitfalls.md does not list")
}

// citedPitfalls returns the files whose comments cite each title.
func citedPitfalls(t *testing.T, repository fs.FS) map[string][]string {
	t.Helper()
	var (
		commentStartPattern = regexp.MustCompile(`\n\s*(?://|#)\s*`)
		citationPattern     = regexp.MustCompile(`\(pitfalls?\s[^)]*\)`)
		titlePattern        = regexp.MustCompile(`"([^"]+)"`)
	)
	cited := make(map[string][]string)
	for _, pattern := range []string{
		"kv/node/*.go", "kv/internal/*/*.go", "transport/*.go",
		"bench/cluster/*.go", "bench/stores/etcdraft/*.go", "bench/internal/experiment/experiments/*.yaml",
	} {
		files, err := fs.Glob(repository, pattern)
		require.NoError(t, err)
		for _, file := range files {
			code, err := fs.ReadFile(repository, file)
			require.NoError(t, err)
			unwrapped := commentStartPattern.ReplaceAllString(string(code), " ")
			for _, citation := range citationPattern.FindAllString(unwrapped, -1) {
				titles := titlePattern.FindAllStringSubmatch(citation, -1)
				assert.NotEmpty(t, titles, "%s: %s has no title in quotes", file, citation)
				for _, match := range titles {
					if title := match[1]; !slices.Contains(cited[title], file) {
						cited[title] = append(cited[title], file)
					}
				}
			}
		}
	}
	return cited
}
