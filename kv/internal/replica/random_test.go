package replica

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// TestRandomCluster runs a cluster of cores on a random schedule and checks invariants after every
// step. Messages are reordered, duplicated and dropped, and ticks, appends and applies are delayed.
// Meanwhile clients write and read, the membership changes, leadership moves, and nodes crash. At
// the end the network is healed, and all nodes must converge on a state that contains every
// acknowledged write. In half of the runs, the larger writes are cut into chunks. In a third, the
// log is compacted regardless of followers. In two fifths, the network merges appends.
func TestRandomCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it has a single goroutine")
	crashesAheadOfWAL := 0
	ranAllFixed := testutil.ForSeeds(t, testutil.SeedsFrom(1, 36), 360, func(t *testing.T, seed uint64) {
		env := newTestCluster(t, 4, 5, seed)
		for _, n := range env.nodes {
			n.setBatching(env.randomBatching())
			n.core.cfg.CompactsUnconditionally = seed%3 == 0
			if seed%4 < 2 {
				n.core.cfg.ChunkSize = 20 + env.rng.IntN(60)
			}
		}
		env.addsAndRemovesNodes = true
		env.mergesAppends = seed%5 < 2
		env.form()
		env.chooseLoops(seed)
		for range 6000 {
			env.step()
			env.checkLeases()
		}
		env.healAndVerify()
		t.Logf("%d of %d writes acknowledged, %d with unknown outcome; %d reads, %d of them under a lease",
			len(env.acked), env.submitted, env.unknown, env.readsDone, env.leaseReads())
		t.Logf("%d leaders, %d snapshots, %d membership changes", len(env.leaders), env.snapshotsInstalled, env.changesDone)
		t.Logf("%d crashes of a leader that had applied more than its WAL held", env.crashesAheadOfWAL)
		crashesAheadOfWAL += env.crashesAheadOfWAL
	})
	if ranAllFixed && crashesAheadOfWAL == 0 {
		t.Error("no leader crashed while it had applied more than its WAL held")
	}
}

// testCluster holds a set of cores, the messages in flight between them, and the results that
// clients have observed.
type testCluster struct {
	t                   *testing.T
	rng                 *rand.Rand
	now                 time.Time
	nodes               []*testNode
	inFlight            []*raftpb.Message
	addsAndRemovesNodes bool // whether changeMembership may add and remove nodes
	forgesMessages      bool // whether nodes may reject a message
	mergesAppends       bool // whether an append may join the one before it, as with merge-appends
	electionTicks       int
	partitioned         uint64             // the node that can neither send nor receive, or 0
	brokenLinks         map[[2]uint64]bool // links that drop messages, as {from, to}
	lossRate            float64            // fraction of messages that are dropped

	submitted          int // writes submitted
	unknown            int // writes with an unknown outcome
	readsDone          int
	snapshotsInstalled int
	changesDone        int
	crashesAheadOfWAL  int
	writes             []*checkedWrite // in the order of their submission

	acked           map[string]uint64            // index of each acknowledged write, by its unique key
	rejected        map[string]bool              // keys of the writes that must have no effect
	entryHashes     map[uint64][sha256.Size]byte // hash of the entry applied at each index
	leaders         map[uint64]uint64            // the leader of each term
	pendingWaiters  map[int]bool                 // IDs of the waiters that have not been called
	lastWaiterID    int
	maxRevisionSeen uint64 // highest revision that any client has observed
}

// testNode is a member of a testCluster. Its log and store only make progress when the test says
// so.
type testNode struct {
	*manualReplica

	env           *testCluster
	id            uint64
	log           snapshottingLog
	savedSnapshot *kv.View          // nil if none has been saved
	written       *raftpb.HardState // as of the last completed append
	synced        *raftpb.HardState // as of the last fsync, which entries or a vote trigger
	term          uint64            // as of the last invariant check
	index         uint64            // applied index as of the last invariant check
	lastTick      int64             // number of ticks that had fired when the node last handled one

	voterChangeIndex uint64 // index of the last change of voters that the node applied
}

func newTestCluster(t *testing.T, count, electionTicks int, seed uint64) *testCluster {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed) // Raft draws its election timeouts from crypto/rand
	env := &testCluster{
		t:              t,
		rng:            rand.New(rand.NewPCG(seed, 0)),
		now:            time.Unix(1700000000, 0),
		brokenLinks:    make(map[[2]uint64]bool),
		acked:          make(map[string]uint64),
		rejected:       make(map[string]bool),
		entryHashes:    make(map[uint64][sha256.Size]byte),
		leaders:        make(map[uint64]uint64),
		pendingWaiters: make(map[int]bool),
	}
	env.electionTicks = electionTicks
	for range count {
		env.addNode()
	}
	return env
}

