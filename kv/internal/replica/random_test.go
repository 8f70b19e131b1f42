package replica

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var randomSeed = flag.Uint64("random.seed", 0, "seed of TestRandomCluster; 0 takes fresh ones")

// TestRandomCluster runs three or four cores on a random schedule. Messages arrive in any
// order, twice or never. Ticks, storage and applying lag. Clients write and read, voters
// change, leadership moves, and nodes crash. The test checks invariants after every step.
// At the end it heals the network. All nodes must then reach the same state, with every
// acknowledged write.
// A failure prints the seed. It reproduces the schedule, but not the election timeouts,
// which raft draws from crypto/rand.
func TestRandomCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	seeds := []uint64{*randomSeed}
	if *randomSeed == 0 {
		seeds = seeds[:0]
		for range 24 {
			seeds = append(seeds, rand.Uint64()|1)
		}
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			env := newTestCluster(t, 4, 5, seed)
			for _, n := range env.nodes {
				n.core.cfg.Batching = env.randomBatching()
			}
			env.addsAndRemovesNodes = true
			env.form()
			for range 6000 {
				env.step()
			}
			env.healAndVerify()
			t.Logf("%d writes acknowledged of %d, %d unknown, %d reads, %d under a lease; %d leaders, %d snapshots, %d changes",
				len(env.acked), env.submitted, env.unknown, env.readsDone, env.leaseReads(), len(env.leaders), env.snapshotsInstalled, env.changesDone)
		})
	}
}

// testCluster contains the cores, the messages in flight, and the results that clients
// have seen.
type testCluster struct {
	t                   *testing.T
	rng                 *rand.Rand
	now                 time.Time
	nodes               []*testNode
	inFlight            []*raftpb.Message
	addsAndRemovesNodes bool // the test adds and removes nodes
	electionTicks       int
	partitioned         uint64  // isolated node; 0 if none
	lossRate            float64 // share of messages lost

	submitted, unknown, readsDone   int
	snapshotsInstalled, changesDone int
	acked                           map[string]uint64            // index of each acknowledged write; every key is written once
	rejected                        map[string]bool              // writes that certainly have no effect
	entryHashes                     map[uint64][sha256.Size]byte // hash of the entry applied at each index, on any node
	leaders                         map[uint64]uint64            // by term
	pendingWaiters                  map[int]bool                 // unanswered waiters
	lastWaiterID                    int
	maxRevisionSeen                 uint64 // highest revision that a client has seen
}

// testNode is a core whose log and store work only when the test tells them to.
type testNode struct {
	*manualReplica

	env           *testCluster
	id            uint64
	log           snapshottingLog
	savedSnapshot *kv.View          // last saved snapshot, or nil
	written       *raftpb.HardState // of the last durable append
	synced        *raftpb.HardState // as of the last sync, caused by entries or a vote
	term          uint64
	index         uint64 // applied
	lastTick      int64  // ticks that had fired when it last handled one

	voterChangeIndex uint64 // index of the last change of voters that the node applied
}

func newTestCluster(t *testing.T, count, electionTicks int, seed uint64) *testCluster {
	t.Helper()
	env := &testCluster{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1700000000, 0),
		acked: make(map[string]uint64), rejected: make(map[string]bool), entryHashes: make(map[uint64][sha256.Size]byte),
		leaders: make(map[uint64]uint64), pendingWaiters: make(map[int]bool),
	}
	env.electionTicks = electionTicks
	for range count {
		env.addNode()
	}
	return env
}

// bootstrappedCluster returns a cluster of one node, and others that may join.
func bootstrappedCluster(t *testing.T, count int) *testCluster {
	t.Helper()
	env := newTestCluster(t, count, 10, 1)
	env.bootstrap()
	return env
}

// formedCluster returns a cluster of three voters, and of learners beyond them.
func formedCluster(t *testing.T, count int) *testCluster {
	t.Helper()
	env := newTestCluster(t, count, 10, 1)
	env.form()
	env.settle()
	return env
}

// stepTimeoutNow delivers the leader's MsgTimeoutNow.
func (n *testNode) stepTimeoutNow(term uint64) {
	n.core.Step(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(n.core.leader), To: &n.id, Term: &term})
}

