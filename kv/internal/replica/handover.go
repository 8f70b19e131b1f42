package replica

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// handover makes a leader give up leadership if it holds up writes that the other nodes could get
// done. Raft does not notice such a leader, because its heartbeats still arrive (pitfall "A stuck
// leader stays the leader").
//
// # Lost time
//
// The leader measures the time that its writes lose for a reason that is its own:
//
//   - They wait for its WAL for longer than a quorum of followers needed; see appendMonitor.
//   - They wait for connections that then fail, although the followers respond to heartbeats.
//
// Time on a working link or on a follower's disk is not lost, however long it is. Distance, a large
// value and equally slow disks therefore move nothing, unless each disk stalls on its own for much of the
// time. Nor is time lost while no quorum responds to heartbeats, because no other leader would commit
// anything either.
//
// A leader that applies early counts the same time, although its writes may not wait. While its WAL is behind,
// they need one more follower, and they do wait once it is too far behind; see earlyApply.
//
// # Handing over
//
// Once the lost time exceeds a limit, the leader transfers leadership. If that fails, it steps down,
// which ends its lease, and lets the others hold an ordinary election. They still wait for their
// election timeouts, so no promise is broken.
//
// Because of its WAL, it takes either step only at a tick at which the lost time has grown. The sum
// alone says nothing about the present: it outlasts a stall so that the next one adds to it, and the
// limit falls as soon as the leader's own fsyncs speed up the quorum again. The time lost to
// connections ends with the next commit.
//
// All voters learn of a handover, and pass over that node when they choose a successor. A node that
// gets leadership back in another handover has therefore learned that the others are no better. It
// keeps leadership for the rest of handoverMemory, unless writes stop altogether.
type handover struct {
	// The fields of this group are reset whenever the node becomes leader.
	lostToWAL     time.Duration        // by completed writes, less what toleratedLossDivisor forgives
	pastLoss      time.Duration        // walLoss at the last tick, or at the end of an isolated stall
	lastProgress  time.Time            // the last tick with a commit, nothing to commit, or no quorum
	appendsLostAt map[uint64]time.Time // when each peer's connection for appends last failed

	term             uint64    // the term of this node's last handover
	startedAt        time.Time // when that handover started
	cause            string    // why
	successor        uint64    // to which node it last tried to transfer leadership
	keepUntil        time.Time // until when the node keeps leadership that has come back
	noCampaignBefore uint64    // the tick before which the node requests no pre-votes

	receivedTerm uint64               // the term in which a leader last handed over to this node
	failedAt     map[uint64]time.Time // when each peer last failed as leader
}

const (
	// toleratedLossDivisor says that a leader may lose a quarter of the time during which it has
	// writes in flight. Among equal but noisy disks, it is the slowest now and then.
	toleratedLossDivisor = 4
	// schedulingSlack is the part of each write's excess that does not count. A leader is busier than
	// its followers, so it is later to notice that an fsync has ended.
	schedulingSlack = time.Millisecond
	// minStallLimit and maxStallLimit bound Config.stallLimit.
	minStallLimit = time.Second
	maxStallLimit = 5 * time.Second
	// handoverCost is the number of the followers' writes that a handover has to be worth. It raises
	// the limit where all disks are slow, and a few unlucky writes would exceed it.
	handoverCost = 10
	// abstainTimeouts is the number of election timeouts for which a node that has stepped down does
	// not campaign. That is enough for two elections. After it, a poor leader is better than none.
	abstainTimeouts = 5
	// handoverMemory is how long a node remembers a handover.
	handoverMemory = 5 * time.Minute
	// minTenure is the time within which a successor that returns leadership counts as having failed,
	// whatever its reason is. A node with a full disk does that.
	minTenure = 5 * time.Second
	// isHandover in the RejectHint of a MsgTimeoutNow and of the resulting MsgVote, which Raft does not
	// use, distinguishes a handover from a transfer that an operator or a shutdown has requested.
	isHandover = 1
)

// The causes of a handover, each with its remedy.
const (
	causeSlowWAL = "its disk is much slower than those of the other nodes. " +
		"Reduce the load on the disk, or replace the node"
	causeAppendsLost = "its heartbeats reach the other nodes, but its log entries don't. " +
		"Check the network and any proxies between the nodes"
)

// stallLimit returns the lost time at which a leader hands over: the average time for which
// followers wait for a silent leader, within bounds.
func (c *Config) stallLimit() time.Duration {
	return min(max(c.electionTimeout()*3/2, minStallLimit), maxStallLimit)
}

