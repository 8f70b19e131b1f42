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

// pendingChange is a membership change under way. Its steps: learners catch up, the leader
// proposes the change, raft enters and leaves the joint configuration, and a majority
// learns of it.
type pendingChange struct {
	next      ChangeFunc
	done      func(*kvv1.Membership, error)
	term      uint64 // of the proposal; 0 if not yet proposed
	losesVote bool   // once proposed: this node loses its vote
}

var errChangeUnknown = fmt.Errorf("%w: the membership change may still finish", ErrUnknownOutcome)

// Init makes a cluster in which the members vote: this node, and others whose logs are empty, too.
func (c *core) Init(clusterID uint64, members ...*kvv1.Member) (created bool, err error) {
	if c.membership.GetClusterId() != 0 {
		return false, nil
	}
	if last, err := c.log.LastIndex(); err != nil || last != 0 {
		return false, fmt.Errorf("%w: the log is not empty: this node is joining a cluster", ErrRejected)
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
	// Set the membership now, so that a repeated Init changes nothing. The entries repeat it.
	c.membership = m
	// Raft refuses to campaign until these entries are applied.
	c.campaignIndex = uint64(len(members))
	return true, nil
}

// ChangeMembership starts a membership change on the leader, unless another is under way, and calls
// done with its result. It returns nil if done was already called.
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
		done(nil, rejectf("another membership change is under way"))
	default:
		ch := &pendingChange{next: next, done: done}
		c.change = ch
		c.advanceChange()
		return ch
	}
	return nil
}

// CancelChange stops waiting for a change. The change may still take effect if it was
// proposed. CancelChange ignores nil, which Change returns for a finished change.
func (c *core) CancelChange(ch *pendingChange, cause error) {
	if ch == nil || c.change != ch {
		return
	}
	request, _ := ch.next(c.membership)
	reason := cmp.Or(c.describeLaggingLearner(request), "raft held it back")
	c.abandonChange(fmt.Errorf("not proposed: %s: %w", reason, cause), fmt.Errorf("%w: %w", errChangeUnknown, cause))
}

// advanceChange takes the next step of the change under way, if it is due.
func (c *core) advanceChange() {
	ch := c.change
	if ch == nil || isJoint(c.membership) || c.applied < c.confIndex {
		return // raft accepts no change before the last one has ended
	}
	request, err := ch.next(c.membership)
	switch {
	case err != nil:
		c.finishChange(err)
	case request == nil && c.role != raft.StateLeader:
		c.abandonChange(nil, errChangeUnknown)
	case request == nil:
		if c.isMembershipStable() {
			c.finishChange(nil)
		}
	case c.role != raft.StateLeader || ch.term > 0:
		return // the log will tell
	case c.describeLaggingLearner(request) == "":
		if err := c.proposeChange(request); err != nil {
			c.finishChange(err)
		}
	}
}

func (c *core) finishChange(err error) {
	ch := c.change
	c.change = nil
	if err != nil {
		ch.done(nil, err)
		return
	}
	ch.done(c.membership, nil)
}

// abandonChange ends the change under way, because this node no longer leads or its caller
// gave up. A change that was not proposed fails with refused. The outcome of another is
// unknown, unless a majority knows it.
func (c *core) abandonChange(refused, unknown error) {
	if c.change == nil {
		return
	}
	switch reached := c.isChangeInEffect(); {
	case reached && c.applied >= c.confIndex && c.quorumKnowsVoters():
		c.finishChange(nil)
	case reached || c.change.term > 0:
		c.finishChange(unknown)
	default:
		c.finishChange(refused)
	}
}

// isChangeInEffect reports whether the membership is what the change under way wants.
func (c *core) isChangeInEffect() bool {
	request, err := c.change.next(c.membership)
	return request == nil && err == nil
}

// isMembershipStable reports whether the new voters can elect a leader without this node.
func (c *core) isMembershipStable() bool { return !c.hasLostVote() && c.quorumKnowsVoters() }

// maxCatchUpLag is how many entries a learner may lack when it gets a vote. A few don't
// delay the cluster.
const maxCatchUpLag = 256

func isCaughtUp(p Progress, last uint64) bool {
	return p.Replicating && p.RecentActive && p.Match+maxCatchUpLag >= last
}

