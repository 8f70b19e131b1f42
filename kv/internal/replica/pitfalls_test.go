package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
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

// Each test in this file fails without one of the precautions that docs/architecture.md
// lists.

// Raft panics on invalid settings, so they are refused first.
func TestInvalidConfigIsRejected(t *testing.T) {
	for _, test := range []struct {
		change func(*Config)
		want   string
	}{
		{func(c *Config) { c.ElectionTicks = 1 }, "election-ticks 1 must be at least 2"},
		{func(c *Config) { c.ID = 0 }, "id 0 is reserved"},
		{func(c *Config) { c.ID = raft.LocalAppendThread }, "id 18446744073709551615 is reserved"},
		{func(c *Config) { c.ID = raft.LocalApplyThread }, "id 18446744073709551614 is reserved"},
		{func(c *Config) { c.InflightMsgs = 0 }, "inflight-messages 0 must be at least 1"},
	} {
		cfg := testConfig(1)
		test.change(&cfg)
		_, err := newCore(cfg, storage.NewMemory(), kv.State{}, &kvv1.Membership{}, time.Now())
		require.Error(t, err)
		require.Contains(t, err.Error(), test.want)
	}
}

// A small append-size must not slow down applying, which has a limit of its own.
func TestAppendSizeDoesNotThrottleApply(t *testing.T) {
	env := newTestCluster(t, 1, 5, 1)
	n := env.nodes[0]
	cfg := n.core.cfg
	cfg.AppendSize, cfg.PackSize = 100, 0
	core, err := newCore(cfg, n.log, n.store.State(), n.store.Membership(), env.now)
	require.NoError(t, err)
	n.core = core
	env.bootstrap()
	const count = 50
	n.propose(count)
	n.advance()
	for len(n.appends) > 0 {
		n.append()
	}
	handed := 0 // although none has been applied
	for _, task := range n.applies {
		handed += len(task.entries)
	}
	assert.EqualValues(t, count, handed, "%d of %d committed entries are handed out to be applied", handed, count)
	n.runUntilIdle()
	assert.Len(t, env.acked, count)
}

// deliverOnly delivers messages of the given types and loses all others. Appends become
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

// Raft silently replaces a configuration change that it refuses with an empty entry. It
// refuses every change until a new leader has applied the log of earlier terms.
func TestSilentlyDroppedChangeIsRetried(t *testing.T) {
	env := formedCluster(t, 3)
	old, next := env.nodes[0], env.nodes[1]
	old.propose(1)
	old.advance()
	env.deliverOnly(raftpb.MsgApp) // node 2 has the entry, but does not know that it is committed
	next.stepTimeoutNow(old.core.term)
	next.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	require.Equal(t, raft.StateLeader, next.core.role, "node 2: %+v", next.core.Status())
	require.Equal(t, next.core.committed, next.core.applied)
	var result error
	calls := 0
	next.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), func(_ *kvv1.Membership, err error) { calls, result = calls+1, err })
	next.advance()
	assert.Equal(t, 0, calls, "heard %d times before it can be proposed: %v", calls, result)
	// After applying that log, raft accepts the change.
	env.settle()
	env.settle()
	env.settle()
	if calls != 1 || result != nil || len(next.core.membership.GetVoters()) != 2 {
		t.Errorf("afterwards: heard %d times: %v, voters %v", calls, result, next.core.membership.GetVoters())
	}
}

// A caller may give up a change that was refused or is done, when no change is under way or another caller's.
func TestCancelFinishedChange(t *testing.T) {
	env := bootstrappedCluster(t, 2)
	c, calls := env.nodes[0].core, []error{}
	hear := func(_ *kvv1.Membership, err error) { calls = append(calls, err) }
	refused := c.ChangeMembership(RemoveNode(1), hear)
	c.CancelChange(refused, errors.New("given up"))
	require.Len(t, calls, 1)
	require.ErrorIs(t, calls[0], ErrRejected)
	done := c.ChangeMembership(AddLearner(env.nodes[1].member()), hear)
	env.settle()
	c.ChangeMembership(SetVoters([]uint64{1, 2}, false), hear)
	c.CancelChange(done, errors.New("given up"))
	env.settle()
	require.Equal(t, []error{nil, nil}, calls[1:])
}

