package replica

import (
	"cmp"
	"context"
	"slices"

	"go.etcd.io/raft/v3"
)

// pendingTransfer is a leadership transfer under way.
type pendingTransfer struct {
	to   uint64
	done func(error)
}

// TransferLeadership hands leadership to a voter and calls done when that node leads. The result is
// for CancelTransfer. It is nil if done was already called.
func (c *core) TransferLeadership(to uint64, done func(error)) *pendingTransfer {
	switch {
	case c.role != raft.StateLeader:
		done(ErrNotLeader)
	case !slices.Contains(c.membership.GetVoters(), to):
		done(rejectf("node %d is not a voter", to))
	case to == c.cfg.ID:
		done(nil)
	case c.transfer != nil:
		done(rejectf("a transfer to node %d is under way", c.transfer.to))
	default:
		c.transfer = &pendingTransfer{to: to, done: done}
		c.rn.TransferLeader(to)
		return c.transfer
	}
	return nil
}

// CancelTransfer stops waiting for a transfer and allows another. The chosen node may
// still take over.
func (c *core) CancelTransfer(t *pendingTransfer, cause error) {
	if t != nil && c.transfer == t {
		c.transfer = nil
		t.done(cause)
	}
}

// maybeFinishTransfer ends the transfer under way if another node leads, or if raft has given up.
func (c *core) maybeFinishTransfer() {
	switch t := c.transfer; {
	case t == nil:
	case c.leader == t.to:
		c.CancelTransfer(t, nil)
	case c.leader != raft.None && c.leader != c.cfg.ID:
		c.CancelTransfer(t, rejectf("leadership went to node %d", c.leader))
	case c.role == raft.StateLeader && c.rn.BasicStatus().LeadTransferee == raft.None:
		c.CancelTransfer(t, rejectf("node %d did not take over within an election timeout", t.to))
	}
}

// transferIfRemoved hands over leadership when this node has lost its vote. Raft's StepDownOnRemoval
// would end the leadership at once, and possibly leave no electable node. Nodes that
// don't know the end of a joint configuration still need votes of the former one. A
// removed node with the longest log refuses them. So this node leads until a majority
// knows the change. The change is done, and the node may stop, only when another node
// leads.
func (c *core) transferIfRemoved() {
	if c.role != raft.StateLeader || !c.hasLostVote() || c.applied < max(c.confIndex, c.voterBarrierIndex) {
		return
	}
	if c.rn.BasicStatus().LeadTransferee != raft.None {
		return // under way
	}
	if heirs := transferCandidates(c.Status()); len(heirs) > 0 {
		c.rn.TransferLeader(heirs[0])
	}
}

// hasLostVote reports whether this node has lost its vote.
func (c *core) hasLostVote() bool {
	return !isJoint(c.membership) && !slices.Contains(c.membership.GetVoters(), c.cfg.ID)
}

// transferBeforeStop transfers leadership away from this node, if possible.
func (r *Replica) transferBeforeStop(ctx context.Context) {
	status, err := r.Status(ctx)
	if err != nil || status.Role != raft.StateLeader {
		return
	}
	heirs := transferCandidates(status)
	// During a transfer raft accepts no proposals, and it gives up after an election
	// timeout. A live heir takes over much faster. A dead one must not use up the time of
	// the others.
	patience := r.cfg.electionTimeout()
	if len(heirs) > 1 {
		patience /= 4
	}
	for _, to := range heirs {
		attempt, cancel := context.WithTimeout(ctx, patience)
		_, err := r.TransferLeadership(attempt, to)
		cancel()
		if err == nil {
			return
		}
		r.cfg.Logger.Warn("leadership not handed over", "to", to, "error", err)
		if r.Leader() != r.cfg.ID || ctx.Err() != nil {
			return
		}
	}
}

// transferCandidates returns the possible next leaders, best first: voters heard since about the last
// heartbeat, and among them the longest log.
func transferCandidates(status Status) (ids []uint64) {
	voters := slices.DeleteFunc(slices.Clone(status.Progress), func(p Progress) bool {
		return p.ID == status.ID || p.Learner || !p.RecentActive
	})
	silent := func(p Progress) uint64 {
		if p.SilentTicks <= 2 { // a tick for the heartbeat, and one for its answer
			return 0
		}
		return p.SilentTicks
	}
	slices.SortStableFunc(voters, func(a, b Progress) int {
		return cmp.Or(cmp.Compare(silent(a), silent(b)), cmp.Compare(b.Match, a.Match))
	})
	for _, p := range voters {
		ids = append(ids, p.ID)
	}
	return ids
}
