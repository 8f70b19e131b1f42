package replica

import (
	"math"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// core is a replica as a pure state machine. Events go in through Step, Tick, Enqueue,
// Read, Appended, Applied and the admin calls. Advance returns the effects to carry out.
// Core has no goroutine, clock or I/O, so tests can drive every interleaving. Not safe
// for concurrent use.
type core struct {
	cfg       Config
	log       Log
	snapshots *snapshotStorage // adds snapshots on demand to log
	rn        *raft.RawNode
	now       time.Time
	startTime time.Time // command times are relative to it
	ticks     uint64    // since began

	raftState
	electionState
	proposalState // propose.go
	membershipState
	reads         readIndexQueue
	lease         lease
	leaseReads    []ReadWaiter // lease reads that serveLeaseReads has not handled
	sent          sentWatermark
	appendMonitor appendMonitor

	receivedSnapshots []*kv.View // snapshots passed to raft since the last Ready
	onDrained         func()     // set when the node stops; called once nothing is under way
	lastRejectionLog  time.Time
	counters          Counters
	histograms        *Histograms
}

// raftState is how far this node has come. Terms and indexes only grow, and applied never
// exceeds committed.
type raftState struct {
	role            raft.StateType
	leader          uint64 // 0 if unknown
	term            uint64
	committed       uint64 // at least the commit index of every message sent
	applied         uint64 // by the store, as Applied reported
	pendingRestores int    // snapshots from a leader that have not reached the log yet; see isLogStale
	committedTerm   uint64 // of the last entry handed out for applying
	divergentTerm   uint64 // term of the leader that detectDivergentLeader found
	problem         string // why this node refuses its leader; empty if it doesn't
}

// electionState is what this node has promised or put off in elections. It never votes for a higher
// term before tick noVoteBefore, unless the leader itself asked for the election.
type electionState struct {
	noVoteBefore       uint64          // tick
	campaignIndex      uint64          // index of the last entry of Init, until it is applied; else 0
	deferredTimeoutNow *raftpb.Message // until all committed entries are applied
	commitHint         *raftpb.Message // last refused vote that told a new commit index
}

// membershipState is the membership, its changes, and the leader's knowledge of each node.
// At most one change and one transfer are under way.
type membershipState struct {
	membership        *kvv1.Membership
	confIndex         uint64           // of the last configuration change handed out for applying
	change            *pendingChange   // under way, or nil
	transfer          *pendingTransfer // under way, or nil
	voterBarrierIndex uint64           // see proposeVoterBarrier; 0 if no entry could be proposed

	lastContact   map[uint64]uint64 // tick of the last message, by node
	lastSentIndex map[uint64]uint64 // last entry sent in this leadership, by node
	compactedPast map[uint64]bool   // nodes that the log was cut without, in this leadership
}

// newCore returns a core that owns the log. State and membership must match the store.
func newCore(cfg Config, log Log, state kv.State, membership *kvv1.Membership, now time.Time) (*core, error) {
	c := &core{
		cfg: cfg, log: log, now: now, startTime: now,
		raftState:     raftState{applied: state.Index},
		proposalState: proposalState{maxEntrySize: noLimit},
		histograms:    newHistograms(),
		membershipState: membershipState{
			membership:    membership,
			lastContact:   make(map[uint64]uint64),
			lastSentIndex: make(map[uint64]uint64),
			compactedPast: make(map[uint64]bool),
		},
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c.snapshots = &snapshotStorage{Log: log, core: c, transfers: make(map[uint64]snapshotTransfer)}
	rc := cfg.Raft()
	rc.Storage, rc.Logger, rc.Applied = c.snapshots, &raftLogger{cfg.Logger}, state.Index
	var err error
	if c.rn, err = raft.NewRawNode(&rc); err != nil {
		return nil, err
	}
	status := c.rn.BasicStatus()
	c.term, c.committed = status.GetTerm(), status.GetCommit()
	if c.term > 0 {
		c.noVoteBefore = uint64(cfg.ElectionTicks) // it may have heard a leader just before the restart
	}
	c.lease.init(cfg, now)
	c.reads.init(cfg)
	return c, nil
}

// Step handles a message from a peer.
func (c *core) Step(m *raftpb.Message) {
	c.lastContact[m.GetFrom()] = c.ticks
	if m.GetType() == raftpb.MsgHeartbeat {
		// A leader never sends a commit index beyond the entries that this node
		// acknowledged. This one knows a different log, and raft would panic (pitfalls 14,
		// 19).
		if last, err := c.log.LastIndex(); err != nil || m.GetCommit() > last {
			c.problem = problemLostEntries
			c.rejectMessage(m, problemLostEntries, "commit", m.GetCommit(), "last", last)
			return
		}
	}
	if c.detectDivergentLeader(m) {
		c.problem = problemMajorityLostWrites
		c.rejectMessage(m, problemMajorityLostWrites, "applied", c.applied)
		return
	}
	if m.GetType() == raftpb.MsgHeartbeat {
		c.problem = ""
	}
	if !c.sent.covers(m) {
		c.rejectMessage(m, "confirmation of what was not sent", "index", m.GetIndex(), "sent", c.sent.index)
		return
	}
	if c.shouldRejectVote(m) {
		c.counters.VotesRejected++
		return
	}
	c.renewPromise(m)
	c.lease.recordPromise(m)
	if m.GetType() == raftpb.MsgTimeoutNow {
		c.appendMonitor.cooldownUntil = c.now.Add(transferCooldown)
	}
	if isVoteResponse(m) && m.GetCommit() > c.committed {
		c.commitHint = m
	}
	if m.GetType() == raftpb.MsgReadIndex && c.isReadIndexUnsafe() {
		return // the follower will ask again
	}
	if m.GetType() == raftpb.MsgTimeoutNow && c.applied < max(m.GetCommit(), c.rn.BasicStatus().GetCommit()) {
		// Raft refuses to campaign while it has a configuration change to apply, and the
		// old leader sends MsgTimeoutNow only once. The change may also have removed the
		// old leader. A node that does not know that would need its vote, and might not
		// get it.
		c.deferredTimeoutNow = m
		return
	}
	if err := c.rn.Step(m); err != nil {
		c.counters.MessagesRejected++
	}
}

// rejectionLogInterval is the shortest time between log lines about refused messages.
const rejectionLogInterval = 10 * time.Second

// rejectMessage counts a message that no correct peer sends, and logs some of many.
func (c *core) rejectMessage(m *raftpb.Message, reason string, details ...any) {
	c.counters.MessagesRejected++
	if c.now.Sub(c.lastRejectionLog) < rejectionLogInterval {
		return
	}
	c.lastRejectionLog = c.now
	c.cfg.Logger.Warn("raft message refused",
		append([]any{"reason", reason, "from", m.GetFrom(), "type", m.GetType()}, details...)...)
}

// Tick advances the clock of raft by one tick.
func (c *core) Tick() {
	c.ticks++
	c.applyCommitHint()
	if !c.honorPreviousPromise() {
		c.rn.Tick()
	}
	c.maybeForgetLeader()
	c.reads.tick()
	c.maybeLeaveJoint()
	if c.change != nil && c.voterBarrierIndex == 0 {
		c.proposeVoterBarrier()
	}
	c.advanceChange()
	c.maybeFinishTransfer()
	c.transferIfRemoved()
	c.transferIfSlow()
	c.snapshots.tick()
	c.clearCompactedPast()
}

// maybeForgetLeader drops the leader after two election timeouts of silence. A voter campaigns
// before that, but raft lets a learner or a removed node keep a dead leader for ever.
func (c *core) maybeForgetLeader() {
	if c.role == raft.StateFollower && c.leader != raft.None && c.ticks > c.noVoteBefore+uint64(c.cfg.ElectionTicks) {
		_ = c.rn.ForgetLeader() // fails only with raft's own leases
	}
}

// ReportUnreachable tells raft that messages to a peer get lost.
func (c *core) ReportUnreachable(id uint64) { c.rn.ReportUnreachable(id) }

// ReportSnapshot tells raft whether a snapshot transfer succeeded (pitfall 16).
func (c *core) ReportSnapshot(id uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	c.snapshots.finishTransfer(id, ok)
	c.rn.ReportSnapshot(id, status)
}

// Read queues a linearizable read.
func (c *core) Read(w ReadWaiter) {
	c.reads.add(w)
	c.counters.Reads++
}

// Appended reports that a MsgStorageAppend is durable. It returns the responses to send
// to peers.
func (c *core) Appended(m *raftpb.Message) (messages []*raftpb.Message) {
	c.appendMonitor.durable = c.appendMonitor.durable || c.appendMonitor.inFlight == m
	if !raft.IsEmptySnap(m.GetSnapshot()) {
		c.pendingRestores--
	}
	for _, r := range m.GetResponses() {
		if r.GetTo() != c.cfg.ID {
			c.attachCommitHint(r)
			messages = append(messages, r)
			continue
		}
		if err := c.rn.Step(r); err != nil {
			c.counters.MessagesRejected++
		}
	}
	return messages
}

// Applied reports that the store has finished a task.
func (c *core) Applied(t *applyTask) {
	for _, r := range t.message.GetResponses() {
		_ = c.rn.Step(r)
	}
	if n := len(t.entries); n > 0 {
		c.applied = t.entries[n-1].GetIndex()
	}
	if t.restore != nil {
		c.applied = t.restore.State().Index
	}
	c.advanceChange()
	c.transferIfRemoved()
	if m := c.deferredTimeoutNow; m != nil {
		c.deferredTimeoutNow = nil
		c.Step(m)
	}
	if c.campaignIndex > 0 && c.applied >= c.campaignIndex {
		c.campaignIndex = 0
		_ = c.rn.Campaign() // if this fails, the election timeout starts the campaign
	}
	c.maybeCompact()
}

// Advance proposes queued commands and replaces the contents of eff with the next
// effects. Call it until it returns false, which means that there are none.
func (c *core) Advance(now time.Time, eff *effects) bool {
	c.now = now
	eff.reset()
	c.proposeQueued(eff)
	c.serveLeaseReads(eff)
	c.reads.expire(c, eff)
	c.reads.maybeStartRound(c)
	if c.rn.HasReady() {
		c.handleReady(c.rn.Ready(), eff)
	}
	c.receivedSnapshots = nil
	c.appendMonitor.observe(c.now, c.committed)
	c.maybeFailPending(eff)
	c.reads.completeApplied(c, eff)
	if c.snapshots.maybeScheduleView() {
		eff.applyTasks = append(eff.applyTasks, &applyTask{takeView: true})
	}
	if c.onDrained != nil && !c.hasWorkInFlight() {
		c.onDrained()
	}
	return !eff.isEmpty()
}

// handleReady converts raft's Ready into effects.
func (c *core) handleReady(rd raft.Ready, eff *effects) {
	before := c.term
	if rd.HardState != nil {
		c.term, c.committed = rd.GetTerm(), rd.GetCommit()
	}
	for _, rs := range rd.ReadStates {
		c.reads.handleReadState(c, rs)
	}
	var voteRequests []*raftpb.Message
	for _, m := range rd.Messages {
		switch {
		case m.GetTo() == raft.LocalAppendThread:
			c.handleAppend(m, eff)
		case m.GetTo() == raft.LocalApplyThread:
			c.handleCommitted(m, eff)
		case m.GetType() == raftpb.MsgVote:
			voteRequests = append(voteRequests, m)
		default:
			c.sent.record(m)
			switch m.GetType() { //nolint:exhaustive // the rest only leaves
			case raftpb.MsgTimeoutNow:
				c.lease.transferTerm = c.term
				m.Commit = new(c.confIndex) // this message may overtake the append that tells of the commit
			case raftpb.MsgHeartbeatResp:
				c.lease.attachPromise(m)
			case raftpb.MsgSnap:
				c.snapshots.startTransfer(m)
			}
			c.recordSend(m)
			eff.messages = append(eff.messages, m)
		}
	}
	if len(voteRequests) > 0 {
		// Raft would send these at once, and the votes of the others can elect a node whose own term is not durable.
		// After a crash it could win the same term again and write different entries with the same term and index
		// (pitfall 26). A campaign changes the hard state, so this Ready always has an append to wait for.
		eff.storageAppend.Responses = append(eff.storageAppend.Responses, voteRequests...)
	}
	if rd.SoftState != nil {
		c.handleSoftState(*rd.SoftState, before, eff)
	}
}

// handleSoftState handles a change of role or leader; before is the previous term.
func (c *core) handleSoftState(soft raft.SoftState, before uint64, eff *effects) {
	if c.role == raft.StateLeader && soft.RaftState != raft.StateLeader {
		c.rejectQueued(ErrNotLeader, eff)
		c.deposedTick = c.ticks
		c.failPendingTick = c.ticks
		if c.term > before { // another node campaigns or leads
			c.failPendingTick += uint64(c.cfg.ElectionTicks)
		}
	}
	if soft.RaftState == raft.StateLeader && c.role != raft.StateLeader {
		c.counters.ElectionsWon++
		c.problem = ""
		c.lastProposalTick = c.ticks
		clear(c.lastSentIndex)
		clear(c.compactedPast)
		c.voterBarrierIndex = c.committed + 1 // the first entry of the term
		c.cfg.Logger.Info("leading", "term", c.term)
	}
	c.role = soft.RaftState
	if soft.Lead != c.leader {
		c.leader = soft.Lead
		eff.leader = new(soft.Lead)
		c.cfg.Logger.Info("leader changed", "leader", c.leader, "term", c.term)
	}
	c.maybeFinishTransfer()
	if c.role != raft.StateLeader && c.change != nil && c.change.term == 0 {
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
	c.advanceChange()
}

// maxOutcomeTimeouts is the number of election timeouts that a former leader waits, at most, to learn the outcome of
// its proposals.
const maxOutcomeTimeouts = 5

// maybeFailPending fails the pending proposals of a former leader with ErrUnknownOutcome when the entries of a new leader
// are unlikely to tell their outcome soon (see commit).
func (c *core) maybeFailPending(eff *effects) {
	if c.role == raft.StateLeader {
		return
	}
	// No sign of another leader for an election timeout. A leader that lost its quorum has already waited that long.
	leaderless := c.ticks >= max(c.failPendingTick, c.noVoteBefore)
	// Heartbeats may arrive while entries don't, and raft applies no entry before it is in this node's own WAL.
	overdue := c.ticks >= c.deposedTick+maxOutcomeTimeouts*uint64(c.cfg.ElectionTicks)
	if leaderless || overdue || c.isWALStalled() {
		c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
}

// failPending fails the pending entries of terms before a term.
func (c *core) failPending(before uint64, err error, eff *effects) {
	for len(c.pending) > 0 && c.pending[0].term < before {
		p := c.popPending()
		eff.failedWrites = append(eff.failedWrites, failedWrites{refs: p.refs, bytes: p.bytes, err: err})
	}
}

// Drain refuses new commands and calls done when all pending operations are answered,
// perhaps repeatedly.
func (c *core) Drain(done func()) { c.onDrained = done }

// hasWorkInFlight reports whether an operation under way may still succeed.
func (c *core) hasWorkInFlight() bool {
	return len(c.pending) > 0 || c.change != nil && c.change.term > 0 || c.applied < c.confIndex ||
		c.leader != raft.None && c.reads.hasPending()
}

// failAll fails all operations under way.
func (c *core) failAll(eff *effects) {
	c.rejectQueued(ErrStopped, eff)
	c.abandonChange(ErrStopped, errChangeUnknown)
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
	for _, w := range c.leaseReads {
		c.reads.add(w)
	}
	c.leaseReads = nil
	c.reads.failAll(ErrStopped, eff)
}

// handleAppend passes entries, hard state and snapshots to the log.
func (c *core) handleAppend(m *raftpb.Message, eff *effects) {
	if snap := m.GetSnapshot(); !raft.IsEmptySnap(snap) {
		c.handleSnapshot(snap.GetMetadata(), eff)
	}
	c.assignIndexes(m.GetEntries())
	c.appendMonitor.start(m, c.now)
	eff.storageAppend = m
}

// handleCommitted passes committed entries to the store, together with their waiters.
func (c *core) handleCommitted(m *raftpb.Message, eff *effects) {
	t := &applyTask{entries: m.GetEntries(), message: m, committedAt: c.now.Sub(c.startTime)}
	if n := len(t.entries); n > 0 {
		c.histograms.ApplyLag.Record(int64(t.entries[n-1].GetIndex() - c.applied))
	}
	for i, e := range t.entries {
		if e.GetTerm() > c.committedTerm {
			// Terms never decrease in a log. So a pending entry of an earlier term can't be
			// committed any more.
			c.committedTerm = e.GetTerm()
			c.failPending(c.committedTerm, ErrNotLeader, eff)
			if ch := c.change; ch != nil && ch.term > 0 && ch.term < c.committedTerm && !isJoint(c.membership) && !c.isChangeInEffect() {
				c.finishChange(ErrNotLeader)
			}
		}
		if e.GetType() != raftpb.EntryNormal {
			c.applyConfChange(e, t, eff)
			c.lease.expiry = time.Time{}
		}
		if len(c.pending) == 0 || c.pending[0].index != e.GetIndex() {
			continue
		}
		p := c.popPending()
		if p.term != e.GetTerm() { // replaced by an entry of an even earlier leader
			eff.failedWrites = append(eff.failedWrites, failedWrites{refs: p.refs, bytes: p.bytes, err: ErrNotLeader})
			continue
		}
		if t.pending == nil {
			t.pending = make([]*pendingEntry, len(t.entries))
		}
		t.pending[i] = p
		c.histograms.Commit.RecordN(int64(t.committedAt-p.proposedAt), uint64(len(p.refs)))
	}
	eff.applyTasks = append(eff.applyTasks, t)
}