// A known member with a new incarnation is refused, even if its id and addresses match.
// It has forgotten its votes.
func TestMemberWithNewIncarnationIsRejected(t *testing.T) {
	env := formedCluster(t, 3)
	for _, n := range env.nodes[1:] {
		again := n.member()
		var result error
		env.nodes[0].core.ChangeMembership(AddLearner(again), func(_ *kvv1.Membership, err error) { result = err })
		assert.NoError(t, result, n.id)
		again.Incarnation++
		env.nodes[0].core.ChangeMembership(AddLearner(again), func(_ *kvv1.Membership, err error) { result = err })
		if want := fmt.Sprintf("remove node %d, add it again under a new id", n.id); !errors.Is(result, ErrRejected) || !strings.Contains(fmt.Sprint(result), want) {
			t.Errorf("node %d with another memory: %v, want %q", n.id, result, want)
		}
	}
}

// Raft does not campaign while it has a configuration change to apply, and MsgTimeoutNow
// arrives only once. So the message must wait for the change.
func TestTransferWaitsForUnappliedChange(t *testing.T) {
	env := formedCluster(t, 3)
	leader, transferee := env.nodes[0], env.nodes[1]
	leader.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), func(*kvv1.Membership, error) {})
	leader.advance()
	env.deliverOnly(raftpb.MsgApp, raftpb.MsgAppResp)
	env.now = env.now.Add(2 * commitDelay)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	require.NotEqual(t, transferee.core.applied, transferee.core.committed, "nothing waits to be applied")
	transferee.stepTimeoutNow(leader.core.term)
	transferee.advance()
	assert.Equal(t, raft.StateFollower, transferee.core.role, "campaigns with a change not applied")
	transferee.runUntilIdle()
	assert.Equal(t, raft.StateCandidate, transferee.core.role, "does not campaign when all is applied")
}

// A command may reach raft just after the loss of leadership. It fails with a certain
// outcome. Raft would forward it by default and never report the outcome.
func TestProposalRacingWithStepDown(t *testing.T) {
	env := formedCluster(t, 3)
	old := env.nodes[0]
	old.core.Step(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(old.core.term + 1),
	})
	old.propose(1) // in the same batch of events, so the core does not know yet
	old.advance()
	for _, m := range env.inFlight {
		assert.NotEqual(t, raftpb.MsgProp, m.GetType(), "forwarded: %v", raft.DescribeMessage(m, describeEntry))
	}
	assert.Len(t, env.rejected, 1)
	assert.Zero(t, env.unknown)
}

// Raft may silently drop a ReadIndex request. Each attempt has its own context, because a
// late answer to an earlier attempt does not cover the writes in between.
func TestReadAttemptsUseUniqueContexts(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[1]
	n.core.Read(&checkedRead{n, env.newWaiter(), 0})
	n.advance()
	attempts := make(map[string]bool)
	for tick := 0; len(attempts) < 3; tick++ {
		require.NotEqual(t, 3*n.core.cfg.ElectionTicks, tick, "%d contexts in %d ticks", len(attempts), tick)
		for _, m := range env.inFlight {
			if m.GetType() == raftpb.MsgReadIndex {
				context := string(m.GetEntries()[0].GetData())
				require.False(t, attempts[context], "context %x a second time", context)
				attempts[context] = true
			}
		}
		env.inFlight = nil // the leader never receives it
		n.core.Tick()
		n.advance()
	}
	env.healAndVerify()
}

