package replica

import (
	"math"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Core is a replica as a pure state machine. Events go in through Step, Tick, Enqueue,
// Read, Appended, Applied and the admin calls. Advance returns the effects to carry out.
// Core has no goroutine, clock or I/O, so tests can drive every interleaving. Not safe
// for concurrent use.
type Core struct {
	cfg   Config
	log   Log
	snap  *snapshotLog // adds snapshots on demand to log
	rn    *raft.RawNode
	now   time.Time
	began time.Time // command times are relative to it
	ticks uint64    // since began

	position
	votes
	proposals // propose.go
	members
	reads  reads
	lease  lease
	leased []ReadWaiter // lease reads that readUnderLease has not handled
	sent   sent
	pace   pace

	received      []*kv.View // snapshots passed to raft since the last Ready
	finish        func()     // set when the node stops; called once nothing is under way
	refusalLogged time.Time
	count         Counters
	histograms    *Histograms
}

// position is how far this node has come. Terms and indexes only grow, and applied never
// exceeds committed.
type position struct {
	role      raft.StateType
	leader    uint64 // 0 if unknown
	term      uint64
	committed uint64 // at least the commit index of every message sent
	applied   uint64 // by the store, as Applied reported
	restoring int    // snapshots from a leader that have not reached the log yet; see logIsStale
	entryTerm uint64 // of the last entry handed out for applying
	lossyTerm uint64 // term of the leader that lostByMajority found
	problem   string // why this node refuses its leader; empty if it doesn't
}

// votes is what this node has promised or put off in elections. It never votes for a higher
// term before tick noVoteBefore, unless the leader itself asked for the election.
type votes struct {
	noVoteBefore   uint64          // tick
	campaignAt     uint64          // index of the last entry of Init, until it is applied; else 0
	heldTimeoutNow *raftpb.Message // until all committed entries are applied
	commitHint     *raftpb.Message // last refused vote that told a new commit index
}

// members is the membership, its changes, and the leader's knowledge of each node.
// At most one change and one transfer are under way.
type members struct {
	membership    *kvv1.Membership
	confIndex     uint64    // of the last configuration change handed out for applying
	change        *Change   // under way, or nil
	transfer      *Transfer // under way, or nil
	votersKnownAt uint64    // see announceVoters; 0 if no entry could be proposed

	heardAt    map[uint64]uint64 // tick of the last message, by node
	sentIndex  map[uint64]uint64 // last entry sent in this leadership, by node
	cutWithout map[uint64]bool   // nodes that the log was cut without, in this leadership
}

// NewCore returns a core that owns the log. State and membership must match the store.
func NewCore(cfg Config, log Log, state kv.State, membership *kvv1.Membership, now time.Time) (*Core, error) {
	c := &Core{
		cfg: cfg, log: log, now: now, began: now,
		position:   position{applied: state.Index},
		proposals:  proposals{maxEntry: unlimited},
		histograms: newHistograms(),
		members: members{
			membership: membership,
			heardAt:    make(map[uint64]uint64),
			sentIndex:  make(map[uint64]uint64),
			cutWithout: make(map[uint64]bool),
		},
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c.snap = &snapshotLog{Log: log, core: c, transfers: make(map[uint64]snapshotTransfer)}
	rc := cfg.Raft()
	rc.Storage, rc.Logger, rc.Applied = c.snap, &raftLogger{cfg.Logger}, state.Index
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
func (c *Core) Step(m *raftpb.Message) {
	c.heardAt[m.GetFrom()] = c.ticks
	if m.GetType() == raftpb.MsgHeartbeat {
		// A leader never sends a commit index beyond the entries that this node
		// acknowledged. This one knows a different log, and raft would panic (pitfalls 14,
		// 19).
		if last, err := c.log.LastIndex(); err != nil || m.GetCommit() > last {
			c.problem = lostEntries
			c.refuseMessage(m, lostEntries, "commit", m.GetCommit(), "last", last)
			return
		}
	}
	if c.lostByMajority(m) {
		c.problem = lossyMajority
		c.refuseMessage(m, lossyMajority, "applied", c.applied)
		return
	}
	if m.GetType() == raftpb.MsgHeartbeat {
		c.problem = ""
	}
	if !c.sent.confirms(m) {
		c.refuseMessage(m, "confirmation of what was not sent", "index", m.GetIndex(), "sent", c.sent.index)
		return
	}
	if c.refusesVote(m) {
		c.count.VotesRefused++
		return
	}
	c.promise(m)
	c.lease.hear(m)
	if m.GetType() == raftpb.MsgTimeoutNow {
		c.pace.keepUntil = c.now.Add(handOverPause)
	}
	if isVoteResponse(m) && m.GetCommit() > c.committed {
		c.commitHint = m
	}
	if m.GetType() == raftpb.MsgReadIndex && c.guessesReads() {
		return // the follower will ask again
	}
	if m.GetType() == raftpb.MsgTimeoutNow && c.applied < max(m.GetCommit(), c.rn.BasicStatus().GetCommit()) {
		// Raft refuses to campaign while it has a configuration change to apply, and the
		// old leader sends MsgTimeoutNow only once. The change may also have removed the
		// old leader. A node that does not know that would need its vote, and might not
		// get it.
		c.heldTimeoutNow = m
		return
	}
	if err := c.rn.Step(m); err != nil {
		c.count.MessagesRefused++
	}
}

// refusalsLogged is the shortest time between log lines about refused messages.
const refusalsLogged = 10 * time.Second

// refuseMessage counts a message that no correct peer sends, and logs some of many.
func (c *Core) refuseMessage(m *raftpb.Message, reason string, details ...any) {
	c.count.MessagesRefused++
	if c.now.Sub(c.refusalLogged) < refusalsLogged {
		return
	}
	c.refusalLogged = c.now
	c.cfg.Logger.Warn("raft message refused",
		append([]any{"reason", reason, "from", m.GetFrom(), "type", m.GetType()}, details...)...)
}

// Tick advances the clock of raft by one tick.
func (c *Core) Tick() {
	c.ticks++
	c.learnCommit()
	if !c.keepFormerPromise() {
		c.rn.Tick()
	}
	c.forgetLeader()
	c.reads.tick()
	c.leaveJoint()
	if c.change != nil && c.votersKnownAt == 0 {
		c.announceVoters()
	}
	c.advanceChange()
	c.endTransfer()
	c.handOverIfRemoved()
	c.handOverIfSlow()
	c.snap.tick()
	c.forgetOutrun()
}

// forgetLeader drops the leader after two election timeouts of silence. A voter campaigns
// before that, but raft lets a learner or a removed node keep a dead leader for ever.
func (c *Core) forgetLeader() {
	if c.role == raft.StateFollower && c.leader != raft.None && c.ticks > c.noVoteBefore+uint64(c.cfg.ElectionTicks) {
		_ = c.rn.ForgetLeader() // fails only with raft's own leases
	}
}

// ReportUnreachable tells raft that messages to a peer get lost.
func (c *Core) ReportUnreachable(id uint64) { c.rn.ReportUnreachable(id) }

// ReportSnapshot tells raft whether a snapshot transfer succeeded (pitfall 16).
func (c *Core) ReportSnapshot(id uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	c.snap.sent(id, ok)
	c.rn.ReportSnapshot(id, status)
}

// Read queues a linearizable read.
func (c *Core) Read(w ReadWaiter) {
	c.reads.add(w)
	c.count.Reads++
}

// Appended reports that a MsgStorageAppend is durable. It returns the responses to send
// to peers.
func (c *Core) Appended(m *raftpb.Message) (messages []*raftpb.Message) {
	c.pace.durable = c.pace.durable || c.pace.append == m
	if !raft.IsEmptySnap(m.GetSnapshot()) {
		c.restoring--
	}
	for _, r := range m.GetResponses() {
		if r.GetTo() != c.cfg.ID {
			c.tellCommit(r)
			messages = append(messages, r)
			continue
		}
		if err := c.rn.Step(r); err != nil {
			c.count.MessagesRefused++
		}
	}
	return messages
}

// Applied reports that the store has finished a task.
func (c *Core) Applied(t *ApplyTask) {
	for _, r := range t.message.GetResponses() {
		_ = c.rn.Step(r)
	}
	if n := len(t.Entries); n > 0 {
		c.applied = t.Entries[n-1].GetIndex()
	}
	if t.Restore != nil {
		c.applied = t.Restore.State().Index
	}
	c.advanceChange()
	c.handOverIfRemoved()
	if m := c.heldTimeoutNow; m != nil {
		c.heldTimeoutNow = nil
		c.Step(m)
	}
	if c.campaignAt > 0 && c.applied >= c.campaignAt {
		c.campaignAt = 0
		_ = c.rn.Campaign() // if this fails, the election timeout starts the campaign
	}
	c.compact()
}

// Advance proposes queued commands and replaces the contents of eff with the next
// effects. Call it until it returns false, which means that there are none.
func (c *Core) Advance(now time.Time, eff *Effects) bool {
	c.now = now
	eff.reset()
	c.proposeQueue(eff)
	c.readUnderLease(eff)
	c.reads.giveUp(c, eff)
	c.reads.start(c)
	if c.rn.HasReady() {
		c.ready(c.rn.Ready(), eff)
	}
	c.received = nil
	c.pace.observe(c.now, c.committed)
	c.giveUp(eff)
	c.reads.release(c, eff)
	if c.snap.due() {
		eff.Applies = append(eff.Applies, &ApplyTask{View: true})
	}
	if c.finish != nil && !c.busy() {
		c.finish()
	}
	return !eff.empty()
}

// ready converts raft's Ready into effects.
func (c *Core) ready(rd raft.Ready, eff *Effects) {
	before := c.term
	if rd.HardState != nil {
		c.term, c.committed = rd.GetTerm(), rd.GetCommit()
	}
	for _, rs := range rd.ReadStates {
		c.reads.confirmed(c, rs)
	}
	var voteRequests []*raftpb.Message
	for _, m := range rd.Messages {
		switch {
		case m.GetTo() == raft.LocalAppendThread:
			c.append(m, eff)
		case m.GetTo() == raft.LocalApplyThread:
			c.commit(m, eff)
		case m.GetType() == raftpb.MsgVote:
			voteRequests = append(voteRequests, m)
		default:
			c.sent.record(m)
			switch m.GetType() { //nolint:exhaustive // the rest only leaves
			case raftpb.MsgTimeoutNow:
				c.lease.handed = c.term
				m.Commit = new(c.confIndex) // this message may overtake the append that tells of the commit
			case raftpb.MsgHeartbeatResp:
				c.lease.tell(m)
			case raftpb.MsgSnap:
				c.snap.sending(m)
			}
			c.measureSend(m)
			eff.Messages = append(eff.Messages, m)
		}
	}
	if len(voteRequests) > 0 {
		// Raft would send these at once, and the votes of the others can elect a node whose own term is not durable.
		// After a crash it could win the same term again and write different entries with the same term and index
		// (pitfall 26). A campaign changes the hard state, so this Ready always has an append to wait for.
		eff.Append.Responses = append(eff.Append.Responses, voteRequests...)
	}
	if rd.SoftState != nil {
		c.setRole(*rd.SoftState, before, eff)
	}
}

// setRole handles a change of role or leader; before is the previous term.
func (c *Core) setRole(soft raft.SoftState, before uint64, eff *Effects) {
	if c.role == raft.StateLeader && soft.RaftState != raft.StateLeader {
		c.refuseQueue(ErrNotLeader, eff)
		c.deposedAt = c.ticks
		c.failPendingAt = c.ticks
		if c.term > before { // another node campaigns or leads
			c.failPendingAt += uint64(c.cfg.ElectionTicks)
		}
	}
	if soft.RaftState == raft.StateLeader && c.role != raft.StateLeader {
		c.count.Elected++
		c.problem = ""
		c.proposedAt = c.ticks
		clear(c.sentIndex)
		clear(c.cutWithout)
		c.votersKnownAt = c.committed + 1 // the first entry of the term
		c.cfg.Logger.Info("leading", "term", c.term)
	}
	c.role = soft.RaftState
	if soft.Lead != c.leader {
		c.leader = soft.Lead
		eff.Leader = new(soft.Lead)
		c.cfg.Logger.Info("leader changed", "leader", c.leader, "term", c.term)
	}
	c.endTransfer()
	if c.role != raft.StateLeader && c.change != nil && c.change.term == 0 {
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
	c.advanceChange()
}

// outcomeTimeouts is the number of election timeouts that a former leader waits, at most, to learn the outcome of
// its proposals.
const outcomeTimeouts = 5

// giveUp fails the pending proposals of a former leader with ErrUnknownOutcome when the entries of a new leader
// are unlikely to tell their outcome soon (see commit).
func (c *Core) giveUp(eff *Effects) {
	if c.role == raft.StateLeader {
		return
	}
	// No sign of another leader for an election timeout. A leader that lost its quorum has already waited that long.
	leaderless := c.ticks >= max(c.failPendingAt, c.noVoteBefore)
	// Heartbeats may arrive while entries don't, and raft applies no entry before it is in this node's own WAL.
	overdue := c.ticks >= c.deposedAt+outcomeTimeouts*uint64(c.cfg.ElectionTicks)
	if leaderless || overdue || c.walStalled() {
		c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
		c.abandonChange(ErrNotLeader, errChangeUnknown)
	}
}

// failPending fails the pending entries of terms before a term.
func (c *Core) failPending(before uint64, err error, eff *Effects) {
	for len(c.pending) > 0 && c.pending[0].term < before {
		p := c.popPending()
		eff.Failed = append(eff.Failed, FailedWrites{refs: p.refs, bytes: p.bytes, err: err})
	}
}

// Finish refuses new commands and calls done when all pending operations are answered,
// perhaps repeatedly.
func (c *Core) Finish(done func()) { c.finish = done }

// busy reports whether an operation under way may still succeed.
func (c *Core) busy() bool {
	return len(c.pending) > 0 || c.change != nil && c.change.term > 0 || c.applied < c.confIndex ||
		c.leader != raft.None && c.reads.underWay()
}

// stop fails all operations under way.
func (c *Core) stop(eff *Effects) {
	c.refuseQueue(ErrStopped, eff)
	c.abandonChange(ErrStopped, errChangeUnknown)
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
	for _, w := range c.leased {
		c.reads.add(w)
	}
	c.leased = nil
	c.reads.drain(ErrStopped, eff)
}

// append passes entries, hard state and snapshots to the log.
func (c *Core) append(m *raftpb.Message, eff *Effects) {
	if snap := m.GetSnapshot(); !raft.IsEmptySnap(snap) {
		c.restore(snap.GetMetadata(), eff)
	}
	c.setIndexes(m.GetEntries())
	c.pace.start(m, c.now)
	eff.Append = m
}

// commit passes committed entries to the store, together with their waiters.
func (c *Core) commit(m *raftpb.Message, eff *Effects) {
	t := &ApplyTask{Entries: m.GetEntries(), message: m, committed: c.now.Sub(c.began)}
	if n := len(t.Entries); n > 0 {
		c.histograms.ApplyLag.Record(int64(t.Entries[n-1].GetIndex() - c.applied))
	}
	for i, e := range t.Entries {
		if e.GetTerm() > c.entryTerm {
			// Terms never decrease in a log. So a pending entry of an earlier term can't be
			// committed any more.
			c.entryTerm = e.GetTerm()
			c.failPending(c.entryTerm, ErrNotLeader, eff)
			if ch := c.change; ch != nil && ch.term > 0 && ch.term < c.entryTerm && !joint(c.membership) && !c.reached() {
				c.endChange(ErrNotLeader)
			}
		}
		if e.GetType() != raftpb.EntryNormal {
			c.applyConfChange(e, t, eff)
			c.lease.until = time.Time{}
		}
		if len(c.pending) == 0 || c.pending[0].index != e.GetIndex() {
			continue
		}
		p := c.popPending()
		if p.term != e.GetTerm() { // replaced by an entry of an even earlier leader
			eff.Failed = append(eff.Failed, FailedWrites{refs: p.refs, bytes: p.bytes, err: ErrNotLeader})
			continue
		}
		if t.waiters == nil {
			t.waiters = make([]*pendingEntry, len(t.Entries))
		}
		t.waiters[i] = p
		c.histograms.Commit.RecordN(int64(t.committed-p.proposed), uint64(len(p.refs)))
	}
	eff.Applies = append(eff.Applies, t)
}
