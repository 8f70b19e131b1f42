package replica

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// These functions compute the next membership from their arguments alone, so all nodes
// agree on it.

func rejectf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrRejected}, args...)...)
}

// A ChangeFunc returns the change from a membership to the desired one, or nil if
// they are equal. It runs again before the proposal, because an abandoned change may have
// been applied in the meantime.
type ChangeFunc func(*kvv1.Membership) (*raftpb.ConfChangeV2, error)

// AddLearner adds a member without a vote, or updates the addresses of a member.
func AddLearner(node *kvv1.Member) ChangeFunc {
	node = proto.CloneOf(node) // the membership shares it
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		kind := raftpb.ConfChangeAddLearnerNode
		if known := m.Member(node.GetId()); known != nil {
			switch {
			case known.GetIncarnation() != node.GetIncarnation():
				return nil, rejectf("node %d is a member already, and has lost its data: start it with the folder that has it, "+
					"or remove node %d, add it again under a new id", known.GetId(), known.GetId())
			case proto.Equal(known, node):
				return nil, nil
			}
			// The member restarted at new addresses. Another member's record may still
			// contain them: refusing that would keep two nodes from swapping addresses.
			kind = raftpb.ConfChangeUpdateNode
		} else {
			for _, n := range m.GetNodes() {
				for _, taken := range [][2]string{
					{n.GetAddress(), node.GetAddress()}, {n.GetPeerAddress(), node.GetPeerAddress()},
				} {
					if taken[0] == taken[1] {
						return nil, rejectf("address %s belongs to node %d: correct this node's address, or remove node %d if it is gone",
							taken[0], n.GetId(), n.GetId())
					}
				}
			}
			if err := checkNotRemoved(m, node.GetId()); err != nil {
				return nil, err
			}
		}
		context, err := proto.Marshal(&kvv1.MembershipChange{Nodes: []*kvv1.Member{node}})
		return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{singleChange(kind, node.GetId())}, Context: context}, err
	}
}

func checkNotRemoved(m *kvv1.Membership, id uint64) error {
	if slices.Contains(m.GetRemovedIds(), id) {
		return rejectf("node %d was removed: an id is not used twice, add it again under a new id", id)
	}
	return nil
}

// SetVoters replaces the voters by joint consensus. Former voters leave the cluster, or
// become learners if retain is set.
func SetVoters(voters []uint64, retain bool) ChangeFunc {
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		if len(voters) == 0 {
			return nil, rejectf("a cluster needs at least one voter")
		}
		request := &raftpb.ConfChangeV2{}
		for _, id := range slices.Compact(sortedIDs(voters)) {
			if err := checkNotRemoved(m, id); err != nil {
				return nil, err
			}
			if m.Member(id) == nil {
				return nil, rejectf("node %d is not a member: add it as a learner first", id)
			}
			if !slices.Contains(m.GetVoters(), id) {
				request.Changes = append(request.Changes, singleChange(raftpb.ConfChangeAddNode, id))
			}
		}
		for _, id := range m.GetVoters() {
			if slices.Contains(voters, id) {
				continue
			}
			kind := raftpb.ConfChangeRemoveNode
			if retain {
				kind = raftpb.ConfChangeAddLearnerNode
			}
			request.Changes = append(request.Changes, singleChange(kind, id))
		}
		if len(request.Changes) == 0 && !isJoint(m) {
			return nil, nil
		}
		// Use joint consensus for every change, even where a simple change would do. Then all
		// changes take the same path, and raft leaves the joint configuration by itself.
		request.Transition = raftpb.ConfChangeTransitionJointImplicit.Enum()
		return request, nil
	}
}

// Promote gives a learner a vote, whoever the other voters are.
func Promote(id uint64) ChangeFunc {
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		return SetVoters(append(slices.Clone(m.GetVoters()), id), true)(m)
	}
}

// RemoveNode removes a voter or a learner for good.
func RemoveNode(id uint64) ChangeFunc {
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		switch {
		case m.Member(id) == nil && slices.Contains(m.GetRemovedIds(), id):
			return nil, nil
		case m.Member(id) == nil:
			return nil, rejectf("node %d is not a member", id)
		case len(m.GetVoters()) == 1 && m.GetVoters()[0] == id:
			return nil, rejectf("node %d is the last voter", id)
		}
		return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{singleChange(raftpb.ConfChangeRemoveNode, id)}}, nil
	}
}

func singleChange(t raftpb.ConfChangeType, id uint64) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(id)}
}

// isJoint reports whether a membership is the joint configuration of a change of voters.
func isJoint(m *kvv1.Membership) bool { return len(m.GetVotersOutgoing()) > 0 }

// replacesVoters reports whether new voters take over with a change: it leaves a joint
// configuration, or removes a node by a simple change.
func replacesVoters(m *kvv1.Membership, change *raftpb.ConfChangeV2) bool {
	_, enters := change.EnterJoint()
	return isJoint(m) || !enters && slices.ContainsFunc(change.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
		return s.GetType() == raftpb.ConfChangeRemoveNode
	})
}

// nextMembership combines the new configuration of raft with the nodes of the change.
func nextMembership(old *kvv1.Membership, cs *raftpb.ConfState, change *kvv1.MembershipChange) *kvv1.Membership {
	m := &kvv1.Membership{
		ClusterId: cmp.Or(old.GetClusterId(), change.GetClusterId()),
		Voters:    cs.GetVoters(), Learners: cs.GetLearners(),
		VotersOutgoing: cs.GetVotersOutgoing(), LearnersNext: cs.GetLearnersNext(),
		AutoLeave:  cs.GetAutoLeave(),
		RemovedIds: old.GetRemovedIds(),
	}
	nodes := slices.Clone(old.GetNodes())
	for _, n := range change.GetNodes() {
		nodes = slices.DeleteFunc(nodes, func(o *kvv1.Member) bool { return o.GetId() == n.GetId() })
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b *kvv1.Member) int { return cmp.Compare(a.GetId(), b.GetId()) })
	for _, n := range nodes {
		if hasRole(m, n.GetId()) {
			m.Nodes = append(m.Nodes, n)
		} else {
			m.RemovedIds = append(slices.Clip(m.RemovedIds), n.GetId())
		}
	}
	return m
}

func hasRole(m *kvv1.Membership, id uint64) bool {
	return slices.Contains(m.GetVoters(), id) || slices.Contains(m.GetLearners(), id) ||
		slices.Contains(m.GetVotersOutgoing(), id) || slices.Contains(m.GetLearnersNext(), id)
}

func sortedIDs(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }
