package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// pendingChange is a membership change in progress. It goes through these steps:
//
//  1. The learners that will become voters catch up; see catchUpRounds.
//  2. The leader proposes the change.
//  3. Raft enters and leaves the joint configuration.
//  4. A quorum learns that the change is committed; see proposeVoterBarrier.
type pendingChange struct {
	next      ChangeFunc
	done      func(*kvv1.Membership, error)
	rounds    catchUpRounds
	term      uint64 // term in which the change was proposed, or 0 if it has not been yet
	losesVote bool   // whether the proposed change takes this node's vote away
}

func (p *pendingChange) isProposed() bool { return p.term > 0 }

var errChangeUnknown = fmt.Errorf("%w: the membership change may still take effect", ErrUnknownOutcome)

// Init bootstraps a cluster in which all members are voters. The members must include this node,
// and the logs of the others must be empty too. It does nothing if the node is already in a
// cluster.
func (c *core) Init(clusterID uint64, members ...*kvv1.Member) (created bool, err error) {
	if c.membership.GetClusterId() != 0 {
		return false, nil
	}
	if last, _ := c.log.LastIndex(); last != 0 {
		return false, rejectf("the log is not empty: this node is already joining a cluster")
	}

	m := &kvv1.Membership{ClusterId: clusterID, Nodes: members}
	var peers []raft.Peer
	for _, member := range members {
		context, err := proto.Marshal(&kvv1.MembershipChange{ClusterId: clusterID, Nodes: []*kvv1.Member{member}})
		if err != nil {
			return false, err
		}
		peers = append(peers, raft.Peer{ID: member.GetId(), Context: context})
		m.Voters = append(m.Voters, member.GetId())
	}
	if err := c.rn.Bootstrap(peers); err != nil {
		return false, err
	}

	// Set the membership right away, so that a second Init is a no-op. Applying the bootstrap
	// entries will produce the same membership.
	c.membership = m
	// Raft does not campaign until these entries are applied.
	c.campaignIndex = uint64(len(members))
	return true, nil
}

// ChangeMembership starts a membership change on the leader, unless another one is in progress,
// and calls done with the result. It returns a handle for CancelChange, or nil if the change was
// rejected or there was nothing to do.
func (c *core) ChangeMembership(next ChangeFunc, done func(*kvv1.Membership, error)) *pendingChange {
	if c.role != raft.StateLeader {
		done(nil, ErrNotLeader)
		return nil
	}
	request, err := next(c.membership)
	switch {
	case err != nil:
		done(nil, err)
	case request == nil && c.isMembershipStable():
		done(c.membership, nil)
	case c.change != nil:
		done(nil, rejectf("another membership change is in progress"))
	default:
		change := &pendingChange{next: next, done: done}
		c.change = change
		c.startRound()
		c.advanceChange()
		return change
	}
	return nil
}

// CancelChange stops waiting for a change, which may still take effect if it was already proposed.
// It does nothing if change is nil or has finished.
func (c *core) CancelChange(change *pendingChange, cause error) {
	if change == nil || c.change != change {
		return
	}
	request, _ := change.next(c.membership)
	reason := cmp.Or(c.describeLaggingLearner(request), "Raft was not ready to accept it")
	errNotProposed := fmt.Errorf("the change was not proposed: %w: %s", cause, reason)
	errUnknown := fmt.Errorf("%w: %w", errChangeUnknown, cause)
	c.abandonChange(errNotProposed, errUnknown)
}

// advanceChange takes the next step of the change in progress, if it can.
func (c *core) advanceChange() {
	change := c.change
	if change == nil {
		return
	}
	if isJoint(c.membership) || c.applied < c.confIndex {
		return // Raft does not accept a change until the previous one has finished
	}

	// A nil request means that the membership already is what the change asks for.
	request, err := change.next(c.membership)
	switch {
	case err != nil:
		c.finishChange(err)
	case request == nil && c.role != raft.StateLeader:
		c.abandonChange(nil, errChangeUnknown)
	case request == nil:
		if c.isMembershipStable() {
			c.finishChange(nil)
		}
	case c.role != raft.StateLeader || change.isProposed():
		return // the committed entries will reveal the outcome
	case c.advanceRounds(request):
		if err := c.proposeChange(request); err != nil {
			c.finishChange(err)
		}
	}
}

// finishChange completes the change in progress with err, which is nil on success.
func (c *core) finishChange(err error) {
	change := c.change
	c.change = nil
	if err != nil {
		change.done(nil, err)
		return
	}
	change.done(c.membership, nil)
}

// abandonChange completes the change in progress, if any, because this node is no longer the leader
// or the caller has stopped waiting. The change succeeds if it is in effect and a quorum knows so.
// Otherwise it fails with errUnknown if it is proposed or in effect, and else with errNotProposed.
func (c *core) abandonChange(errNotProposed, errUnknown error) {
	if c.change == nil {
		return
	}
	inEffect := c.isChangeInEffect()
	switch {
	case inEffect && c.applied >= c.confIndex && c.quorumKnowsVoters():
		c.finishChange(nil)
	case inEffect || c.change.isProposed():
		c.finishChange(errUnknown)
	default:
		c.finishChange(errNotProposed)
	}
}