// randomBatching returns a random strategy with small random limits.
func (env *testCluster) randomBatching() Batching {
	return Batching{
		Strategy: []string{BatchNone, BatchGreedy, BatchLinger}[env.rng.IntN(3)],
		MaxCount: 1 + env.rng.IntN(10), MaxBytes: 1 + env.rng.IntN(500),
		Linger: time.Duration(env.rng.IntN(20)) * time.Millisecond,
	}
}

// addNode adds an empty node with the next id.
func (env *testCluster) addNode() *testNode {
	env.t.Helper()
	n := &testNode{env: env, id: uint64(len(env.nodes) + 1), written: &raftpb.HardState{}, synced: &raftpb.HardState{}}
	n.log = snapshottingLog{storage.NewMemory(), n}
	cfg := testConfig(n.id)
	cfg.ElectionTicks, cfg.LogEntries, cfg.LogSize = env.electionTicks, 8, 4000
	cfg.PackSize, cfg.AppendSize, cfg.InflightMsgs = 200, 300, 4
	cfg.Send = func(ms []*raftpb.Message) { env.inFlight = append(env.inFlight, ms...) }
	n.manualReplica = newManualReplica(env.t, cfg, n.log, kv.NewStore(), n.time)
	env.nodes = append(env.nodes, n)
	return n
}

func (n *testNode) member() *kvv1.Member { return memberFor(n.core) }

// bootstrap makes the first node a cluster of one.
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
	failed := func(_ *kvv1.Membership, err error) {
		if err != nil {
			env.t.Fatalf("forming the cluster: %v", err)
		}
	}
	for _, n := range env.nodes[1:] {
		first.ChangeMembership(AddLearner(n.member()), failed)
		env.settle()
	}
	first.ChangeMembership(SetVoters([]uint64{1, 2, 3}, true), failed)
	env.settle()
}

// settle runs some ticks without any loss and completes all work.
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

func (env *testCluster) leader() uint64 {
	var leader, term uint64
	for _, n := range env.nodes {
		if n.core.role == raft.StateLeader && n.core.term >= term && n.core.membership.Member(n.id) != nil {
			leader, term = n.id, n.core.term
		}
	}
	return leader
}

func (env *testCluster) randomNode() *testNode { return env.nodes[env.rng.IntN(len(env.nodes))] }

// step performs a random action.
func (env *testCluster) step() {
	env.now = env.now.Add(stepDuration)
	n := env.randomNode()
	switch p := env.rng.IntN(1000); {
	case p < 500 && len(env.inFlight) > 0:
		// Mostly deliver in order, like a connection.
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
		n.append()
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
	case p < 960:
		n.core.compactNow()
	case p < 970:
		env.changeMembership()
	case p < 975:
		n.core.TransferLeadership(env.randomNode().id, func(error) {})
	case p < 985:
		env.partitioned, env.lossRate = 0, 0
	case p < 990:
		env.partitioned = env.randomNode().id
	case p < 992:
		env.lossRate = 0.3
	case p < 993:
		n.restart()
	default:
		n.core.ReportUnreachable(env.randomNode().id)
	}
	n.advance()
}

// snapshottingLog saves a snapshot before each compaction, as a node with a journal does.
type snapshottingLog struct {
	*storage.Memory
	node *testNode
}

func (l snapshottingLog) Compact(index uint64) error {
	l.node.savedSnapshot = l.node.store.View()
	return l.Memory.Compact(index)
}

// restart simulates a power cut. The node keeps its last snapshot, the durable entries after
// it, and the hard state of the last sync. A snapshot that is being installed is completed.
func (n *testNode) restart() {
	n.env.t.Helper()
	for slices.ContainsFunc(n.appends, func(w walWork) bool { return len(w.snapshots) > 0 }) {
		n.append()
	}
	var eff effects
	n.core.failAll(&eff)
	for _, task := range n.applies {
		for _, f := range task.pending {
			if f != nil {
				eff.failedWrites = append(eff.failedWrites, failedWrites{refs: f.refs, err: ErrUnknownOutcome})
			}
		}
	}
	n.notifyWaiters(&eff)

	meta := &raftpb.SnapshotMetadata{Index: new(uint64(0)), Term: new(uint64(0))}
	store := kv.NewStore()
	if n.savedSnapshot != nil {
		meta = MetadataOf(n.savedSnapshot)
		store.Restore(n.savedSnapshot)
	}
	last, _ := n.log.LastIndex() // never fails
	for _, lost := range n.appends {
		if entries := lost.appends[0].GetEntries(); len(entries) > 0 {
			last = min(last, entries[0].GetIndex()-1)
		}
	}
	var entries []*raftpb.Entry
	if last > meta.GetIndex() {
		var err error
		if entries, err = n.log.Entries(meta.GetIndex()+1, last+1, noLimit); err != nil {
			n.env.t.Fatal(err)
		}
	}
	n.log.Memory = storage.NewMemory()
	hs := &raftpb.HardState{Term: n.synced.Term, Vote: n.synced.Vote, Commit: new(max(n.synced.GetCommit(), meta.GetIndex()))}
	n.log.Restore(meta)
	if err := n.log.Append(entries, hs); err != nil {
		n.env.t.Fatal(err)
	}
	n.term, n.index, n.written = 0, 0, hs
	cfg := n.core.cfg
	cfg.Incarnation += 1000
	n.manualReplica = newManualReplica(n.env.t, cfg, n.log, store, n.time)
}