// bootstrappedCluster returns count nodes, of which the first forms a single-node cluster that the
// others can join.
func bootstrappedCluster(t *testing.T, count int) *testCluster {
	t.Helper()
	env := newTestCluster(t, count, 10, 1)
	env.bootstrap()
	return env
}

// formedCluster returns a cluster of count nodes. The first three are voters and the rest learners.
func formedCluster(t *testing.T, count int) *testCluster {
	t.Helper()
	env := newTestCluster(t, count, 10, 1)
	env.form()
	env.settle()
	return env
}

// stepTimeoutNow delivers a MsgTimeoutNow from the leader, which makes the node campaign.
func (n *testNode) stepTimeoutNow(term uint64) {
	n.core.Step(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(n.core.leader), To: &n.id, Term: &term})
}

// randomBatching returns a random strategy with small random limits.
func (env *testCluster) randomBatching() Batching {
	return Batching{
		Strategy: BatchStrategies[env.rng.IntN(len(BatchStrategies))].Name,
		MaxCount: 1 + env.rng.IntN(10),
		MaxBytes: 1 + env.rng.IntN(500),
		Linger:   time.Duration(env.rng.IntN(20)) * time.Millisecond,
	}
}

// chooseLoops gives all nodes the same Raft loop or, for some seeds, each node a random one.
func (env *testCluster) chooseLoops(seed uint64) {
	choice := int(seed / 4 % uint64(len(LoopPolicies)+1)) // the lowest bits choose other things
	for _, n := range env.nodes {
		n.runUntilIdle() // an append must finish under the policy under which it began
		if choice < len(LoopPolicies) {
			n.core.cfg.Loop = LoopPolicies[choice]
		} else {
			n.core.cfg.Loop = LoopPolicies[env.rng.IntN(len(LoopPolicies))]
		}
		if n.core.cfg.Loop.Waits() {
			n.core.cfg.AppendCount = env.rng.IntN(4)
		}
	}
}

// setBatching changes the node's batching until it restarts.
func (n *testNode) setBatching(b Batching) {
	n.core.cfg.Batching = b
	n.core.resetBatcher()
}

// addNode adds an empty node with the next ID.
func (env *testCluster) addNode() *testNode {
	env.t.Helper()
	n := &testNode{env: env, id: uint64(len(env.nodes) + 1), written: &raftpb.HardState{}, synced: &raftpb.HardState{}}
	n.log = snapshottingLog{Memory: storage.NewMemory(), node: n}
	cfg := testConfig(n.id)
	cfg.ElectionTicks = env.electionTicks
	cfg.LogEntries = 8
	cfg.LogSize = 4000
	cfg.PackSize = 200
	cfg.AppendSize = 300
	cfg.ProbeSize = 100
	cfg.InflightMsgs = 4
	cfg.Send = n.send
	n.manualReplica = newManualReplica(env.t, cfg, n.log, kv.NewStore(), n.time)
	env.nodes = append(env.nodes, n)
	return n
}

func (n *testNode) send(messages []*raftpb.Message) {
	for _, m := range messages {
		if !n.env.mergesAppends || !n.env.merge(m) {
			n.env.inFlight = append(n.env.inFlight, m)
		}
	}
}

// merge adds m to the last append in flight on its link if it continues that, and reports whether it did.
func (env *testCluster) merge(m *raftpb.Message) bool {
	for i, previous := range slices.Backward(env.inFlight) {
		if previous.GetType() != raftpb.MsgApp || previous.GetFrom() != m.GetFrom() || previous.GetTo() != m.GetTo() {
			continue
		}
		end := previous.GetIndex() + uint64(len(previous.Entries))
		if m.GetType() != raftpb.MsgApp || m.GetTerm() != previous.GetTerm() || m.GetIndex() != end {
			return false
		}
		merged := copyMessage(previous)
		merged.Entries = append(merged.Entries, m.Entries...)
		merged.Commit = m.Commit
		env.inFlight[i] = merged
		return true
	}
	return false
}

// suspectCrash reports a crash, which is often a false alarm.
func (n *testNode) suspectCrash(id uint64) {
	n.core.SuspectCrash(id)
	n.advance()
}

func (n *testNode) member() *kvv1.Member { return memberFor(n.core) }

// bootstrap makes the first node a single-node cluster.
func (env *testCluster) bootstrap() {
	env.t.Helper()
	if _, err := env.nodes[0].core.Init(0xc1, env.nodes[0].member()); err != nil {
		env.t.Fatal(err)
	}
	env.settle()
}