// isChangeInEffect reports whether the membership is what the change in progress asks for.
func (c *core) isChangeInEffect() bool {
	request, err := c.change.next(c.membership)
	return request == nil && err == nil
}

// isMembershipStable reports whether this leader is a voter, and the voters could elect a new
// leader without it.
func (c *core) isMembershipStable() bool { return !c.hasLostVote() && c.quorumKnowsVoters() }

// newProposal returns a MsgProp from this node with a single entry.
func (c *core) newProposal(e *raftpb.Entry) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID), Entries: []*raftpb.Entry{e}}
}

// proposeChange proposes the change in progress. If Raft does not accept it right now,
// proposeChange returns nil and the next tick retries.
func (c *core) proposeChange(request *raftpb.ConfChangeV2) error {
	_, data, err := raftpb.MarshalConfChange(request)
	if err != nil {
		return err
	}
	m := c.newProposal(&raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum(), Data: data})
	err = c.rn.Step(m)
	if errors.Is(err, raft.ErrProposalDropped) {
		return nil // a leadership transfer is in progress
	}
	if err != nil {
		return err
	}
	if m.GetEntries()[0].GetType() != raftpb.EntryConfChangeV2 {
		// Until a new leader has applied its log, Raft silently replaces a change with an empty
		// entry (pitfall "A rejected change becomes an empty entry").
		return nil
	}

	c.change.term = c.term
	c.change.losesVote = slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
		return s.GetNodeId() == c.cfg.ID && s.GetType() != raftpb.ConfChangeAddNode
	})
	c.counters.MembershipChanges++
	return nil
}

// applyConfChange passes a committed configuration change to Raft and derives the new membership.
// It must run before Raft receives the entry's MsgStorageApplyResp (pitfall "ApplyConfChange can
// come too late").
func (c *core) applyConfChange(e *raftpb.Entry, task *applyTask, eff *effects) {
	var cc raftpb.ConfChangeI
	if e.GetType() == raftpb.EntryConfChange {
		v1 := new(raftpb.ConfChange)
		mustUnmarshal(e, e.GetData(), v1)
		cc = v1
	} else {
		v2 := new(raftpb.ConfChangeV2)
		mustUnmarshal(e, e.GetData(), v2)
		cc = v2
	}
	context := new(kvv1.MembershipChange)
	mustUnmarshal(e, cc.AsV2().GetContext(), context)

	if replacesVoters(c.membership, cc.AsV2()) {
		// This must precede ApplyConfChange, because a removed leader can no longer propose.
		c.proposeVoterBarrier()
	}
	c.membership = nextMembership(c.membership, c.rn.ApplyConfChange(cc), context)
	c.confIndex = e.GetIndex()
	for _, n := range context.GetNodes() {
		c.lastContact[n.GetId()] = c.ticks // give a new node time to respond
	}

	if task.memberships == nil {
		task.memberships = make(map[uint64]*kvv1.Membership)
	}
	task.memberships[e.GetIndex()] = c.membership
	eff.membership = c.membership
}

// proposeVoterBarrier proposes an empty entry after a change of voters has been committed.
//
// A follower that does not know of the commit still needs votes from the former voters. If those
// are gone when the leader fails, it cannot win an election. voterBarrierIndex is set to the first
// index that had not been sent at the time of the commit. Once the entry at that index is
// committed, the cluster survives the failure of any minority:
//
//   - The append that carried the entry also carried a commit index that covers the change. A
//     majority of the new voters therefore knows of the change, and at least one of them survives.
//   - A voter that does not know of the change does not have the entry either. Its log is shorter,
//     so it will vote for the survivor that does.
func (c *core) proposeVoterBarrier() {
	c.voterBarrierIndex = 0
	if c.role != raft.StateLeader {
		return
	}
	if err := c.rn.Step(c.newProposal(&raftpb.Entry{})); err != nil {
		return // a leadership transfer is in progress; the next tick retries
	}
	c.sent.setTerm(c.term)
	c.voterBarrierIndex = c.sent.index + 1
}

// quorumKnowsVoters reports whether a quorum knows that the last change of voters is committed.
func (c *core) quorumKnowsVoters() bool {
	return c.voterBarrierIndex > 0 && c.applied >= c.voterBarrierIndex
}

// mustUnmarshal decodes data, which is part of the committed entry e. It panics on failure, because
// skipping the entry would make the nodes diverge.
func mustUnmarshal(e *raftpb.Entry, data []byte, m proto.Message) {
	if err := proto.Unmarshal(data, m); err != nil {
		panic(fmt.Sprintf("decoding entry %d of type %s: %v", e.GetIndex(), e.GetType(), err))
	}
}

// maybeLeaveJoint proposes to leave a joint configuration that Raft is stuck in. Raft tries to
// leave it whenever it applies an entry, but that attempt fails during a leadership transfer, and
// an idle cluster has no later entry to trigger another one (pitfall "A transfer can leave the
// configuration joint").
func (c *core) maybeLeaveJoint() {
	if c.role != raft.StateLeader || !isJoint(c.membership) {
		return
	}
	if last, _ := c.log.LastIndex(); last != c.applied {
		return // Raft will retry when it applies the remaining entries
	}
	// An entry without data is the empty change, which leaves the joint configuration. If Raft
	// drops it, the next tick retries.
	_ = c.rn.Step(c.newProposal(&raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum()}))
}
