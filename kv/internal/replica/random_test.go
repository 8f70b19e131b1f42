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
	testutil.Slow(t)
	seeds := []uint64{*randomSeed}
	if *randomSeed == 0 {
		seeds = seeds[:0]
		for range 24 {
			seeds = append(seeds, rand.Uint64()|1)
		}
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			env := newRandomCluster(t, 4, 5, seed)
			for _, n := range env.nodes {
				n.core.cfg.Batching = env.batching()
			}
			env.grows = true
			env.form()
			for range 6000 {
				env.step()
			}
			env.heal()
			t.Logf("%d writes acknowledged of %d, %d unknown, %d reads, %d under a lease; %d leaders, %d snapshots, %d changes",
				len(env.acked), env.written, env.unknown, env.readsDone, env.leaseReads(), len(env.leaders), env.installed, env.changed)
		})
	}
}

// randomCluster contains the cores, the messages in flight, and the results that clients
// have seen.
type randomCluster struct {
	t             *testing.T
	rng           *rand.Rand
	now           time.Time
	nodes         []*randomNode
	wire          []*raftpb.Message
	grows         bool // the test adds and removes nodes
	electionTicks int
	cut           uint64  // isolated node; 0 if none
	loss          float64 // share of messages lost

	written, unknown, readsDone int
	installed, changed          int
	acked                       map[string]uint64            // index of each acknowledged write; every key is written once
	refused                     map[string]bool              // writes that certainly have no effect
	entries                     map[uint64][sha256.Size]byte // hash of the entry applied at each index, on any node
	leaders                     map[uint64]uint64            // by term
	open                        map[int]bool                 // unanswered waiters
	waiters                     int
	highest                     uint64 // highest revision that a client has seen
}

// randomNode is a core whose log and store work only when the test tells them to.
type randomNode struct {
	*stepped

	env     *randomCluster
	id      uint64
	log     savingLog
	durable *kv.View          // last saved snapshot, or nil
	written *raftpb.HardState // of the last durable append
	synced  *raftpb.HardState // as of the last sync, caused by entries or a vote
	term    uint64
	index   uint64 // applied
	ticked  int64  // ticks that had fired when it last handled one

	newVoters uint64 // index of the last change of voters that the node applied
}

func newRandomCluster(t *testing.T, count, electionTicks int, seed uint64) *randomCluster {
	t.Helper()
	env := &randomCluster{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1700000000, 0),
		acked: make(map[string]uint64), refused: make(map[string]bool), entries: make(map[uint64][sha256.Size]byte),
		leaders: make(map[uint64]uint64), open: make(map[int]bool),
	}
	env.electionTicks = electionTicks
	for range count {
		env.start()
	}
	return env
}

// founded returns a cluster of one node, and others that may join.
func founded(t *testing.T, count int) *randomCluster {
	t.Helper()
	env := newRandomCluster(t, count, 10, 1)
	env.found()
	return env
}

// formed returns a cluster of three voters, and of learners beyond them.
func formed(t *testing.T, count int) *randomCluster {
	t.Helper()
	env := newRandomCluster(t, count, 10, 1)
	env.form()
	env.settle()
	return env
}

// takeOver delivers the leader's MsgTimeoutNow.
func (n *randomNode) takeOver(term uint64) {
	n.core.Step(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(n.core.leader), To: &n.id, Term: &term})
}

// batching returns a random strategy with small random limits.
func (env *randomCluster) batching() Batching {
	return Batching{
		Strategy: []string{BatchNone, BatchGreedy, BatchLinger}[env.rng.IntN(3)],
		MaxCount: 1 + env.rng.IntN(10), MaxBytes: 1 + env.rng.IntN(500),
		Linger: time.Duration(env.rng.IntN(20)) * time.Millisecond,
	}
}

// start adds an empty node with the next id.
func (env *randomCluster) start() *randomNode {
	env.t.Helper()
	n := &randomNode{env: env, id: uint64(len(env.nodes) + 1), written: &raftpb.HardState{}, synced: &raftpb.HardState{}}
	n.log = savingLog{storage.NewMemory(), n}
	cfg := testConfig(n.id)
	cfg.ElectionTicks, cfg.LogEntries, cfg.LogSize = env.electionTicks, 8, 4000
	cfg.PackSize, cfg.AppendSize, cfg.InflightMsgs = 200, 300, 4
	cfg.Send = func(ms []*raftpb.Message) { env.wire = append(env.wire, ms...) }
	n.stepped = newStepped(env.t, cfg, n.log, kv.NewStore(), n.time)
	env.nodes = append(env.nodes, n)
	return n
}

func (n *randomNode) member() *kvv1.Member { return memberFor(n.core) }