// form makes the first three nodes voters and the others learners.
func (env *testCluster) form() {
	env.t.Helper()
	env.bootstrap()
	first := env.nodes[0].core
	mustSucceed := func(_ *kvv1.Membership, err error) {
		if err != nil {
			env.t.Fatalf("forming the cluster: %v", err)
		}
	}
	for _, n := range env.nodes[1:] {
		first.ChangeMembership(AddLearner(n.member()), mustSucceed)
		env.settle()
	}
	first.ChangeMembership(SetVoters([]uint64{1, 2, 3}, true), mustSucceed)
	env.settle()
}

// settle runs five ticks, and completes all work and delivers all messages after each.
func (env *testCluster) settle() {
	for range 5 {
		env.now = env.now.Add(10 * time.Millisecond)
		for _, n := range env.nodes {
			n.core.Tick()
			n.runUntilIdle()
		}
		for len(env.inFlight) > 0 {
			env.deliver(0)
		}
	}
}

// leader returns the ID of the leader with the highest term, or 0 if there is none.
func (env *testCluster) leader() uint64 {
	var leader, term uint64
	for _, n := range env.nodes {
		if n.core.role == raft.StateLeader && n.core.term >= term && n.core.membership.Member(n.id) != nil {
			leader = n.id
			term = n.core.term
		}
	}
	return leader
}

func (env *testCluster) randomNode() *testNode { return env.nodes[env.rng.IntN(len(env.nodes))] }

// step performs a random action.
func (env *testCluster) step() {
	env.now = env.now.Add(stepDuration)
	n := env.randomNode()
	if n.isAheadOfWAL() && env.rng.IntN(20) == 0 { // this state is too brief for the ordinary crashes
		env.crashesAheadOfWAL++
		n.restart()
	}
	switch p := env.rng.IntN(1000); {
	case p < 500 && len(env.inFlight) > 0:
		// Usually deliver in order, as a connection would.
		i := 0
		if env.rng.IntN(10) == 0 {
			i = env.rng.IntN(len(env.inFlight))
		}
		m := env.inFlight[i]
		if m.GetType() != raftpb.MsgSnap && env.rng.IntN(20) == 0 {
			env.inFlight = append(env.inFlight, copyMessage(m)) // duplicate
		}
		env.deliver(i)
		return
	case p < 620:
		if n.early.count == 0 || env.rng.IntN(3) == 0 { // a slow disk lets the leader get ahead of it
			n.append()
		}
	case p < 740:
		n.apply()
	case p < 830:
		n = env.tickDue(n)
	case p < 900:
		if leader := env.leader(); leader > 0 && env.rng.IntN(8) > 0 {
			n = env.nodes[leader-1]
		}
		n.propose(1 + env.rng.IntN(4))
	case p < 950:
		n.read()
	case p < 953:
		n.core.ReleaseUnneededLog()
	case p < 960:
		n.core.compactNow()
	case p < 970:
		env.changeMembership()
	case p < 975:
		n.core.TransferLeadership(env.randomNode().id, maxTransferAttempts, func(error) {})
	case p < 985:
		env.heal()
	case p < 987:
		env.cutLink(n.id, env.randomNode().id)
	case p < 990:
		env.partitioned = env.randomNode().id
	case p < 992:
		env.lossRate = 0.3
	case p < 993:
		n.restart()
	case p < 996:
		n.suspectCrash(n.core.leader)
	case p < 997 && n.core.role == raft.StateLeader:
		n.core.stepDown()
	default:
		n.core.ReportUnreachable(env.randomNode().id)
	}
	n.advance()
}

// snapshottingLog saves a snapshot before each compaction, as a node with a WAL does.
type snapshottingLog struct {
	*storage.Memory
	node *testNode
}

func (l snapshottingLog) Compact(index uint64) error {
	l.node.savedSnapshot = l.node.store.View()
	return l.Memory.Compact(index)
}

// durableIndex returns the index up to which the node's log would survive a power failure.
func (n *testNode) durableIndex() uint64 {
	last, _ := n.log.LastIndex() // never fails
	for _, queued := range n.appends {
		if entries := queued.appends[0].GetEntries(); len(entries) > 0 {
			last = min(last, entries[0].GetIndex()-1)
		}
	}
	return last
}

// isAheadOfWAL reports whether the node leads, and has applied entries that its WAL lacks.
func (n *testNode) isAheadOfWAL() bool {
	return n.core.role == raft.StateLeader && n.store.State().Index > n.durableIndex()
}