// isWALStalled reports whether the WAL's current write has taken so long that the disk may be frozen.
func (c *core) isWALStalled() bool { return c.appendMonitor.age(c.now) >= c.cfg.stallLimit() }

// startTerm gives a new leader a clean record.
func (h *handover) startTerm(now time.Time) {
	h.lostToWAL = 0
	h.pastLoss = 0
	h.lastProgress = now
	h.appendsLostAt = make(map[uint64]time.Time)
	if now.Sub(h.startedAt) < minTenure {
		h.failedAt[h.successor] = now
	}
}

// ReportAppendsLost reports that the connection that carries appends to a peer has failed.
func (c *core) ReportAppendsLost(id uint64) {
	if c.role == raft.StateLeader {
		c.handover.appendsLostAt[id] = c.now
	}
}

// accountForWAL updates the time lost to the WAL. elapsed is the time since the last call.
func (c *core) accountForWAL(elapsed time.Duration) {
	h := &c.handover
	if len(c.appendMonitor.appends) == 0 && len(c.pending) == 0 {
		h.lostToWAL = fade(h.lostToWAL, elapsed)
		c.appendMonitor.idleTime += elapsed
		return
	}
	if elapsed > 2*c.cfg.Tick { // ticks were missed, so it was the process that stood still
		c.appendMonitor.startedAt = c.appendMonitor.startedAt.Add(elapsed)
	}
	isIsolated := h.lostToWAL <= 0 // all earlier losses are forgiven
	h.lostToWAL += max(0, c.appendMonitor.completeWrite(c.now)-schedulingSlack) - elapsed/toleratedLossDivisor
	// Good times earn no credit, except for the current write, whose excess is yet to be added. Nor do
	// bad times count for long after they have ended.
	h.lostToWAL = min(max(h.lostToWAL, -c.appendMonitor.age(c.now)/toleratedLossDivisor), 2*c.walLossLimit())
	if isIsolated { // the next tick must not take the end of this write for a stall that goes on
		h.pastLoss = max(h.pastLoss, h.lostToWAL)
	}
}

// walLoss returns the time lost to the WAL, including that of its current write.
func (c *core) walLoss() time.Duration { return c.handover.lostToWAL + c.appendMonitor.excess(c.now) }

func (c *core) walLossLimit() time.Duration {
	return c.cfg.stallLimit() + handoverCost*c.appendMonitor.quorumLatency
}

// checkProgress starts or continues a handover if this node is a leader that holds up writes. It is
// called once per tick.
func (c *core) checkProgress() {
	h := &c.handover
	if c.role != raft.StateLeader {
		return
	}
	isWaiting := c.committed == c.tickCommits[1] && c.committed < c.sent.inTerm(c.term).index
	hasQuorum := c.hasQuorumOf(func(id uint64) bool { return id == c.cfg.ID || c.respondsToHeartbeats(id) })
	if !isWaiting || !hasQuorum {
		h.lastProgress = c.now
	}
	isLosingTime := c.walLoss() > h.pastLoss
	h.pastLoss = c.walLoss()
	if c.transfer != nil || c.rn.BasicStatus().RaftState != raft.StateLeader {
		return
	}
	c.keepFollowersWriting()

	cause := c.holdupCause()
	isSuspended := c.now.Before(h.keepUntil) && c.appendMonitor.excess(c.now) < maxStallLimit
	mayStay := cause == "" || (cause == causeSlowWAL && (!isLosingTime || isSuspended))
	if mayStay || !c.hasQuorumOf(c.respondsToHeartbeats) {
		return
	}
	// A transfer needs a follower that has the whole log, so it cannot finish if appends are lost.
	successors := c.successors()
	if c.isHandingOver() || cause == causeAppendsLost || len(successors) == 0 {
		c.cfg.Logger.Warn("stepping down, because this node holds up writes", "cause", cause)
		c.stepDown()
	} else {
		h.successor = successors[0]
		c.cfg.Logger.Warn("transferring leadership, because this node holds up writes", "to", h.successor, "cause", cause)
		c.TransferLeadership(h.successor, 1, func(err error) {
			if err != nil {
				h.failedAt[successors[0]] = c.now
			}
		})
	}
	h.term, h.startedAt, h.cause = c.term, c.now, cause
}

// isHandingOver reports whether the transfer of a handover is in progress or has just failed.
func (c *core) isHandingOver() bool {
	return c.handover.term == c.term && c.now.Sub(c.handover.startedAt) < abstainTimeouts*c.cfg.electionTimeout()
}