// found makes the first node a cluster of one.
func (env *randomCluster) found() {
	env.t.Helper()
	if _, err := env.nodes[0].core.Init(0xc1, env.nodes[0].member()); err != nil {
		env.t.Fatal(err)
	}
	env.settle()
}

// form makes the first three nodes voters and the others learners.
func (env *randomCluster) form() {
	env.t.Helper()
	env.found()
	first := env.nodes[0].core
	failed := func(_ *kvv1.Membership, err error) {
		if err != nil {
			env.t.Fatalf("forming the cluster: %v", err)
		}
	}
	for _, n := range env.nodes[1:] {
		first.Change(AddLearner(n.member()), failed)
		env.settle()
	}
	first.Change(SetVoters([]uint64{1, 2, 3}, true), failed)
	env.settle()
}

// settle runs some ticks without any loss and completes all work.
func (env *randomCluster) settle() {
	for range 5 {
		env.now = env.now.Add(10 * time.Millisecond)
		for _, n := range env.nodes {
			n.core.Tick()
			n.pump()
		}
		for len(env.wire) > 0 {
			env.deliver(0)
		}
	}
}

func (env *randomCluster) leader() uint64 {
	var leader, term uint64
	for _, n := range env.nodes {
		if n.core.role == raft.StateLeader && n.core.term >= term && n.core.membership.Member(n.id) != nil {
			leader, term = n.id, n.core.term
		}
	}
	return leader
}

func (env *randomCluster) node() *randomNode { return env.nodes[env.rng.IntN(len(env.nodes))] }