// restart simulates a power failure. The node keeps its last snapshot, the durable entries after
// it, and the hard state as of the last fsync. A snapshot installation in progress is completed
// first.
func (n *testNode) restart() {
	n.env.t.Helper()
	for slices.ContainsFunc(n.appends, func(w walWork) bool { return len(w.snapshots) > 0 }) {
		n.append()
	}
	var eff effects
	n.core.failAll(&eff)
	for _, task := range n.applies {
		for _, p := range task.pending {
			if p != nil {
				eff.failedWrites = append(eff.failedWrites, failedWrites{refs: p.refs, err: ErrUnknownOutcome})
			}
		}
	}
	n.notifyWaiters(&eff)

	meta := &raftpb.SnapshotMetadata{Index: new(uint64(0)), Term: new(uint64(0))}
	store := kv.NewStore()
	if n.savedSnapshot != nil {
		meta = MetadataOf(n.savedSnapshot)
		store.Restore(roundTripSnapshot(n.env.t, n.savedSnapshot))
	}
	last := n.durableIndex()
	var entries []*raftpb.Entry
	if last > meta.GetIndex() {
		var err error
		if entries, err = n.log.Entries(meta.GetIndex()+1, last+1, noLimit); err != nil {
			n.env.t.Fatal(err)
		}
	}
	n.log.Memory = storage.NewMemory()
	hs := &raftpb.HardState{
		Term:   n.synced.Term,
		Vote:   n.synced.Vote,
		Commit: new(max(n.synced.GetCommit(), meta.GetIndex())),
	}
	n.log.Restore(meta)
	if err := n.log.Append(entries, hs); err != nil {
		n.env.t.Fatal(err)
	}
	n.term = 0
	n.index = 0
	n.written = hs
	cfg := n.core.cfg
	cfg.Incarnation += 1000
	n.manualReplica = newManualReplica(n.env.t, cfg, n.log, store, n.time)
}

// changeMembership asks the leader for a random set of one or three voters or, if
// addsAndRemovesNodes is set, possibly to add or remove a node. Some changes are canceled right
// away.
func (env *testCluster) changeMembership() {
	leader := env.leader()
	if leader == 0 {
		return
	}
	c := env.nodes[leader-1].core
	members := env.members(leader)
	waiter := env.newWaiter()
	canceled := false
	isExpected := func(*kvv1.Membership) bool { return true }
	done := func(m *kvv1.Membership, err error) {
		env.completeWaiter(waiter)
		if err != nil {
			return
		}
		env.changesDone++
		if !isExpected(m) {
			env.t.Fatalf("a change succeeded with a membership that it did not ask for: %v", m)
		}
		if m == c.membership && !canceled {
			env.checkElectable(m, env.nodes[leader-1].voterChangeIndex)
		}
	}
	victim := members[env.rng.IntN(len(members))]
	var change *pendingChange
	switch p := env.rng.IntN(4); {
	case env.addsAndRemovesNodes && p == 0 && len(members) < 6:
		added := env.spareNode().member()
		isExpected = func(m *kvv1.Membership) bool { return m.Member(added.GetId()) != nil }
		change = c.ChangeMembership(AddLearner(added), done)
	case env.addsAndRemovesNodes && p == 1 && len(members) > 4:
		isExpected = func(m *kvv1.Membership) bool { return m.Member(victim.id) == nil }
		change = c.ChangeMembership(RemoveNode(victim.id), done)
	default:
		var voters []uint64
		count := 3
		if env.rng.IntN(3) == 0 {
			count = 1
		}
		for _, i := range env.rng.Perm(len(members))[:min(count, len(members))] {
			voters = append(voters, members[i].id)
		}
		isExpected = func(m *kvv1.Membership) bool { return slices.Equal(sortedIDs(m.GetVoters()), sortedIDs(voters)) }
		change = c.ChangeMembership(SetVoters(voters, true), done)
	}
	if change != nil && env.rng.IntN(4) == 0 {
		canceled = true
		c.CancelChange(change, errors.New("canceled"))
	}
	env.nodes[leader-1].advance()
}

// checkElectable checks that the voters could elect a leader after the failure of any minority.
// That requires a majority that knows the change at changeIndex to be committed, and whose logs are
// at least as up to date as those of all other voters.
func (env *testCluster) checkElectable(m *kvv1.Membership, changeIndex uint64) {
	env.t.Helper()
	type entryID struct{ term, index uint64 }
	var informed []entryID // last entries of the voters that know of the change
	var longest entryID    // the most up-to-date last entry among the other voters
	compare := func(a, b entryID) int { return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index)) }
	voters := m.GetVoters()
	for _, id := range voters {
		n := env.nodes[id-1]
		index, _ := n.log.LastIndex() // never fails
		term, err := n.log.Term(index)
		if err != nil {
			env.t.Fatal(err)
		}
		last := entryID{term: term, index: index}
		switch {
		case n.core.rn.BasicStatus().GetCommit() >= changeIndex:
			informed = append(informed, last)
		case compare(last, longest) > 0:
			longest = last
		}
	}
	electable := slices.DeleteFunc(informed, func(last entryID) bool { return compare(last, longest) < 0 })
	if len(electable) <= len(voters)/2 {
		env.t.Fatalf("a change completed, but only %d of the voters %v could win an election", len(electable), voters)
	}
}