// A restarted node numbers its reads from 1 again. A late answer to its former run does
// not cover the writes in between.
func TestReadResponseFromBeforeRestart(t *testing.T) {
	env := formedCluster(t, 3)
	leader, n := env.nodes[0], env.nodes[1]
	n.core.Read(&checkedRead{n, env.newWaiter(), 0})
	n.advance()
	var response *raftpb.Message
	for len(env.inFlight) > 0 {
		if m := env.inFlight[0]; m.GetType() == raftpb.MsgReadIndexResp {
			response, env.inFlight = m, env.inFlight[1:] // hold back the answer
			continue
		}
		env.deliver(0)
	}
	require.NotNil(t, response, "the leader did not answer")
	n.runUntilIdle()
	n.restart()
	n.runUntilIdle()
	leader.core.Tick() // its heartbeat names the leader to node 2
	leader.propose(1)
	leader.runUntilIdle()
	env.deliverOnly(raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgApp, raftpb.MsgAppResp)
	leader.runUntilIdle()
	require.Len(t, env.acked, 1)
	require.Equal(t, leader.id, n.core.leader)
	n.core.Read(&checkedRead{n, env.newWaiter(), env.maxRevisionSeen})
	n.advance()
	n.core.Step(response)
	n.advance()
	assert.LessOrEqual(t, env.readsDone, 0, "an answer to the former run's read was taken for this one's")
	env.healAndVerify()
	assert.EqualValues(t, 1, env.readsDone)
}

// Raft copies the contents of MsgSnap repeatedly, so the message only has metadata.
func TestSnapshotMessageIsADescriptor(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	n := env.nodes[0]
	for range 100 {
		n.propose(1)
		n.runUntilIdle()
	}
	if _, err := n.core.snapshots.Snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
		t.Errorf("made on the raft goroutine: %v", err)
	}
	n.runUntilIdle()
	snap, err := n.core.snapshots.Snapshot()
	require.NoError(t, err)
	require.LessOrEqual(t, len(snap.GetData()), 0, snap)
	require.Equal(t, n.store.State().Index, snap.GetMetadata().GetIndex(), snap)
}

// Entries that a node proposed before a restart must not complete its waiters.
func TestEntryFromBeforeRestartCompletesNoWaiter(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[0]
	n.propose(1)
	n.advance()
	env.deliverOnly(raftpb.MsgApp) // in all logs, but not committed
	n.restart()
	n.runUntilIdle()
	n.core.cfg.PackSize = 0
	n.core.Step(&raftpb.Message{ // promises don't hold back votes for it
		Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(n.core.term),
	})
	n.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	last, err := n.log.LastIndex()
	if err != nil || n.core.role != raft.StateLeader || n.core.committed+2 != last {
		t.Fatalf("not leading before the former run's entry is committed: %+v", n.core.Status())
	}
	n.propose(2)
	n.advance()
	env.healAndVerify()
	assert.Len(t, env.acked, 2)
	for key, index := range env.acked {
		if index <= last {
			t.Errorf("the write of %s is said to be entry %d, which the former run proposed", key, index)
		}
	}
}