// step performs a random action.
func (env *randomCluster) step() {
	env.now = env.now.Add(walkStep)
	n := env.node()
	switch p := env.rng.IntN(1000); {
	case p < 500 && len(env.wire) > 0:
		// Mostly deliver in order, like a connection.
		i := 0
		if env.rng.IntN(10) == 0 {
			i = env.rng.IntN(len(env.wire))
		}
		m := env.wire[i]
		if m.GetType() != raftpb.MsgSnap && env.rng.IntN(20) == 0 {
			env.wire = append(env.wire, copyMessage(m)) // duplicate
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
		env.change()
	case p < 975:
		n.core.Transfer(env.node().id, func(error) {})
	case p < 985:
		env.cut, env.loss = 0, 0
	case p < 990:
		env.cut = env.node().id
	case p < 992:
		env.loss = 0.3
	case p < 993:
		n.restart()
	default:
		n.core.ReportUnreachable(env.node().id)
	}
	n.advance()
}

// savingLog saves a snapshot before each compaction, as a node with a journal does.
type savingLog struct {
	*storage.Memory
	node *randomNode
}

func (l savingLog) Compact(index uint64) error {
	l.node.durable = l.node.store.View()
	return l.Memory.Compact(index)
}

// restart simulates a power cut. The node keeps its last snapshot, the durable entries after
// it, and the hard state of the last sync. A snapshot that is being installed is completed.
func (n *randomNode) restart() {
	n.env.t.Helper()
	for slices.ContainsFunc(n.appends, func(w journalWork) bool { return len(w.snapshots) > 0 }) {
		n.append()
	}
	var eff Effects
	n.core.stop(&eff)
	for _, task := range n.applies {
		for _, f := range task.waiters {
			if f != nil {
				eff.Failed = append(eff.Failed, FailedWrites{refs: f.refs, err: ErrUnknownOutcome})
			}
		}
	}
	n.respond(&eff)

	meta := &raftpb.SnapshotMetadata{Index: new(uint64(0)), Term: new(uint64(0))}
	store := kv.NewStore()
	if n.durable != nil {
		meta = MetadataOf(n.durable)
		store.Restore(n.durable)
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
		if entries, err = n.log.Entries(meta.GetIndex()+1, last+1, unlimited); err != nil {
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
	n.stepped = newStepped(n.env.t, cfg, n.log, store, n.time)
}

// change asks the leader for a random set of one to three voters. In a growing cluster it
// may also add or remove a node.
func (env *randomCluster) change() {
	leader := env.leader()
	if leader == 0 {
		return
	}
	c := env.nodes[leader-1].core
	members := env.members(leader)
	waiter, cancelled := env.waiter(), false
	reached := func(*kvv1.Membership) bool { return true }
	done := func(m *kvv1.Membership, err error) {
		env.heard(waiter)
		if err != nil {
			return
		}
		env.changed++
		if !reached(m) {
			env.t.Fatalf("a change that asked for something else succeeds with %v", m)
		}
		if m == c.membership && !cancelled {
			env.checkKnown(m, env.nodes[leader-1].newVoters)
		}
	}
	one := members[env.rng.IntN(len(members))]
	var ch *Change
	switch p := env.rng.IntN(4); {
	case env.grows && p == 0 && len(members) < 6:
		added := env.newcomer().member()
		reached = func(m *kvv1.Membership) bool { return m.Member(added.GetId()) != nil }
		ch = c.Change(AddLearner(added), done)
	case env.grows && p == 1 && len(members) > 4:
		reached = func(m *kvv1.Membership) bool { return m.Member(one.id) == nil }
		ch = c.Change(RemoveNode(one.id), done)
	default:
		var voters []uint64
		count := 3
		if env.rng.IntN(3) == 0 {
			count = 1
		}
		for _, i := range env.rng.Perm(len(members))[:min(count, len(members))] {
			voters = append(voters, members[i].id)
		}
		reached = func(m *kvv1.Membership) bool { return slices.Equal(sorted(m.GetVoters()), sorted(voters)) }
		ch = c.Change(SetVoters(voters, true), done)
	}
	if ch != nil && env.rng.IntN(4) == 0 {
		cancelled = true
		c.CancelChange(ch, errors.New("given up"))
	}
	env.nodes[leader-1].advance()
}

// checkKnown checks that the voters can elect a leader after the death of any minority.
// For that, a majority must know the change of voters at the given index, and no other
// voter may have a longer log.
func (env *randomCluster) checkKnown(m *kvv1.Membership, change uint64) {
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

// newcomer returns a node that has never been a member.
func (env *randomCluster) newcomer() *randomNode {
	last := env.nodes[len(env.nodes)-1]
	if m := env.newest(); m.Member(last.id) != nil || slices.Contains(m.GetRemovedIds(), last.id) {
		last = env.start()
		last.core.cfg.Batching = env.batching()
	}
	return last
}

// newest returns the membership of the node that has applied most.
func (env *randomCluster) newest() *kvv1.Membership {
	most := env.nodes[0]
	for _, n := range env.nodes {
		if n.core.applied > most.core.applied {
			most = n
		}
	}
	return most.core.membership
}

// members returns the members that a node knows.
func (env *randomCluster) members(id uint64) (nodes []*randomNode) {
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
func (env *randomCluster) deliver(i int) {
	m := env.wire[i]
	env.wire = slices.Delete(env.wire, i, i+1)
	from, to := env.nodes[m.GetFrom()-1], env.nodes[m.GetTo()-1]
	lost := from.id == env.cut || to.id == env.cut || env.rng.Float64() < env.loss
	if m.GetType() == raftpb.MsgSnap {
		index := m.GetSnapshot().GetMetadata().GetIndex()
		view := from.core.snap.view
		gone := view == nil || view.State().Index != index
		first, _ := from.log.FirstIndex() // never fails
		if s := from.core.snap; gone && s.transfers[to.id].index == index && index+1 >= first && index >= from.core.confIndex {
			env.t.Fatalf("node %d let go of the snapshot at index %d on its way to node %d", from.id, index, to.id)
		}
		lost = lost || gone
		if !lost {
			to.core.Install(m, carry(env.t, view))
		}
		from.core.ReportSnapshot(to.id, !lost)
		from.advance()
	}
	if lost {
		return
	}
	if to.core.role == raft.StateLeader && !to.core.sent.confirms(m) {
		env.t.Fatalf("node %d would not believe an honest %s", to.id, raft.DescribeMessage(m, describeEntry))
	}
	if m.GetType() != raftpb.MsgSnap {
		to.rounds.answered(m, to.core)
		to.core.Step(m)
	}
	to.advance()
}

// advance does a round and checks the node.
func (n *randomNode) advance() {
	n.stepped.advance()
	n.check()
}

// pump completes all work of the node.
func (n *randomNode) pump() {
	n.advance()
	for len(n.appends) > 0 || len(n.applies) > 0 {
		n.append()
		n.apply()
	}
}

// append makes one append durable.
func (n *randomNode) append() {
	if len(n.appends) == 0 {
		return
	}
	m, snapshot := n.stepped.append()
	if snapshot != nil {
		n.durable = snapshot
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
func (n *randomNode) apply() {
	if len(n.applies) == 0 {
		return
	}
	t := n.applies[0]
	if t.Restore != nil {
		n.env.installed++
	}
	before := n.store.Membership()
	for _, e := range t.Entries {
		n.env.agree(n, e)
		if m := t.Memberships[e.GetIndex()]; m != nil {
			if joint(before) || !slices.Equal(before.GetVoters(), m.GetVoters()) {
				n.newVoters = e.GetIndex()
			}
			before = m
		}
	}
	n.stepped.apply()
	n.advance()
}

// agree checks that all nodes apply the same entry at an index.
func (env *randomCluster) agree(n *randomNode, e *raftpb.Entry) {
	env.t.Helper()
	h := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", e.GetTerm(), e.GetType(), e.GetData()))
	if other, seen := env.entries[e.GetIndex()]; seen && other != h {
		env.t.Fatalf("node %d applies another entry at index %d", n.id, e.GetIndex())
	}
	env.entries[e.GetIndex()] = h
}

// check checks the invariants of a node.
func (n *randomNode) check() {
	t, s := n.env.t, n.store.State()
	t.Helper()
	if n.core.term < n.term || s.Index < n.index {
		t.Fatalf("node %d went back from term %d index %d to term %d index %d", n.id, n.term, n.index, n.core.term, s.Index)
	}
	if n.core.lossyTerm > 0 {
		t.Fatalf("node %d refused the leader of term %d, and no write was lost", n.id, n.core.lossyTerm)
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

func (env *randomCluster) waiter() int {
	env.waiters++
	env.open[env.waiters] = true
	return env.waiters
}

func (env *randomCluster) heard(waiter int) {
	env.t.Helper()
	if !env.open[waiter] {
		env.t.Fatalf("waiter %d heard twice", waiter)
	}
	delete(env.open, waiter)
}

// randomWrite waits for a write.
type randomWrite struct {
	env    *randomCluster
	waiter int
	key    string
}

func (w *randomWrite) Done(_ int, r kv.Result, err error) {
	w.env.heard(w.waiter)
	switch {
	case err == nil:
		w.env.acked[w.key] = r.Index
		w.env.highest = max(w.env.highest, r.Revision)
	case errors.Is(err, ErrNotLeader), errors.Is(err, ErrStopped):
		w.env.refused[w.key] = true
	case errors.Is(err, ErrUnknownOutcome):
		w.env.unknown++
	default:
		w.env.t.Fatalf("a write gets %v", err)
	}
}

func (n *randomNode) propose(count int) {
	var ps []Write
	for range count {
		n.env.written++
		w := &randomWrite{n.env, n.env.waiter(), fmt.Sprintf("k%d", n.env.written)}
		p := Write{Command: kv.Command{Kind: kv.KindPut, Key: []byte(w.key), Value: make([]byte, n.env.rng.IntN(100))}, Waiter: w}
		p.size = kv.CommandSize(&p.Command)
		ps = append(ps, p)
	}
	n.core.Enqueue(ps, n.time())
}

// randomRead waits for a read, which must see every revision acknowledged before it
// began.
type randomRead struct {
	node   *randomNode
	waiter int
	least  uint64
}

func (r *randomRead) Ready(err error) {
	env := r.node.env
	env.heard(r.waiter)
	if err != nil {
		return
	}
	env.readsDone++
	s := r.node.store.State()
	if s.Revision < r.least {
		env.t.Fatalf("node %d reads revision %d, %d was acknowledged before", r.node.id, s.Revision, r.least)
	}
	env.highest = max(env.highest, s.Revision) // later reads must see this revision too
}

func (n *randomNode) read() {
	r := &randomRead{n, n.env.waiter(), n.env.highest}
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
func (env *randomCluster) joinBehindSnapshot() {
	for range 20 {
		env.settle()
		leader := env.leader()
		if leader == 0 || env.nodes[leader-1].core.change != nil {
			continue
		}
		n := env.nodes[leader-1]
		n.core.compactNow()
		n.pump()
		waiter := env.waiter()
		n.core.Change(AddLearner(env.newcomer().member()), func(*kvv1.Membership, error) { env.heard(waiter) })
		n.pump()
		return
	}
}

// heal repairs the network, waits until the cluster is idle, and checks its state.
func (env *randomCluster) heal() {
	t := env.t
	t.Helper()
	env.cut, env.loss = 0, 0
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
		return len(env.open) == 0
	}
	if env.grows {
		env.joinBehindSnapshot()
	}
	for round := 0; !done(); round++ {
		if round == 200 {
			for _, n := range env.nodes {
				t.Logf("node %d: %+v", n.id, n.core.Status())
			}
			t.Fatalf("does not come to rest: %d waiters have not heard", len(env.open))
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
		for key := range env.refused {
			if _, _, found := n.store.Get([]byte(key)); found {
				t.Fatalf("node %d has %s, whose write was refused", n.id, key)
			}
		}
	}
}

// compactNow takes a view as for a follower, and drops every applied entry that no live follower needs.
func (c *Core) compactNow() {
	c.snap.wanted = true
	to := min(c.applied, c.neededFrom())
	if first, err := c.log.FirstIndex(); err == nil && to >= first {
		_ = c.log.Compact(to) // never fails in this range
	}
}