// spareNode returns a node that has never been a member.
func (env *testCluster) spareNode() *testNode {
	last := env.nodes[len(env.nodes)-1]
	if m := env.latestMembership(); m.Member(last.id) != nil || slices.Contains(m.GetRemovedIds(), last.id) {
		last = env.addNode()
		last.setBatching(env.randomBatching())
	}
	return last
}

// latestMembership returns the membership of the node with the highest applied index.
func (env *testCluster) latestMembership() *kvv1.Membership {
	latest := env.nodes[0]
	for _, n := range env.nodes {
		if n.core.applied > latest.core.applied {
			latest = n
		}
	}
	return latest.core.membership
}

// members returns the nodes in the membership of the node with the given ID.
func (env *testCluster) members(id uint64) (nodes []*testNode) {
	for _, m := range env.nodes[id-1].core.membership.GetNodes() {
		nodes = append(nodes, env.nodes[m.GetId()-1])
	}
	return nodes
}

func copyMessage(m *raftpb.Message) *raftpb.Message {
	return &raftpb.Message{
		Type:       m.Type,
		To:         m.To,
		From:       m.From,
		Term:       m.Term,
		LogTerm:    m.LogTerm,
		Index:      m.Index,
		Entries:    slices.Clone(m.Entries),
		Commit:     m.Commit,
		Vote:       m.Vote,
		Snapshot:   m.Snapshot,
		Reject:     m.Reject,
		RejectHint: m.RejectHint,
		Context:    m.Context,
	}
}

// cutLink drops the messages between two nodes in both directions.
func (env *testCluster) cutLink(a, b uint64) {
	env.brokenLinks[[2]uint64{a, b}] = true
	env.brokenLinks[[2]uint64{b, a}] = true
}

// heal ends all faults of the network.
func (env *testCluster) heal() {
	env.partitioned = 0
	env.lossRate = 0
	clear(env.brokenLinks)
}

// deliver delivers the i-th message in flight, unless a partition or random loss drops it.
func (env *testCluster) deliver(i int) {
	m := env.inFlight[i]
	env.inFlight = slices.Delete(env.inFlight, i, i+1)
	from := env.nodes[m.GetFrom()-1]
	to := env.nodes[m.GetTo()-1]
	lost := env.isCut(m) || env.rng.Float64() < env.lossRate
	if m.GetType() == raftpb.MsgSnap {
		view := from.core.snapshots.viewFor(m)
		lost = lost || view == nil
		if !lost {
			to.core.StepSnapshot(m, roundTripSnapshot(env.t, view))
		}
		from.core.ReportSnapshot(to.id, !lost)
		from.advance()
	}
	if !lost {
		env.receive(m)
	}
}

// isCut reports whether a partition or a broken link would drop m.
func (env *testCluster) isCut(m *raftpb.Message) bool {
	from, to := m.GetFrom(), m.GetTo()
	return from == env.partitioned || to == env.partitioned || env.brokenLinks[[2]uint64{from, to}]
}

// receive passes a message that has crossed the network to its recipient.
func (env *testCluster) receive(m *raftpb.Message) {
	to := env.nodes[m.GetTo()-1]
	if !to.core.sent.covers(m) {
		env.t.Fatalf("node %d would reject a legitimate message: %s", to.id, raft.DescribeMessage(m, describeEntry))
	}
	if m.GetType() != raftpb.MsgSnap {
		to.readHeartbeats.recordResponse(m, to.core)
		to.core.Step(m)
	}
	to.advance()
}

// advance runs the node's core and checks its invariants.
func (n *testNode) advance() {
	n.manualReplica.advance()
	n.checkInvariants()
}

// runUntilIdle runs the node until it has no work left.
func (n *testNode) runUntilIdle() {
	n.advance()
	for len(n.appends) > 0 || len(n.applies) > 0 {
		n.append()
		n.apply()
	}
}