// changeMembership asks the leader for a random set of one to three voters. In a growing cluster it
// may also add or remove a node.
func (env *testCluster) changeMembership() {
	leader := env.leader()
	if leader == 0 {
		return
	}
	c := env.nodes[leader-1].core
	members := env.members(leader)
	waiter, cancelled := env.newWaiter(), false
	reached := func(*kvv1.Membership) bool { return true }
	done := func(m *kvv1.Membership, err error) {
		env.completeWaiter(waiter)
		if err != nil {
			return
		}
		env.changesDone++
		if !reached(m) {
			env.t.Fatalf("a change that asked for something else succeeds with %v", m)
		}
		if m == c.membership && !cancelled {
			env.checkElectable(m, env.nodes[leader-1].voterChangeIndex)
		}
	}
	one := members[env.rng.IntN(len(members))]
	var ch *pendingChange
	switch p := env.rng.IntN(4); {
	case env.addsAndRemovesNodes && p == 0 && len(members) < 6:
		added := env.spareNode().member()
		reached = func(m *kvv1.Membership) bool { return m.Member(added.GetId()) != nil }
		ch = c.ChangeMembership(AddLearner(added), done)
	case env.addsAndRemovesNodes && p == 1 && len(members) > 4:
		reached = func(m *kvv1.Membership) bool { return m.Member(one.id) == nil }
		ch = c.ChangeMembership(RemoveNode(one.id), done)
	default:
		var voters []uint64
		count := 3
		if env.rng.IntN(3) == 0 {
			count = 1
		}
		for _, i := range env.rng.Perm(len(members))[:min(count, len(members))] {
			voters = append(voters, members[i].id)
		}
		reached = func(m *kvv1.Membership) bool { return slices.Equal(sortedIDs(m.GetVoters()), sortedIDs(voters)) }
		ch = c.ChangeMembership(SetVoters(voters, true), done)
	}
	if ch != nil && env.rng.IntN(4) == 0 {
		cancelled = true
		c.CancelChange(ch, errors.New("given up"))
	}
	env.nodes[leader-1].advance()
}

// checkElectable checks that the voters can elect a leader after the death of any minority.
// For that, a majority must know the change of voters at the given index, and no other
// voter may have a longer log.
func (env *testCluster) checkElectable(m *kvv1.Membership, change uint64) {
	env.t.Helper()
	type end struct{ term, index uint64 }
	var knowing []end
	var longest end // last entry of a voter that does not know the change
	compare := func(a, b end) int { return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index)) }
	voters := m.GetVoters()
	for _, id := range voters {
		n := env.nodes[id-1]
		index, _ := n.log.LastIndex() // never fails
		term, err := n.log.Term(index)
		if err != nil {
			env.t.Fatal(err)
		}
		switch log := (end{term, index}); {
		case n.core.rn.BasicStatus().GetCommit() >= change:
			knowing = append(knowing, log)
		case compare(log, longest) > 0:
			longest = log
		}
	}
	electable := slices.DeleteFunc(knowing, func(log end) bool { return compare(log, longest) < 0 })
	if len(electable) <= len(voters)/2 {
		env.t.Fatalf("a change is done, and only %d of voters %v can be elected without its leader", len(electable), voters)
	}
}

// spareNode returns a node that has never been a member.
func (env *testCluster) spareNode() *testNode {
	last := env.nodes[len(env.nodes)-1]
	if m := env.latestMembership(); m.Member(last.id) != nil || slices.Contains(m.GetRemovedIds(), last.id) {
		last = env.addNode()
		last.core.cfg.Batching = env.randomBatching()
	}
	return last
}