// Forged messages in the name of followers acknowledge things that the leader never sent.
// The leader must neither believe them nor panic.
func TestForgedAcknowledgments(t *testing.T) {
	position := func(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }
	for name, forge := range map[string]func(*raftpb.Message){
		"a read confirmed that nobody asked for": func(m *raftpb.Message) {
			m.Type, m.Context = raftpb.MsgHeartbeatResp.Enum(), position(1)
		},
		"all reads confirmed": func(m *raftpb.Message) {
			m.Type, m.Context = raftpb.MsgHeartbeatResp.Enum(), position(math.MaxUint64)
		},
		"entries beyond the log": func(m *raftpb.Message) { m.Type, m.Index = raftpb.MsgAppResp.Enum(), new(uint64(1<<60)) },
		"all entries there can be": func(m *raftpb.Message) {
			m.Type, m.Index = raftpb.MsgAppResp.Enum(), new(uint64(math.MaxUint64))
		},
		"a rejection beyond the log": func(m *raftpb.Message) {
			m.Type, m.Index, m.Reject, m.RejectHint = raftpb.MsgAppResp.Enum(), new(uint64(1<<60)), new(true), new(uint64(1<<60))
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := formedCluster(t, 3)
			leader := env.nodes[0]
			before := leader.core.committed
			refused := leader.core.counters.MessagesRejected
			for _, from := range []uint64{2, 3} {
				m := &raftpb.Message{From: &from, To: new(uint64(1)), Term: new(leader.core.term)}
				forge(m)
				leader.core.Step(m)
				leader.advance()
			}
			assert.Equal(t, before, leader.core.committed)
			t.Logf("%d refused", leader.core.counters.MessagesRejected-refused)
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

// The files, tests and transcripts that docs/architecture.md names exist.
func TestPitfallReferencesExist(t *testing.T) {
	testutil.SkipIfShort(t)
	const root = "../../.."
	text, err := os.ReadFile(filepath.Join(root, "docs", "architecture.md"))
	require.NoError(t, err)
	tests := make(map[string]bool)
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`)
	for _, pattern := range []string{"kv/*_test.go", "kv/*/*_test.go", "kv/internal/*/*_test.go",
		"transport/*_test.go", "bench/cluster/*_test.go"} {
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
	named := 0
	for _, m := range regexp.MustCompile("`([^`\\s]+)`").FindAllSubmatch(text, -1) {
		name := string(m[1])
		var there bool
		switch {
		case name == "Test...", name == "name.txt":
			continue
		case strings.HasPrefix(name, "Test"), strings.HasPrefix(name, "Benchmark"):
			there = tests[name]
		case strings.HasSuffix(name, ".txt"):
			_, err := os.Stat(filepath.Join("testdata", name))
			there = err == nil
		case strings.HasSuffix(name, ".go"):
			_, err := os.Stat(filepath.Join(root, name))
			there = err == nil
		default:
			continue
		}
		if named++; !there {
			t.Errorf("docs/architecture.md names %s, which is not there", name)
		}
	}
	assert.GreaterOrEqual(t, named, 20, "only %d names found", named)
}

// A removed leader ends when another node leads. That node must know of the removal by
// then, even if MsgTimeoutNow arrived before the news. Otherwise it can't commit anything
// without the node that has gone.
func TestTransfereeKnowsLeaderWasRemoved(t *testing.T) {
	env := bootstrappedCluster(t, 2)
	first, second := env.nodes[0], env.nodes[1]
	gone := false
	changed := func(_ *kvv1.Membership, err error) {
		if gone = true; err != nil {
			t.Error(err)
		}
	}
	first.core.ChangeMembership(AddLearner(second.member()), changed)
	env.settle()
	first.core.ChangeMembership(SetVoters([]uint64{1, 2}, false), changed)
	env.settle()
	gone = false
	first.core.ChangeMembership(SetVoters([]uint64{2}, false), changed)
	for tick := 0; !gone && tick < 100; tick++ {
		first.core.Tick()
		first.runUntilIdle()
		for len(env.inFlight) > 0 && !gone {
			env.deliver(max(0, slices.IndexFunc(env.inFlight, func(m *raftpb.Message) bool {
				return m.GetType() == raftpb.MsgTimeoutNow
			})))
			first.runUntilIdle()
			second.runUntilIdle()
		}
	}
	env.partitioned = first.id
	env.settle()
	second.propose(1)
	if env.settle(); !gone || len(env.acked) != 1 {
		t.Fatalf("removed: %v; the node that is left commits nothing: %+v", gone, second.core.Status())
	}
}

// MsgTimeoutNow may overtake the append that tells of the commit of a change. The next leader
// waits for the change all the same.
func TestTimeoutNowOvertakesCommit(t *testing.T) {
	env := formedCluster(t, 3)
	leader, transferee := env.nodes[0], env.nodes[1]
	leader.core.ChangeMembership(SetVoters([]uint64{1, 2}, true), func(*kvv1.Membership, error) {})
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	index, _ := transferee.log.LastIndex() // never fails
	term := transferee.core.term
	transferee.core.Step(&raftpb.Message{
		Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(term), Commit: new(index),
	})
	transferee.advance()
	assert.Equal(t, raft.StateFollower, transferee.core.role, "campaigns without the change")
	if env.settle(); transferee.core.term == term {
		t.Errorf("never campaigns: %+v", transferee.core.Status())
	}
}

// A leader applies a change of voters and loses its leadership before others know the
// change. If it then dies, the others may need the votes of removed nodes. So the outcome is
// unknown, and asking the next leader settles it.
func TestChangeKnownOnlyToFormerLeader(t *testing.T) {
	env := formedCluster(t, 4)
	leader := env.nodes[env.leader()-1]
	var result error
	calls := 0
	leader.core.ChangeMembership(RemoveNode(leader.id%3+1), func(_ *kvv1.Membership, err error) { calls, result = calls+1, err })
	leader.runUntilIdle()
	for before := leader.core.confIndex; leader.core.confIndex == before; { // until it is committed
		for _, n := range env.nodes {
			n.append()
		}
		env.deliver(0)
	}
	leader.runUntilIdle()
	require.Equal(t, 0, calls, "done before others know: %v", result)
	leader.core.Step(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new((leader.id+1)%3 + 1), To: new(leader.id), Term: new(leader.core.term + 1),
	})
	leader.advance()
	require.Equal(t, 1, calls, "heard %d times", calls)
	require.ErrorIs(t, result, ErrUnknownOutcome, "heard %d times", calls)
}

// A leader loses its leadership in a joint configuration, which the next leader ends. The former
// leader can't know whether a majority has heard of the end.
func TestChangeFinishedByNextLeader(t *testing.T) {
	env := formedCluster(t, 4)
	former := env.nodes[env.leader()-1]
	var result error
	calls := 0
	former.core.ChangeMembership(SetVoters([]uint64{former.id, former.id%3 + 1, 4}, true), func(_ *kvv1.Membership, err error) { calls, result = calls+1, err })
	for former.runUntilIdle(); !isJoint(former.core.membership); former.runUntilIdle() {
		env.deliver(0)
		for _, n := range env.nodes {
			n.append()
		}
	}
	env.inFlight = nil // the others don't hear of the end that this leader proposes
	next := env.nodes[former.id%3]
	next.stepTimeoutNow(former.core.term)
	env.settle()
	env.settle()
	assert.EqualValues(t, 1, calls, former.core.Status())
	assert.ErrorIs(t, result, ErrUnknownOutcome)
}

// A new leader that has applied a change doesn't know whether others have. It reports the
// change as done when an entry of its own term is committed.
func TestChangeAlreadyAppliedByNewLeader(t *testing.T) {
	env := formedCluster(t, 3)
	former, next := env.nodes[0], env.nodes[1]
	former.core.ChangeMembership(RemoveNode(3), func(*kvv1.Membership, error) {})
	env.settle()
	next.stepTimeoutNow(former.core.term)
	next.advance()
	env.deliverOnly(raftpb.MsgVote, raftpb.MsgVoteResp)
	require.Equal(t, raft.StateLeader, next.core.role)
	calls := 0
	next.core.ChangeMembership(RemoveNode(3), func(_ *kvv1.Membership, err error) {
		if calls++; err != nil {
			t.Error(err)
		}
	})
	if next.advance(); calls != 0 {
		t.Error("done before the others can know")
	}
	if env.settle(); calls != 1 {
		t.Errorf("heard %d times", calls)
	}
}

// The leader gives up its vote and crashes. Node 2, the only voter now, does not know that
// the change is committed, and its log is shorter. It must be able to lead all the same.
func TestElectionAfterTheFormerVoterCrashed(t *testing.T) {
	done := func(*kvv1.Membership, error) {}
	for name, change := range map[string]func(*core){
		"joint":  func(c *core) { c.ChangeMembership(SetVoters([]uint64{2}, true), done) },
		"simple": func(c *core) { c.ChangeMembership(RemoveNode(1), done) },
	} {
		t.Run(name, func(t *testing.T) {
			env := bootstrappedCluster(t, 2)
			first, second := env.nodes[0], env.nodes[1]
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
			env.inFlight = nil // node 2 never hears of the commit
			first.restart()
			first.runUntilIdle()
			for range 20 {
				env.settle()
			}
			second.propose(1)
			if env.settle(); len(env.acked) != 1 {
				t.Errorf("nothing is committed: %+v, %+v", first.core.Status(), second.core.Status())
			}
		})
	}
}

// A refused vote does not end a candidacy that the other votes can win.
func TestCommitHintDoesNotAbortElection(t *testing.T) {
	env := formedCluster(t, 3)
	n, leader := env.nodes[2], env.nodes[0]
	leader.propose(1)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	n.runUntilIdle()
	index, _ := n.log.LastIndex() // never fails
	term := n.core.term
	response := func(kind raftpb.MessageType, from uint64, refused *raftpb.Message) {
		m := &raftpb.Message{Type: kind.Enum(), From: new(from), To: new(n.id), Term: new(term + 1)}
		if refused != nil {
			m.Reject, m.Commit, m.LogTerm = new(true), refused.Commit, refused.LogTerm
		}
		n.core.Step(m)
		n.runUntilIdle()
	}
	require.NoError(t, n.core.rn.Campaign())
	n.runUntilIdle()
	response(raftpb.MsgPreVoteResp, 2, nil)
	response(raftpb.MsgVoteResp, 1, &raftpb.Message{Commit: new(index), LogTerm: new(term)})
	n.core.Tick()
	n.runUntilIdle()
	response(raftpb.MsgVoteResp, 2, nil)
	got := n.core.rn.BasicStatus().RaftState
	assert.Equal(t, raft.StateLeader, got, "with two of three votes the node is %v", got)
}

// Node 3 has an entry that a later leader replaces, and its disk is still busy with that. Then
// neither a vote that it refuses nor one that is refused to it may commit the wrong entry.
func TestCommitHintWhileEntryIsOverwritten(t *testing.T) {
	env := formedCluster(t, 3)
	n := env.nodes[2]
	leader := env.nodes[0]
	leader.propose(1)
	leader.advance()
	env.deliverOnly(raftpb.MsgApp)
	n.runUntilIdle()
	index, _ := n.log.LastIndex() // never fails
	replaced, term := n.core.term, n.core.term+1
	step := func(m *raftpb.Message) {
		m.From, m.To, m.Term = new(uint64(2)), new(n.id), new(term)
		n.core.Step(m)
		n.advance()
	}
	step(&raftpb.Message{Type: raftpb.MsgVote.Enum(), Context: campaignTransfer})
	replace := func(commit uint64) {
		step(&raftpb.Message{
			Type: raftpb.MsgApp.Enum(), Index: new(index - 1), LogTerm: new(replaced), Commit: new(commit),
			Entries: []*raftpb.Entry{{Index: new(index), Term: new(term)}},
		})
	}
	replace(index - 1)
	for n.core.role == raft.StateFollower {
		n.core.Tick()
		n.advance()
	}
	step(&raftpb.Message{Type: raftpb.MsgPreVoteResp.Enum(), Reject: new(true), Commit: new(index), LogTerm: new(replaced)})
	n.core.Tick()
	commit := n.core.rn.BasicStatus().GetCommit()
	assert.Equal(t, index-1, commit, "committed index %d of term %d, told of term %d", commit, term, replaced)
	replace(index)
	n.append()
	for _, m := range env.inFlight {
		if m.GetType() == raftpb.MsgVoteResp && m.GetCommit() == index && m.GetLogTerm() != term {
			t.Errorf("told that index %d of term %d is committed, it is of term %d", index, m.GetLogTerm(), term)
		}
	}
}

// Comments cite traps by number, and docs/architecture.md lists the files that cite each. So
// a comment with a wrong number fails.
func TestPitfallCitationsMatchDocs(t *testing.T) {
	cited := make(map[string][]string)
	for _, pattern := range []string{"../node/*.go", "*/*.go", "../../transport/*.go"} {
		files, err := filepath.Glob(filepath.Join("..", pattern))
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			comments := regexp.MustCompile(`\s*//\s*`).ReplaceAll(text, []byte(" "))
			for _, cite := range regexp.MustCompile(`\(pitfalls? [^)]*\)`).FindAll(comments, -1) {
				for _, number := range regexp.MustCompile(`\d+`).FindAllString(string(cite), -1) {
					if name := filepath.Base(file); !strings.HasSuffix(file, "_test.go") && !slices.Contains(cited[number], name) {
						cited[number] = append(cited[number], name)
					}
				}
			}
		}
	}
	text, err := os.ReadFile("../../../docs/architecture.md")
	require.NoError(t, err)
	for _, row := range regexp.MustCompile(`(?m)^\| (\d+) \|.*\|([^|]*)\|$`).FindAllStringSubmatch(string(text), -1) {
		assert.Equal(t, strings.Join(cited[row[1]], ", "), strings.TrimSpace(row[2]), "files that cite trap %s", row[1])
		delete(cited, row[1])
	}
	assert.Empty(t, cited, "traps that are not listed")
}
