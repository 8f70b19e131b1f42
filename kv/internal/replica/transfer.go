package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// maxTransferAttempts is the number of election timeouts for which a requested leadership transfer
// may last. Writes wait meanwhile, so the default of 5 s is half of the time for which clients retry.
const maxTransferAttempts = 5

// pendingTransfer is a leadership transfer in progress. Raft aborts each attempt after an election
// timeout.
type pendingTransfer struct {
	to          uint64
	done        func(error)
	attempts    int
	maxAttempts int
	match       uint64  // the end of the target's log when the last attempt started
	backlog     backlog // what the target lacked then
}

// backlog is the size of a part of the log.
type backlog struct{ entries, bytes uint64 }

// backlogAfter returns the size of the log after an index. Entries that have been compacted count,
// but their bytes do not.
func (c *core) backlogAfter(index uint64) backlog {
	first, _ := c.log.FirstIndex()
	last, _ := c.log.LastIndex()
	b := backlog{entries: last - min(index, last)}
	if from := max(first, index+1); from <= last {
		entries, _ := c.log.Entries(from, last+1, noLimit) // cannot fail for a range within the log
		for _, e := range entries {
			b.bytes += uint64(len(e.GetData()))
		}
	}
	return b
}

// TransferLeadership starts a leadership transfer to a voter, and calls done when that node is the
// leader or the transfer has failed, which takes at most maxAttempts election timeouts. It returns a
// handle for CancelTransfer, or nil if it has already called done.
func (c *core) TransferLeadership(to uint64, maxAttempts int, done func(error)) *pendingTransfer {
	switch {
	case c.role != raft.StateLeader:
		done(ErrNotLeader)
	case !slices.Contains(c.membership.GetVoters(), to):
		done(rejectf("node %d is not a voter", to))
	case to == c.cfg.ID:
		done(nil)
	case c.transfer != nil:
		done(rejectf("a leadership transfer to node %d is already in progress", c.transfer.to))
	default:
		c.transfer = &pendingTransfer{to: to, done: done, maxAttempts: maxAttempts}
		c.attemptTransfer(c.transfer)
		return c.transfer
	}
	return nil
}

func (c *core) attemptTransfer(t *pendingTransfer) {
	t.attempts++
	t.match = c.rn.Status().Progress[t.to].Match
	t.backlog = c.backlogAfter(t.match)
	c.rn.TransferLeader(t.to)
}

// CancelTransfer stops waiting for a transfer and completes it with cause, so that another one can
// start. The transferee may still take over. It does nothing if t is nil or has finished.
func (c *core) CancelTransfer(t *pendingTransfer, cause error) {
	if t != nil && c.transfer == t {
		c.transfer = nil
		t.done(cause)
	}
}

// maybeFinishTransfer completes the transfer in progress if another node has become leader, and retries
// or fails it if Raft has aborted an attempt.
func (c *core) maybeFinishTransfer() {
	t := c.transfer
	if t == nil {
		return
	}
	switch {
	case c.leader == t.to:
		c.CancelTransfer(t, nil)
	case c.leader != raft.None && c.leader != c.cfg.ID:
		c.CancelTransfer(t, rejectf("node %d became leader instead", c.leader))
	case c.role == raft.StateLeader && c.rn.BasicStatus().LeadTransferee == raft.None:
		c.retryTransfer(t)
	}
}

// retryTransfer makes another attempt if the target is catching up fast enough. Otherwise the transfer
// fails, so that writes do not wait in vain.
func (c *core) retryTransfer(t *pendingTransfer) {
	progress := c.rn.Status().Progress[t.to]
	timeout := c.cfg.electionTimeout()
	switch {
	case progress.State == tracker.StateSnapshot:
		c.CancelTransfer(t, rejectf("node %d is still waiting for a snapshot: "+
			"retry when it has caught up, or choose another node", t.to))
	case progress.Match <= t.match:
		c.CancelTransfer(t, rejectf("node %d neither took over nor acknowledged an entry for an election timeout (%v): "+
			"%s, or choose another node", t.to, timeout, unresponsiveRemedy))
	case t.attempts == t.maxAttempts || !c.mayCatchUp(t, progress.Match):
		c.CancelTransfer(t, rejectf("node %d is too far behind to catch up within the limit of %v: "+
			"reduce the load, or choose another node", t.to, time.Duration(t.maxAttempts)*timeout))
	default:
		c.attemptTransfer(t)
	}
}

// mayCatchUp reports whether the target's pace would bring it from match to the end of the log, which does
// not grow during a transfer, within the remaining attempts. The estimate favors the target:
//
//   - A sufficient pace in either entries or bytes will do, because the sizes of entries differ, and the
//     leader does not know which of the two limits the target.
//   - The pace is that of the last attempt or, in bytes, the best of the last few election timeouts, because
//     packet loss makes it vary severalfold from one to the next.
//   - The oldest append in flight counts as received, because it may be about to be acknowledged.
func (c *core) mayCatchUp(t *pendingTransfer, match uint64) bool {
	flow := cmp.Or(c.flow.followers[t.to], &followerFlow{})
	if len(flow.inFlight) > 0 {
		match = max(match, flow.inFlight[0].lastIndex)
	}
	left := c.backlogAfter(match)
	entryPace := t.backlog.entries - min(t.backlog.entries, left.entries)
	bytePace := max(t.backlog.bytes-min(t.backlog.bytes, left.bytes), slices.Max(flow.ackedBytes[:]))
	attempts := uint64(t.maxAttempts - t.attempts)
	return left.entries <= attempts*entryPace || left.bytes <= attempts*bytePace
}

// transferIfRemoved transfers leadership if this leader is no longer a voter.
//
// Raft's StepDownOnRemoval would make it step down immediately, which can leave no node that is
// able to win an election: nodes that have not seen the end of the joint configuration still need
// votes from the old configuration, and a removed node with the longest log rejects them. This node
// therefore remains leader until a quorum knows of the change. Only when another node has taken
// over is the change complete, and this node free to stop (pitfall "StepDownOnRemoval can leave no
// electable node").
func (c *core) transferIfRemoved() {
	if c.role != raft.StateLeader || !c.hasLostVote() || c.applied < max(c.confIndex, c.voterBarrierIndex) {
		return
	}
	if c.rn.BasicStatus().LeadTransferee != raft.None {
		return // a transfer is already in progress
	}
	if candidates := c.successors(); len(candidates) > 0 {
		c.rn.TransferLeader(candidates[0])
	}
}

// hasLostVote reports whether this node is not a voter and no joint configuration is in effect.
func (c *core) hasLostVote() bool {
	return !isJoint(c.membership) && !slices.Contains(c.membership.GetVoters(), c.cfg.ID)
}

// transferBeforeStop tries to transfer leadership away from this node, if it is the leader.
func (r *Replica) transferBeforeStop(ctx context.Context) {
	status, _ := r.Status(ctx) // reports a follower if it fails
	if status.Role != raft.StateLeader {
		return
	}
	candidates := status.Successors

	// Raft accepts no proposals during a transfer, and aborts it after an election timeout. A live
	// candidate takes over much faster than that, and a dead one must not use up the others' time.
	timeout := r.cfg.electionTimeout()
	if len(candidates) > 1 {
		timeout /= 4
	}

	for _, to := range candidates {
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		err := r.HandOver(attemptCtx, to)
		cancel()
		if err == nil {
			return
		}
		r.cfg.Logger.Warn("leadership transfer failed", "to", to, "error", err)
		if r.Leader() != r.cfg.ID || ctx.Err() != nil {
			return
		}
	}
}