// describeLaggingLearner describes a learner that must catch up before a change gives it a vote. It
// returns "" if there is none.
func (c *core) describeLaggingLearner(request *raftpb.ConfChangeV2) (text string) {
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		promoted := slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
			return s.GetType() == raftpb.ConfChangeAddNode && s.GetNodeId() == p.ID
		})
		if promoted && !isCaughtUp(p, last) {
			text = fmt.Sprintf("node %d has not caught up: it has index %d of %d", p.ID, p.Match, last)
			if p.Problem != "" {
				text += "; " + p.Problem
			}
		}
	})
	return text
}

// proposeChange passes a change to raft. If raft takes none now, the next tick tries again.
func (c *core) proposeChange(request *raftpb.ConfChangeV2) error {
	_, data, err := raftpb.MarshalConfChange(request)
	if err != nil {
		return err
	}
	m := &raftpb.Message{
		Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID),
		Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChangeV2.Enum(), Data: data}},
	}
	err = c.rn.Step(m)
	if errors.Is(err, raft.ErrProposalDropped) { // leadership is being transferred
		return nil
	}
	// Raft replaces the change with an empty entry (pitfall 10) while a new leader has not yet
	// applied its log.
	if err != nil || m.GetEntries()[0].GetType() != raftpb.EntryConfChangeV2 {
		return err
	}
	c.change.term = c.term
	c.change.losesVote = slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
		return s.GetNodeId() == c.cfg.ID && s.GetType() != raftpb.ConfChangeAddNode
	})
	c.counters.MembershipChanges++
	return nil
}

// applyConfChange passes a committed configuration change to raft and derives the new
// membership. It must run before raft receives the entry's MsgStorageApplyResp (pitfall 9).
func (c *core) applyConfChange(e *raftpb.Entry, t *applyTask, eff *effects) {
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
		c.proposeVoterBarrier() // must precede ApplyConfChange, because a removed leader can't propose
	}
	c.membership = nextMembership(c.membership, c.rn.ApplyConfChange(cc), context)
	c.confIndex = e.GetIndex()
	for _, n := range context.GetNodes() {
		c.lastContact[n.GetId()] = c.ticks // a new node needs time to answer
	}
	if t.memberships == nil {
		t.memberships = make(map[uint64]*kvv1.Membership)
	}
	t.memberships[e.GetIndex()] = c.membership
	eff.membership = c.membership
}

// proposeVoterBarrier proposes an empty entry after the commit of a change of voters. A follower
// that does not know of the commit still needs votes from the former voters. If they are
// gone when the leader dies, it can't win an election. voterBarrierIndex is the first index
// that was not sent before the commit. Once an entry at voterBarrierIndex is committed, the
// cluster survives the death of any minority:
//
//   - The append with that entry also carried a commit index that covers the change. So a
//     majority of the new voters knows the change, and at least one of them survives.
//   - A voter that does not know the change lacks the entry. Its log is shorter, so it
//     votes for the survivor that knows.
func (c *core) proposeVoterBarrier() {
	c.voterBarrierIndex = 0
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID), Entries: []*raftpb.Entry{{}}}
	if c.role == raft.StateLeader && c.rn.Step(m) == nil { // fails during a leadership transfer; the next tick tries again
		c.voterBarrierIndex = c.sent.forTerm(c.term).index + 1
	}
}

// quorumKnowsVoters reports whether a majority knows the last change of voters.
func (c *core) quorumKnowsVoters() bool {
	return c.voterBarrierIndex > 0 && c.applied >= c.voterBarrierIndex
}

// mustUnmarshal decodes part of a committed entry. It panics on failure, because nodes
// would otherwise diverge.
func mustUnmarshal(e *raftpb.Entry, data []byte, m proto.Message) {
	if err := proto.Unmarshal(data, m); err != nil {
		panic(fmt.Sprintf("entry %d of type %s cannot be decoded: %v", e.GetIndex(), e.GetType(), err))
	}
}

// maybeLeaveJoint leaves a joint configuration. Raft tries to do so whenever it applies an
// entry. The attempt fails during a leadership transfer, and an idle cluster has no later
// entry.
func (c *core) maybeLeaveJoint() {
	if c.role != raft.StateLeader || !isJoint(c.membership) {
		return
	}
	if last, err := c.log.LastIndex(); err != nil || last != c.applied {
		return // raft will try again
	}
	// An entry without data means an empty change. If raft drops it, the next tick tries
	// again.
	_ = c.rn.Step(&raftpb.Message{
		Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID),
		Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChangeV2.Enum()}},
	})
}
