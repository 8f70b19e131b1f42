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

// Change is a membership change under way. Its steps: learners catch up, the leader
// proposes the change, raft enters and leaves the joint configuration, and a majority
// learns of it.
type Change struct {
	next   ChangeFunc
	done   func(*kvv1.Membership, error)
	term   uint64 // of the proposal; 0 if not yet proposed
	leaves bool   // once proposed: this node loses its vote
}

var errChangeUnknown = fmt.Errorf("%w: the membership change may still finish", ErrUnknownOutcome)

// Init makes a cluster in which the members vote: this node, and others whose logs are empty, too.
func (c *Core) Init(clusterID uint64, members ...*kvv1.Member) (created bool, err error) {
	if c.membership.GetClusterId() != 0 {
		return false, nil
	}
	if last, err := c.log.LastIndex(); err != nil || last != 0 {
		return false, fmt.Errorf("%w: the log is not empty: this node is joining a cluster", ErrRefused)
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
	c.campaignAt = uint64(len(members))
	return true, nil
}

// Change starts a membership change on the leader, unless another is under way, and calls
// done with its result. It returns nil if done was already called.
func (c *Core) Change(next ChangeFunc, done func(*kvv1.Membership, error)) *Change {
	if c.role != raft.StateLeader {
		done(nil, ErrNotLeader)
		return nil
	}
	request, err := next(c.membership)
	switch {
	case err != nil:
		done(nil, err)
	case request == nil && c.settled():
		done(c.membership, nil)
	case c.change != nil:
		done(nil, refused("another membership change is under way"))
	default:
		ch := &Change{next: next, done: done}
		c.change = ch
		c.advanceChange()
		return ch
	}
	return nil
}

// CancelChange stops waiting for a change. The change may still take effect if it was
// proposed. CancelChange ignores nil, which Change returns for a finished change.
func (c *Core) CancelChange(ch *Change, cause error) {
	if ch == nil || c.change != ch {
		return
	}
	request, _ := ch.next(c.membership)
	reason := cmp.Or(c.lagging(request), "raft held it back")
	c.abandonChange(fmt.Errorf("not proposed: %s: %w", reason, cause), fmt.Errorf("%w: %w", errChangeUnknown, cause))
}

// advanceChange takes the next step of the change under way, if it is due.
func (c *Core) advanceChange() {
	ch := c.change
	if ch == nil || joint(c.membership) || c.applied < c.confIndex {
		return // raft accepts no change before the last one has ended
	}
	request, err := ch.next(c.membership)
	switch {
	case err != nil:
		c.endChange(err)
	case request == nil && c.role != raft.StateLeader:
		c.abandonChange(nil, errChangeUnknown)
	case request == nil:
		if c.settled() {
			c.endChange(nil)
		}
	case c.role != raft.StateLeader || ch.term > 0:
		return // the log will tell
	case c.lagging(request) == "":
		if err := c.proposeChange(request); err != nil {
			c.endChange(err)
		}
	}
}

func (c *Core) endChange(err error) {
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
func (c *Core) abandonChange(refused, unknown error) {
	if c.change == nil {
		return
	}
	switch reached := c.reached(); {
	case reached && c.applied >= c.confIndex && c.majorityKnows():
		c.endChange(nil)
	case reached || c.change.term > 0:
		c.endChange(unknown)
	default:
		c.endChange(refused)
	}
}

// reached reports whether the membership is what the change under way wants.
func (c *Core) reached() bool {
	request, err := c.change.next(c.membership)
	return request == nil && err == nil
}

// settled reports whether the new voters can elect a leader without this node.
func (c *Core) settled() bool { return !c.removed() && c.majorityKnows() }

// catchUpSlack is how many entries a learner may lack when it gets a vote. A few don't
// delay the cluster.
const catchUpSlack = 256

func caughtUp(p Progress, last uint64) bool {
	return p.Replicating && p.RecentActive && p.Match+catchUpSlack >= last
}

// lagging describes a learner that must catch up before a change gives it a vote. It
// returns "" if there is none.
func (c *Core) lagging(request *raftpb.ConfChangeV2) (text string) {
	last, _ := c.log.LastIndex()
	c.visitProgress(func(p Progress) {
		promoted := slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
			return s.GetType() == raftpb.ConfChangeAddNode && s.GetNodeId() == p.ID
		})
		if promoted && !caughtUp(p, last) {
			text = fmt.Sprintf("node %d has not caught up: it has index %d of %d", p.ID, p.Match, last)
			if p.Problem != "" {
				text += "; " + p.Problem
			}
		}
	})
	return text
}

// proposeChange passes a change to raft. If raft takes none now, the next tick tries again.
func (c *Core) proposeChange(request *raftpb.ConfChangeV2) error {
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
	c.change.leaves = slices.ContainsFunc(request.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
		return s.GetNodeId() == c.cfg.ID && s.GetType() != raftpb.ConfChangeAddNode
	})
	c.count.MembershipChanges++
	return nil
}

// applyConfChange passes a committed configuration change to raft and derives the new
// membership. It must run before raft receives the entry's MsgStorageApplyResp (pitfall 9).
func (c *Core) applyConfChange(e *raftpb.Entry, t *ApplyTask, eff *Effects) {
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
		c.announceVoters() // must precede ApplyConfChange, because a removed leader can't propose
	}
	c.membership = nextMembership(c.membership, c.rn.ApplyConfChange(cc), context)
	c.confIndex = e.GetIndex()
	for _, n := range context.GetNodes() {
		c.heardAt[n.GetId()] = c.ticks // a new node needs time to answer
	}
	if t.Memberships == nil {
		t.Memberships = make(map[uint64]*kvv1.Membership)
	}
	t.Memberships[e.GetIndex()] = c.membership
	eff.Membership = c.membership
}

// announceVoters proposes an empty entry after the commit of a change of voters. A follower
// that does not know of the commit still needs votes from the former voters. If they are
// gone when the leader dies, it can't win an election. votersKnownAt is the first index
// that was not sent before the commit. Once an entry at votersKnownAt is committed, the
// cluster survives the death of any minority:
//
//   - The append with that entry also carried a commit index that covers the change. So a
//     majority of the new voters knows the change, and at least one of them survives.
//   - A voter that does not know the change lacks the entry. Its log is shorter, so it
//     votes for the survivor that knows.
func (c *Core) announceVoters() {
	c.votersKnownAt = 0
	m := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.cfg.ID), Entries: []*raftpb.Entry{{}}}
	if c.role == raft.StateLeader && c.rn.Step(m) == nil { // fails during a leadership transfer; the next tick tries again
		c.votersKnownAt = c.sent.in(c.term).index + 1
	}
}

// majorityKnows reports whether a majority knows the last change of voters.
func (c *Core) majorityKnows() bool { return c.votersKnownAt > 0 && c.applied >= c.votersKnownAt }

// mustUnmarshal decodes part of a committed entry. It panics on failure, because nodes
// would otherwise diverge.
func mustUnmarshal(e *raftpb.Entry, data []byte, m proto.Message) {
	if err := proto.Unmarshal(data, m); err != nil {
		panic(fmt.Sprintf("entry %d of type %s cannot be decoded: %v", e.GetIndex(), e.GetType(), err))
	}
}

// leaveJoint leaves a joint configuration. Raft tries to do so whenever it applies an
// entry. The attempt fails during a leadership transfer, and an idle cluster has no later
// entry.
func (c *Core) leaveJoint() {
	if c.role != raft.StateLeader || !joint(c.membership) {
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