// latestMembership returns the membership of the node that has applied most.
func (env *testCluster) latestMembership() *kvv1.Membership {
	most := env.nodes[0]
	for _, n := range env.nodes {
		if n.core.applied > most.core.applied {
			most = n
		}
	}
	return most.core.membership
}

// members returns the members that a node knows.
func (env *testCluster) members(id uint64) (nodes []*testNode) {
	for _, m := range env.nodes[id-1].core.membership.GetNodes() {
		nodes = append(nodes, env.nodes[m.GetId()-1])
	}
	return nodes
}

func copyMessage(m *raftpb.Message) *raftpb.Message {
	return &raftpb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index,
		Entries: slices.Clone(m.Entries), Commit: m.Commit, Vote: m.Vote, Snapshot: m.Snapshot,
		Reject: m.Reject, RejectHint: m.RejectHint, Context: m.Context,
	}
}

// deliver delivers the i-th message, or loses it.
func (env *testCluster) deliver(i int) {
	m := env.inFlight[i]
	env.inFlight = slices.Delete(env.inFlight, i, i+1)
	from, to := env.nodes[m.GetFrom()-1], env.nodes[m.GetTo()-1]
	lost := from.id == env.partitioned || to.id == env.partitioned || env.rng.Float64() < env.lossRate
	if m.GetType() == raftpb.MsgSnap {
		index := m.GetSnapshot().GetMetadata().GetIndex()
		view := from.core.snapshots.view
		gone := view == nil || view.State().Index != index
		first, _ := from.log.FirstIndex() // never fails
		if s := from.core.snapshots; gone && s.transfers[to.id].index == index && index+1 >= first && index >= from.core.confIndex {
			env.t.Fatalf("node %d let go of the snapshot at index %d on its way to node %d", from.id, index, to.id)
		}
		lost = lost || gone
		if !lost {
			to.core.StepSnapshot(m, roundTripSnapshot(env.t, view))
		}
		from.core.ReportSnapshot(to.id, !lost)
		from.advance()
	}
	if lost {
		return
	}
	if to.core.role == raft.StateLeader && !to.core.sent.covers(m) {
		env.t.Fatalf("node %d would not believe an honest %s", to.id, raft.DescribeMessage(m, describeEntry))
	}
	if m.GetType() != raftpb.MsgSnap {
		to.readHeartbeats.recordResponse(m, to.core)
		to.core.Step(m)
	}
	to.advance()
}

// advance does a round and checks the node.
func (n *testNode) advance() {
	n.manualReplica.advance()
	n.checkInvariants()
}

// runUntilIdle completes all work of the node.
func (n *testNode) runUntilIdle() {
	n.advance()
	for len(n.appends) > 0 || len(n.applies) > 0 {
		n.append()
		n.apply()
	}
}

// append makes one append durable.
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
	if len(m.GetEntries()) > 0 || n.written.GetTerm() != n.synced.GetTerm() || n.written.GetVote() != n.synced.GetVote() {
		n.synced = n.written
	}
	n.advance()
}

// apply runs one task.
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
		env.t.Fatalf("node %d applies another entry at index %d", n.id, e.GetIndex())
	}
	env.entryHashes[e.GetIndex()] = h
}

// checkInvariants checks the invariants of a node.
func (n *testNode) checkInvariants() {
	t, s := n.env.t, n.store.State()
	t.Helper()
	if n.core.term < n.term || s.Index < n.index {
		t.Fatalf("node %d went back from term %d index %d to term %d index %d", n.id, n.term, n.index, n.core.term, s.Index)
	}
	if n.core.divergentTerm > 0 {
		t.Fatalf("node %d refused the leader of term %d, and no write was lost", n.id, n.core.divergentTerm)
	}
	n.term, n.index = n.core.term, s.Index
	if n.core.role == raft.StateLeader {
		if other := n.env.leaders[n.term]; other != 0 && other != n.id {
			t.Fatalf("nodes %d and %d lead in term %d", other, n.id, n.term)
		}
		n.env.leaders[n.term] = n.id
	} else if len(n.core.queue) > 0 {
		t.Fatalf("node %d does not lead and keeps %d commands that are in no log", n.id, len(n.core.queue))
	}
}

func (env *testCluster) newWaiter() int {
	env.lastWaiterID++
	env.pendingWaiters[env.lastWaiterID] = true
	return env.lastWaiterID
}

