package replica

import (
	"context"
	"slices"

	"go.etcd.io/raft/v3"
)

// pendingTransfer is a leadership transfer in progress.
type pendingTransfer struct {
	to   uint64
	done func(error)
}

// TransferLeadership starts a leadership transfer to a voter, and calls done when that node is the
// leader or the transfer has failed. It returns a handle for CancelTransfer, or nil if it has
// already called done.
func (c *core) TransferLeadership(to uint64, done func(error)) *pendingTransfer {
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
		c.transfer = &pendingTransfer{to: to, done: done}
		c.rn.TransferLeader(to)
		return c.transfer
	}
	return nil
}

// CancelTransfer stops waiting for a transfer and completes it with cause, so that another one can
// start. The transferee may still take over. It does nothing if t is nil or has finished.
func (c *core) CancelTransfer(t *pendingTransfer, cause error) {
	if t != nil && c.transfer == t {
		c.transfer = nil
		t.done(cause)
	}
}

// maybeFinishTransfer completes the transfer in progress if another node has become leader or Raft
// has aborted the transfer.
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
		c.CancelTransfer(t, rejectf("node %d did not take over within an election timeout", t.to))
	}
}

// transferIfRemoved transfers leadership if this leader is no longer a voter.
//
// Raft's StepDownOnRemoval would make it step down immediately, which can leave no node that is
// able to win an election: nodes that have not seen the end of the joint configuration still need
// votes from the old configuration, and a removed node with the longest log rejects them. This node
// therefore remains leader until a quorum knows of the change. Only when another node has taken
// over is the change complete, and this node free to stop (pitfall 23).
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
	status, err := r.Status(ctx)
	if err != nil || status.Role != raft.StateLeader {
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
		_, err := r.TransferLeadership(attemptCtx, to)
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