// keepFollowersWriting proposes an empty entry if only this node is still writing. If a disk that all
// nodes share has frozen just after the followers' fsyncs, that entry shows it.
func (c *core) keepFollowersWriting() {
	a := &c.appendMonitor
	if a.isAllCommitted() && a.excess(c.now) > c.cfg.Tick+a.quorumLatency {
		_ = c.rn.Step(c.newProposal(&raftpb.Entry{})) // the next tick retries
	}
}

// holdupCause returns why this leader's writes have lost too much time, or "" if they haven't.
func (c *core) holdupCause() string {
	h := &c.handover
	// The limit leaves time to notice that the followers are down, even if ticks are very long.
	limit := max(c.cfg.stallLimit(), (maxSilentTicks+1)*c.cfg.Tick)
	mayReceive := func(id uint64) bool { return h.appendsLostAt[id].Sub(h.lastProgress) < limit }
	switch {
	case !c.hasQuorumOf(mayReceive):
		return causeAppendsLost
	case c.walLoss() >= c.walLossLimit():
		return causeSlowWAL
	}
	return ""
}

// respondsToHeartbeats reports whether this leader has heard from another node just now. An election
// timeout can be longer than Config.stallLimit, so isResponsivePeer may notice a crash too late.
func (c *core) respondsToHeartbeats(id uint64) bool {
	return c.isResponsivePeer(id) && c.ticks-c.lastContact[id] <= maxSilentTicks
}

// isResponsivePeer reports whether this node has heard from another within an election timeout.
func (c *core) isResponsivePeer(id uint64) bool {
	lastContact, contacted := c.lastContact[id]
	return contacted && c.ticks-lastContact <= uint64(c.cfg.ElectionTicks)
}

// hasQuorumOf reports whether the voters for which is returns true form a quorum.
func (c *core) hasQuorumOf(is func(id uint64) bool) bool {
	for _, voters := range [][]uint64{c.membership.GetVoters(), c.membership.GetVotersOutgoing()} {
		count := 0
		for _, id := range voters {
			if is(id) {
				count++
			}
		}
		if len(voters) > 0 && count <= len(voters)/2 {
			return false
		}
	}
	return true
}

// stepDown makes this leader a follower in the same term, which votes but does not campaign for a
// while. Its log is the longest, so it would otherwise be likely to win again.
//
// Raft has no call for this. A quorum check marks all peers as inactive, so a second one fails.
func (c *core) stepDown() {
	for range 2 {
		_ = c.rn.Step(&raftpb.Message{Type: raftpb.MsgCheckQuorum.Enum(), From: new(raft.LocalAppendThread)})
	}
	c.handover.noCampaignBefore = c.ticks + abstainTimeouts*uint64(c.cfg.ElectionTicks)
}

// recordHandover notes that the leader has failed if a message is part of its handover, and whether
// it hands back leadership that this node has given up.
func (c *core) recordHandover(m *raftpb.Message) {
	h := &c.handover
	switch {
	case m.GetRejectHint() != isHandover:
	case m.GetType() == raftpb.MsgTimeoutNow:
		h.failedAt[m.GetFrom()] = c.now
		h.receivedTerm = m.GetTerm()
		h.keepUntil = h.startedAt.Add(handoverMemory)
	case m.GetType() == raftpb.MsgVote && m.GetTerm() == c.term+1:
		h.failedAt[c.leader] = c.now
	}
}

// markVoteRequest tells the recipient of a MsgVote whether the election is part of a handover.
func (h *handover) markVoteRequest(m *raftpb.Message) {
	if h.receivedTerm != 0 && m.GetTerm() == h.receivedTerm+1 {
		m.RejectHint = new(uint64(isHandover))
	}
}

// handoverProblem returns the value of Status.Problem for a node that holds up writes, even if it
// keeps leadership, or that recently did and may do so again.
//
// A follower cannot tell whether its appends would still be lost. But it goes on comparing its disk
// with those of a quorum, and counts as recovered once the lost time is well below the limit. A
// frozen disk escapes that comparison: the node never acknowledges the new leader's probe, so it does
// not learn that the others have committed the probe's entries.
func (c *core) handoverProblem() string {
	h := &c.handover
	if c.role == raft.StateLeader {
		if cause := c.holdupCause(); cause != "" {
			return "holds up writes, because " + cause
		}
		return ""
	}
	hasRecovered := h.cause == causeSlowWAL && c.walLoss() < c.walLossLimit()/2 && !c.isWALStalled()
	if age := c.now.Sub(h.startedAt); age < handoverMemory && !hasRecovered {
		return fmt.Sprintf("gave up leadership %v ago, because %s", age.Round(time.Second), h.cause)
	}
	return ""
}