func (env *testCluster) completeWaiter(waiter int) {
	env.t.Helper()
	if !env.pendingWaiters[waiter] {
		env.t.Fatalf("waiter %d heard twice", waiter)
	}
	delete(env.pendingWaiters, waiter)
}

// checkedWrite waits for a write.
type checkedWrite struct {
	env    *testCluster
	waiter int
	key    string
}

func (w *checkedWrite) Done(_ int, r kv.Result, err error) {
	w.env.completeWaiter(w.waiter)
	switch {
	case err == nil:
		w.env.acked[w.key] = r.Index
		w.env.maxRevisionSeen = max(w.env.maxRevisionSeen, r.Revision)
	case errors.Is(err, ErrNotLeader), errors.Is(err, ErrStopped):
		w.env.rejected[w.key] = true
	case errors.Is(err, ErrUnknownOutcome):
		w.env.unknown++
	default:
		w.env.t.Fatalf("a write gets %v", err)
	}
}

func (n *testNode) propose(count int) {
	var writes []Write
	for range count {
		n.env.submitted++
		w := &checkedWrite{n.env, n.env.newWaiter(), fmt.Sprintf("k%d", n.env.submitted)}
		p := Write{Command: kv.Command{Kind: kv.KindPut, Key: []byte(w.key), Value: make([]byte, n.env.rng.IntN(100))}, Waiter: w}
		p.size = kv.CommandSize(&p.Command)
		writes = append(writes, p)
	}
	n.core.Enqueue(writes, n.time())
}

// checkedRead waits for a read, which must see every revision acknowledged before it
// began.
type checkedRead struct {
	node        *testNode
	waiter      int
	minRevision uint64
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
		env.t.Fatalf("node %d reads revision %d, %d was acknowledged before", r.node.id, s.Revision, r.minRevision)
	}
	env.maxRevisionSeen = max(env.maxRevisionSeen, s.Revision) // later reads must see this revision too
}

func (n *testNode) read() {
	r := &checkedRead{n, n.env.newWaiter(), n.env.maxRevisionSeen}
	if n.env.rng.IntN(2) == 0 {
		n.core.Read(r)
		return
	}
	if leader := n.env.leader(); leader > 0 && n.env.rng.IntN(4) == 0 {
		r.node = n.env.nodes[leader-1] // otherwise a node that may believe it leads
	}
	r.node.core.ReadUnderLease(r)
	r.node.advance()
}

// joinBehindSnapshot adds a node while the leader has an older snapshot. The node would
// ignore that snapshot, so it must get a new one.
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
		n.core.ChangeMembership(AddLearner(env.spareNode().member()), func(*kvv1.Membership, error) { env.completeWaiter(waiter) })
		n.runUntilIdle()
		return
	}
}

// healAndVerify repairs the network, waits until the cluster is idle, and checks its state.
func (env *testCluster) healAndVerify() {
	t := env.t
	t.Helper()
	env.partitioned, env.lossRate = 0, 0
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
		return len(env.pendingWaiters) == 0
	}
	if env.addsAndRemovesNodes {
		env.joinBehindSnapshot()
	}
	for round := 0; !done(); round++ {
		if round == 200 {
			for _, n := range env.nodes {
				t.Logf("node %d: %+v", n.id, n.core.Status())
			}
			t.Fatalf("does not come to rest: %d waiters have not heard", len(env.pendingWaiters))
		}
		env.settle()
	}
	leader := env.leader()
	hash := env.nodes[leader-1].store.View().Hash()
	for _, n := range env.members(leader) {
		if n.store.View().Hash() != hash {
			t.Fatalf("node %d has another state than the leader, node %d", n.id, leader)
		}
		for key := range env.acked {
			if _, _, found := n.store.Get([]byte(key)); !found {
				t.Fatalf("node %d lost the acknowledged write of %s", n.id, key)
			}
		}
		for key := range env.rejected {
			if _, _, found := n.store.Get([]byte(key)); found {
				t.Fatalf("node %d has %s, whose write was refused", n.id, key)
			}
		}
	}
}

// compactNow takes a view as for a follower, and drops every applied entry that no live follower needs.
func (c *core) compactNow() {
	c.snapshots.viewRequested = true
	to := min(c.applied, c.maxCompactIndex())
	if first, err := c.log.FirstIndex(); err == nil && to >= first {
		_ = c.log.Compact(to) // never fails in this range
	}
}