// append makes the oldest queued append durable, if there is one.
func (n *testNode) append() {
	if len(n.appends) == 0 {
		return
	}
	m, snapshot := n.manualReplica.append()
	if snapshot != nil {
		n.savedSnapshot = snapshot
	}
	if m.Term != nil {
		n.written = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	votedOrNewTerm := n.written.GetTerm() != n.synced.GetTerm() || n.written.GetVote() != n.synced.GetVote()
	if len(m.GetEntries()) > 0 || votedOrNewTerm {
		n.synced = n.written
	}
	n.advance()
}

// apply runs the oldest queued apply task, if there is one.
func (n *testNode) apply() {
	if len(n.applies) == 0 {
		return
	}
	t := n.applies[0]
	if t.restore != nil {
		n.env.snapshotsInstalled++
	}
	before := n.store.Membership()
	for _, e := range t.entries {
		n.env.checkSameEntry(n, e)
		if m := t.memberships[e.GetIndex()]; m != nil {
			if isJoint(before) || !slices.Equal(before.GetVoters(), m.GetVoters()) {
				n.voterChangeIndex = e.GetIndex()
			}
			before = m
		}
	}
	n.manualReplica.apply()
	n.advance()
}

// checkSameEntry checks that all nodes apply the same entry at an index.
func (env *testCluster) checkSameEntry(n *testNode, e *raftpb.Entry) {
	env.t.Helper()
	h := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", e.GetTerm(), e.GetType(), e.GetData()))
	if other, seen := env.entryHashes[e.GetIndex()]; seen && other != h {
		env.t.Fatalf("node %d applied a different entry at index %d than another node", n.id, e.GetIndex())
	}
	env.entryHashes[e.GetIndex()] = h
}

// checkInvariants checks the invariants that must hold after every step.
func (n *testNode) checkInvariants() {
	t := n.env.t
	s := n.store.State()
	t.Helper()
	if n.core.term < n.term || s.Index < n.index {
		t.Fatalf("node %d regressed from term %d, index %d to term %d, index %d",
			n.id, n.term, n.index, n.core.term, s.Index)
	}
	if !n.core.lastRejectionLog.IsZero() && !n.env.forgesMessages {
		t.Fatalf("node %d rejected a message of a correct peer; its problem is %q", n.id, n.core.problem)
	}
	n.term = n.core.term
	n.index = s.Index
	n.checkLog()
	n.checkTransfers()
	n.checkPacer()
	n.checkRounds()
	if n.core.role == raft.StateLeader {
		if other := n.env.leaders[n.term]; other != 0 && other != n.id {
			t.Fatalf("nodes %d and %d are both leaders of term %d", other, n.id, n.term)
		}
		n.env.leaders[n.term] = n.id
		n.checkWindow()
		n.checkOwnAcknowledgment()
		for _, other := range n.env.nodes {
			if other.core.term < n.term && other.core.leaseExpiry().After(other.time()) {
				t.Fatalf("node %d leads term %d while node %d still holds a lease", n.id, n.term, other.id)
			}
		}
	} else if queued := len(n.core.queue) + n.core.pacer.queued(); queued > 0 {
		t.Fatalf("node %d is not the leader but has %d queued commands", n.id, queued)
	}
}

// checkOwnAcknowledgment checks that a leader counts itself toward a quorum only for entries in its WAL.
func (n *testNode) checkOwnAcknowledgment() {
	isLeader := n.core.rn.BasicStatus().RaftState == raft.StateLeader // core.role lags while the loop waits
	if own, _ := n.core.progressOf(n.id); isLeader && own.Match > n.durableIndex() {
		n.env.t.Fatalf("node %d counts itself for entry %d, but its WAL ends at %d", n.id, own.Match, n.durableIndex())
	}
}

// checkLog checks the bounds of core.log.
func (n *testNode) checkLog() {
	c := n.core
	if compacted := n.compactedIndex(); compacted > max(c.applied, c.restoreIndex) {
		n.env.t.Fatalf("node %d has discarded entry %d, but has only applied %d", n.id, compacted, c.applied)
	}
	if last, _ := n.log.LastIndex(); c.applied > last && !c.isLogStale() {
		n.env.t.Fatalf("node %d has applied entry %d, but its log ends at %d", n.id, c.applied, last)
	}
}

// checkTransfers checks the invariants of snapshot transfers.
func (n *testNode) checkTransfers() {
	for id, transfer := range n.core.snapshots.transfers {
		if leader := n.core.leader; leader != raft.None && leader != n.id {
			n.env.t.Fatalf("node %d follows node %d, but has a transfer to node %d", n.id, leader, id)
		}
		if transfer.view != nil && transfer.view.State().Index < n.compactedIndex() {
			n.env.t.Fatalf("node %d holds a snapshot for node %d from which its log does not continue", n.id, id)
		}
	}
}

// checkPacer checks the invariants of paced writes.
func (n *testNode) checkPacer() {
	p := &n.core.pacer
	streams := 0
	for _, w := range p.writes {
		if w.Stream != 0 {
			streams++
		}
		switch ahead := n.core.queuedAhead(w.Stream); {
		case w.Stream != 0 && p.byStream[w.Stream] != w:
			n.env.t.Fatalf("paced write %d of node %d does not hold back its stream", w.id, n.id)
		case ahead > 0 && p.batched+ahead > w.after:
			n.env.t.Fatalf("paced write %d of node %d may overtake a queued write of its stream", w.id, n.id)
		case w.after > p.batched+uint64(len(n.core.queue)):
			n.env.t.Fatalf("paced write %d of node %d waits for more writes than are queued", w.id, n.id)
		}
	}
	if len(p.byStream) != streams {
		n.env.t.Fatalf("node %d holds back %d streams, but %d have a paced write", n.id, len(p.byStream), streams)
	}
}

// checkWindow checks that a leader's window counts exactly the pending chunks of its term.
func (n *testNode) checkWindow() {
	pending := 0
	for _, p := range n.core.pending {
		if p.term == n.core.term {
			pending += p.chunk.size
		}
	}
	if counted := n.core.pacer.window.inFlight; counted != pending {
		n.env.t.Fatalf("the window of node %d counts %d bytes, but %d are pending", n.id, counted, pending)
	}
}

// newWaiter registers a waiter that must be completed exactly once, and returns its ID.
func (env *testCluster) newWaiter() int {
	env.lastWaiterID++
	env.pendingWaiters[env.lastWaiterID] = true
	return env.lastWaiterID
}

func (env *testCluster) completeWaiter(waiter int) {
	env.t.Helper()
	if !env.pendingWaiters[waiter] {
		env.t.Fatalf("waiter %d was called twice", waiter)
	}
	delete(env.pendingWaiters, waiter)
}

// checkedWrite is a Waiter that records the outcome of a write for later verification.
type checkedWrite struct {
	env      *testCluster
	waiter   int
	key      string
	value    []byte
	stream   uint64
	canceled atomic.Bool
}

func (w *checkedWrite) Done(_ int, r kv.Result, err error) {
	w.env.completeWaiter(w.waiter)
	switch {
	case err == nil:
		w.env.acked[w.key] = r.Index
		w.env.maxRevisionSeen = max(w.env.maxRevisionSeen, r.Revision)
	case errors.Is(err, ErrNotLeader), errors.Is(err, ErrStopped), w.canceled.Load() && errors.Is(err, context.Canceled):
		w.env.rejected[w.key] = true
	case errors.Is(err, ErrUnknownOutcome):
		w.env.unknown++
	default:
		w.env.t.Fatalf("unexpected error from a write: %v", err)
	}
}

// propose queues count puts, each with a unique key. Some belong to a stream, and some cancel an
// earlier write.
func (n *testNode) propose(count int) {
	var writes []Write
	for range count {
		n.env.submitted++
		w := &checkedWrite{env: n.env, waiter: n.env.newWaiter(), key: fmt.Sprintf("k%d", n.env.submitted)}
		w.value = bytes.Repeat([]byte(w.key), 50)[:n.env.rng.IntN(100)]
		if n.env.submitted%3 > 0 {
			w.stream = n.id
		}
		if n.env.submitted%10 == 0 {
			n.env.writes[max(0, len(n.env.writes)-5)].canceled.Store(true)
		}
		n.env.writes = append(n.env.writes, w)

		write := newPut(w.key, w.value, w)
		write.Stream = w.stream
		write.Canceled = &w.canceled
		writes = append(writes, write)
	}
	// A random schedule never looks like a closed loop for long enough.
	if b, ok := n.core.batcher.(*adaptiveBatcher); ok && n.env.submitted%8 == 0 {
		b.isHolding = true
	}
	n.core.Enqueue(writes, n.time())
}

// checkedRead is a ReadWaiter that checks that the read observes every revision that a client had
// seen before it started.
type checkedRead struct {
	node        *testNode
	waiter      int
	minRevision uint64
	failsFast   bool
}

// newRead returns a waiter for a read on n that must observe at least minRevision.
func (n *testNode) newRead(minRevision uint64) *checkedRead {
	return &checkedRead{node: n, waiter: n.env.newWaiter(), minRevision: minRevision}
}

func (r *checkedRead) Ready(err error) {
	env := r.node.env
	env.completeWaiter(r.waiter)
	if err != nil {
		return
	}
	env.readsDone++
	s := r.node.store.State()
	if s.Revision < r.minRevision {
		env.t.Fatalf("stale read on node %d: got revision %d, want at least %d", r.node.id, s.Revision, r.minRevision)
	}
	env.maxRevisionSeen = max(env.maxRevisionSeen, s.Revision) // later reads must see this revision too
}

func (*checkedRead) Gets() uint64 { return 1 }

func (r *checkedRead) FailsFast() bool { return r.failsFast }

// read requests either a ReadIndex read or a lease read, at random.
func (n *testNode) read() {
	r := n.newRead(n.env.maxRevisionSeen)
	r.failsFast = r.waiter%2 == 0
	if n.env.rng.IntN(2) == 0 {
		n.core.Read(r, 0)
		return
	}
	if leader := n.env.leader(); leader > 0 && n.env.rng.IntN(4) == 0 {
		r.node = n.env.nodes[leader-1] // otherwise use n, which may wrongly believe that it leads
	}
	r.node.core.ReadUnderLease(r, 0)
	r.node.advance()
}

// joinBehindSnapshot adds a node while the leader holds a snapshot from before the change. The node
// would ignore that snapshot, so the leader has to take a new one.
func (env *testCluster) joinBehindSnapshot() {
	for range 20 {
		env.settle()
		leader := env.leader()
		if leader == 0 || env.nodes[leader-1].core.change != nil {
			continue
		}
		n := env.nodes[leader-1]
		n.core.compactNow()
		n.runUntilIdle()
		waiter := env.newWaiter()
		done := func(*kvv1.Membership, error) { env.completeWaiter(waiter) }
		n.core.ChangeMembership(AddLearner(env.spareNode().member()), done)
		n.runUntilIdle()
		return
	}
}

// healAndVerify heals the network and waits for the cluster to converge. It then checks that all
// nodes have the same state, with every acknowledged write and no rejected one.
func (env *testCluster) healAndVerify() {
	t := env.t
	t.Helper()
	env.heal()
	done := func() bool {
		leader := env.leader()
		if leader == 0 {
			return false
		}
		s := env.nodes[leader-1].store.State()
		for _, n := range env.members(leader) {
			if n.store.State().Index != s.Index {
				return false
			}
		}
		return len(env.pendingWaiters) == 0 && env.nodes[leader-1].store.View().UnfinishedCommands() == 0
	}
	if env.addsAndRemovesNodes {
		env.joinBehindSnapshot()
	}
	for round := 0; !done(); round++ {
		if round == 200 {
			for _, n := range env.nodes {
				t.Logf("node %d: %+v", n.id, n.core.Status())
			}
			t.Fatalf("the cluster did not converge: %d waiters were never called, or a command stays unfinished",
				len(env.pendingWaiters))
		}
		env.settle()
	}
	leader := env.leader()
	env.checkAppliedWrites(env.nodes[leader-1].store)
	hash := env.nodes[leader-1].store.View().Hash()
	for _, n := range env.members(leader) {
		if n.store.View().Hash() != hash {
			t.Fatalf("the state of node %d differs from that of the leader, node %d", n.id, leader)
		}
		for key := range env.acked {
			if _, _, found := n.store.Get([]byte(key)); !found {
				t.Fatalf("node %d lost the acknowledged write of %s", n.id, key)
			}
		}
		for key := range env.rejected {
			if _, _, found := n.store.Get([]byte(key)); found {
				t.Fatalf("node %d has key %s although its write was rejected", n.id, key)
			}
		}
	}
}

// checkAppliedWrites checks that each write took effect whole and once, or not at all, and that those
// of a stream did so in order.
func (env *testCluster) checkAppliedWrites(store *kv.Store) {
	env.t.Helper()
	lastRevision := map[uint64]uint64{}
	for _, w := range env.writes {
		item, _, found := store.Get([]byte(w.key))
		switch {
		case !found:
			continue
		case !bytes.Equal(item.Value, w.value) || item.Version != 1:
			env.t.Fatalf("%s has the value %q in version %d, want %q", w.key, item.Value, item.Version, w.value)
		case w.stream != 0 && item.ModRevision < lastRevision[w.stream]:
			env.t.Fatalf("%s overtook an earlier write of its stream", w.key)
		}
		lastRevision[w.stream] = item.ModRevision
	}
}

// compactNow requests a snapshot as if for a follower, and discards every applied entry that no
// live follower needs.
func (c *core) compactNow() {
	c.snapshots.viewRequested = true
	c.compact(min(c.applied, c.maxCompactIndex(0)), problemLogCompacted)
}
