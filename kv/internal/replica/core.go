package replica

import (
	"math"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// core is the logic of a replica as a pure state machine. Its exported methods are its interface:
// events go in through Step, Tick, Enqueue, Read, Appended, Applied and the administrative calls,
// and Advance returns the effects to execute.
//
// A core has no goroutines, no clock and no I/O, so tests can drive it through any interleaving of
// events. It is not safe for concurrent use: Replica.coreLock guards it. Unless they say otherwise, the
// invariants of its parts hold between calls of its exported methods.
type core struct {
	cfg Config

	// log holds the entries from FirstIndex to LastIndex. Only compact and the installation of a
	// received snapshot raise FirstIndex, both under Replica.coreLock.
	//
	// Invariant: FirstIndex <= max(applied, restoreIndex)+1. Raft reads the entries to apply from the
	// log, so an entry must stay until it is applied or a snapshot replaces it.
	//
	// Invariant: applied <= LastIndex, unless isLogStale. A compaction up to applied would fail
	// otherwise, so the callers of compact skip a stale log.
	//
	// Invariant: a compaction discards an entry that a live follower needs (see maxCompactIndexFor) only
	// if the log exceeds hardLimit, or in AbandonRecoveries. Otherwise a follower that joins under a
	// steady stream of small writes would need one snapshot after another, as it can with
	// Config.CompactsUnconditionally, which gives up this invariant alone.
	//
	// The log can exceed hardLimit, because the first invariant takes precedence and because
	// maybeCompact shrinks the log in steps.
	log Log

	snapshots *snapshotStorage    // wraps log to provide snapshots on demand
	storage   countLimitedStorage // wraps snapshots
	rn        *raft.RawNode
	now       time.Time // as of the last call to Advance
	startTime time.Time // the origin of all timestamps that are stored as a time.Duration
	ticks     uint64    // number of ticks since startTime

	raftState
	electionState
	proposalState
	membershipState
	loop          loopState
	appendFailure appendFailure
	pacer         pacer
	reads         readIndexQueue
	lease         lease
	failover      failover
	recoveries    recoveries
	leaseReads    []pendingRead // queued for serveLeaseReads
	sent          sentWatermark
	appendMonitor appendMonitor
	ackMonitor    ackMonitor
	flow          flowMonitor
	acked         ackedIndexes
	handover      handover
	tickCommits   [2]uint64 // the commit index as of the last two ticks, newest first

	receivedSnapshots []*kv.View // passed to Raft since the last Ready
	onDrained         func()     // set by Drain; called once nothing is in flight
	spareDiskWaits    []uint64   // see attachDiskWait
	lastRejectionLog  time.Time
	counters          Counters
	histograms        *Histograms
}

// raftState tracks this node's role and its position in the log. Terms and indexes never decrease,
// and applied never exceeds committed.
type raftState struct {
	role            raft.StateType
	leader          uint64 // 0 if unknown
	term            uint64
	committed       uint64 // at least the commit index of every message sent so far
	applied         uint64 // last index that the store has applied, as reported to Applied
	pendingRestores int    // received snapshots that have not reached the log yet; see isLogStale
	restoreIndex    uint64 // index of the last received snapshot that Raft has chosen
	committedTerm   uint64 // term of the last entry handed to the store
	divergentTerm   uint64 // term of the last leader that detectDivergentLeader flagged
	problem         string // why this node is rejecting its leader, or empty
}

// electionState tracks what this node has promised or deferred with regard to elections.
type electionState struct {
	// noVoteBefore is the tick before which this node does not vote for a higher term, unless the
	// election is part of a leadership transfer or of a failover.
	noVoteBefore uint64
	// promisedUntil is the tick until which a lease may rely on noVoteBefore.
	//
	// Invariant: promisedUntil <= noVoteBefore, and neither decreases. Otherwise this node could vote
	// while a leader still counts on it; see lease.expiry.
	promisedUntil uint64
	// campaignIndex is the index of the last entry written by Init. The node campaigns as soon as
	// that entry is applied, and then resets the index to 0.
	campaignIndex uint64
	// deferredTimeoutNow is a MsgTimeoutNow that waits for all committed entries to be applied.
	deferredTimeoutNow *raftpb.Message
	// commitHint is the last vote rejection that carried a higher commit index than this node's.
	commitHint *raftpb.Message
}

// membershipState tracks the membership, changes to it, and what the leader knows about each node.
// At most one membership change and one leadership transfer are in progress at a time.
type membershipState struct {
	membership        *kvv1.Membership
	confIndex         uint64           // index of the last configuration change handed to the store
	change            *pendingChange   // nil if none is in progress
	transfer          *pendingTransfer // nil if none is in progress
	voterBarrierIndex uint64           // see proposeVoterBarrier; 0 if the proposal failed

	// The following maps are keyed by node ID. The last two are cleared on becoming leader.
	lastContact   map[uint64]uint64   // tick of the last message from the node
	lastAppend    map[uint64]appendID // see emptyRepeatedProbe
	lastSentIndex map[uint64]uint64   // index of the last entry sent to the node
	compactedPast map[uint64]string   // why compaction dropped entries that the node still needed
}

// newCore returns a core that takes ownership of log. The state and membership must be the store's.
func newCore(cfg Config, log Log, state kv.State, membership *kvv1.Membership, now time.Time) (*core, error) {
	c := &core{
		cfg:           cfg,
		log:           log,
		now:           now,
		startTime:     now,
		raftState:     raftState{applied: state.Index},
		proposalState: proposalState{maxEntrySize: noLimit},
		membershipState: membershipState{
			membership:    membership,
			lastContact:   make(map[uint64]uint64),
			lastAppend:    make(map[uint64]appendID),
			lastSentIndex: make(map[uint64]uint64),
			compactedPast: make(map[uint64]string),
		},
		loop:       loopState{queueWaits: make(map[uint64]time.Duration)},
		pacer:      pacer{byStream: make(map[uint64]*pacedWrite)},
		recoveries: recoveries{backoffs: make(map[uint64]recoveryBackoff)},
		handover:   handover{failedAt: make(map[uint64]time.Time)},
		histograms: newHistograms(),
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c.snapshots = &snapshotStorage{
		Log:       log,
		core:      c,
		transfers: make(map[uint64]snapshotTransfer),
	}
	c.storage = countLimitedStorage{Storage: c.snapshots, limit: cfg.maxAppendCount()}

	raftConfig := cfg.Raft()
	raftConfig.Storage = &c.storage
	raftConfig.Logger = &raftLogger{log: cfg.Logger}
	raftConfig.Applied = state.Index
	var err error
	if c.rn, err = raft.NewRawNode(&raftConfig); err != nil {
		return nil, err
	}

	status := c.rn.BasicStatus()
	c.term = status.GetTerm()
	c.committed = status.GetCommit()
	c.sent = initialWatermark(cfg.ID, status.HardState)
	if c.term > 0 {
		// The node may have heard from a leader just before it restarted.
		c.noVoteBefore = uint64(cfg.ElectionTicks)
		c.promisedUntil = c.noVoteBefore
	}
	c.lease.init(cfg, now)
	c.reads.init(cfg)
	c.resetBatcher()
	return c, nil
}

// Step handles a message from a peer.
func (c *core) Step(m *raftpb.Message) { c.receive(peerEvent{message: m}) }

// step passes a message from a peer to Raft, whether or not the loop is waiting.
func (c *core) step(m *raftpb.Message) {
	c.lastContact[m.GetFrom()] = c.ticks
	if !c.validateMessage(m) {
		return
	}
	if c.shouldRejectVote(m) {
		c.counters.VotesRejected++
		return
	}
	if !c.filterPreVote(m) {
		return
	}

	if c.isFromLeader(m) {
		c.failover = failover{}
		c.renewPromise(m)
	}
	c.lease.recordPromise(m)
	c.recordHandover(m)
	if m.GetType() == raftpb.MsgAppResp && m.GetTerm() == c.term {
		c.ackMonitor.recordResponse(m)
		c.flow.recordResponse(m)
		c.allowRetransmission(m)
		c.recordAcknowledgment(m)
	}
	if isVoteResponse(m) && m.GetCommit() > c.committed {
		c.commitHint = m
	}

	if m.GetType() == raftpb.MsgReadIndex && c.isReadIndexUnsafe() {
		return // the follower will retry
	}
	if m.GetType() == raftpb.MsgTimeoutNow && c.applied < max(m.GetCommit(), c.rn.BasicStatus().GetCommit()) {
		// Raft does not campaign while a configuration change is waiting to be applied, and the
		// old leader sends MsgTimeoutNow only once. The change may also have removed the old
		// leader. A node that is unaware of that would need its vote, and might not get it.
		c.deferredTimeoutNow = m
		return
	}
	if err := c.rn.Step(m); err != nil {
		c.counters.MessagesRejected++
	}
	if c.mayEndRound(m) {
		c.advanceChange()
	}
}

// Tick advances the logical clock by one tick.
func (c *core) Tick() {
	if c.isWaiting() {
		c.loop.isTickDue = true
		return
	}
	c.ticks++
	c.tickCommits = [2]uint64{c.committed, c.tickCommits[0]}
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
	c.checkProgress()

	c.snapshots.tick()
	c.forgetCaughtUp()
	c.tickRecoveries()
	if c.ticks%uint64(c.cfg.ElectionTicks) == 0 {
		c.flow.ageAcks()
	}
	c.maybeCompact() // a follower that catches up frees entries even if nothing is applied
}

// maybeForgetLeader forgets a leader that has been silent for two election timeouts. A voter would
// have campaigned by then, but Raft lets a learner or a removed node keep a dead leader forever
// (pitfall "A learner never forgets a failed leader"). Raft ignores the call unless the node
// follows a leader.
func (c *core) maybeForgetLeader() {
	if c.ticks > c.noVoteBefore+uint64(c.cfg.ElectionTicks) {
		_ = c.rn.ForgetLeader() // can only fail with raft.ReadOnlyLeaseBased
	}
}

// ReportUnreachable tells Raft that messages to a peer are being dropped.
func (c *core) ReportUnreachable(id uint64) { c.rn.ReportUnreachable(id) }

// ReportSnapshot tells Raft whether a snapshot transfer succeeded (pitfall "An unreported snapshot
// stalls its follower").
func (c *core) ReportSnapshot(id uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	c.snapshots.finishSending(id)
	if !c.recoveries.isBackingOff(id) { // otherwise tickRecoveries reports a failure later
		c.rn.ReportSnapshot(id, status)
	}
}

// Read queues a linearizable read. arrivedAt is relative to startTime.
func (c *core) Read(w ReadWaiter, arrivedAt time.Duration) {
	c.reads.add(pendingRead{waiter: w, arrivedAt: arrivedAt})
	c.counters.Reads++
}

// Appended reports that a MsgStorageAppend is durable, after it has waited for the WAL for diskWait.
// It returns the messages that were waiting for it and can now be sent to peers.
func (c *core) Appended(m *raftpb.Message, diskWait time.Duration) (messages []*raftpb.Message) {
	if len(m.GetEntries()) > 0 {
		c.appendMonitor.finish()
		c.loop.diskTime += diskWait
	}
	if !raft.IsEmptySnap(m.GetSnapshot()) {
		c.pendingRestores--
	}
	for _, response := range m.GetResponses() {
		c.attachDiskWait(response, c.loop.queueWaits[response.GetIndex()]+diskWait)
		if response.GetTo() != c.cfg.ID {
			if response.GetType() == raftpb.MsgVote {
				c.postponeRetry()
			}
			c.attachCommitHint(response)
			messages = append(messages, response)
			continue
		}
		c.recordAcknowledgment(response)
		if err := c.rn.Step(response); err != nil {
			c.counters.MessagesRejected++
		}
	}
	return messages
}

// Applied reports that the store has finished a task.
func (c *core) Applied(task *applyTask) {
	for _, response := range task.message.GetResponses() {
		_ = c.rn.Step(response)
	}
	if n := len(task.entries); n > 0 {
		c.applied = task.entries[n-1].GetIndex()
	}
	if task.restore != nil {
		c.applied = task.restore.State().Index
	}

	// Resume everything that was waiting for the applied index to advance.
	c.advanceChange()
	c.transferIfRemoved()
	if m := c.deferredTimeoutNow; m != nil {
		c.deferredTimeoutNow = nil
		c.step(m)
	}
	if c.campaignIndex > 0 && c.applied >= c.campaignIndex {
		c.campaignIndex = 0
		_ = c.rn.Campaign() // on failure, the election timeout starts the campaign instead
	}
	c.maybeCompact()
}

// Advance proposes queued writes and overwrites eff with the next effects to execute. It reports
// whether there are any or may be more, and must be called repeatedly until it returns false.
func (c *core) Advance(now time.Time, eff *effects) bool {
	eff.reset()
	if c.releaseUnsent(eff) {
		return true
	}
	elapsed := now.Sub(c.now)
	c.now = now
	c.accountForWAL(elapsed)
	c.resumeLoop()
	c.recordRoundTrips()

	c.ackMonitor.takeSamples(now)
	c.advanceFailover()
	c.proposeQueued(eff)
	c.serveLeaseReads(eff)
	c.reads.expire(c, eff)
	c.reads.maybeStartRound(c)

	hasReady := c.rn.HasReady()
	if !c.isWaiting() {
		if hasReady {
			c.handleReady(c.takeReady(), eff)
		}
		c.receivedSnapshots = nil
	}
	hasMore := c.pauseLoop(eff, hasReady)

	c.appendMonitor.commit(c.committed, c.now)
	c.maybeFailPending(eff)
	c.reads.completeApplied(c, eff)
	eff.abandonedSnapshots = c.snapshots.abandoned
	c.snapshots.abandoned = nil
	if c.snapshots.maybeScheduleView() {
		eff.applyTasks = append(eff.applyTasks, &applyTask{takeView: true})
	}
	if c.onDrained != nil && !c.hasWorkInFlight() {
		c.onDrained()
	}
	return hasMore || !eff.isEmpty()
}

// WakeAt returns the time at which a delayed batch, a chunk or a ReadIndex round is due and Advance
// must be called again, or the zero time if there is none. It is valid after Advance has returned
// false.
func (c *core) WakeAt() time.Time {
	batch, round := c.proposalDueAt, c.reads.wakeAt
	if batch.IsZero() || (!round.IsZero() && round.Before(batch)) {
		return round
	}
	return batch
}

// Drain makes the core reject new writes, and calls done once all operations in flight have
// completed. It may call done more than once.
func (c *core) Drain(done func()) { c.onDrained = done }

// hasWorkInFlight reports whether any operation in flight may still succeed.
func (c *core) hasWorkInFlight() bool {
	changeInFlight := (c.change != nil && c.change.isProposed()) || c.applied < c.confIndex
	readsInFlight := c.leader != raft.None && c.reads.hasPending()
	return len(c.pending) > 0 || changeInFlight || readsInFlight
}

// failAll fails all operations that are queued or in flight, because the replica is stopping.
func (c *core) failAll(eff *effects) {
	c.rejectQueued(ErrStopped, eff)
	c.abandonChange(ErrStopped, errChangeUnknown)
	c.failPending(math.MaxUint64, ErrUnknownOutcome, eff)
	for _, read := range c.leaseReads {
		c.reads.add(read)
	}
	c.leaseReads = nil
	c.reads.failAll(ErrStopped, eff)
}
