package replica

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// The functions in this file are pure, so all nodes derive the same membership from the same log.

// A ChangeFunc returns the configuration change that leads from the given membership to the
// desired one, nil if they are the same, or an error that matches ErrRejected. It is called again
// right before the proposal, because a canceled change may have been applied in the meantime.
type ChangeFunc func(*kvv1.Membership) (*raftpb.ConfChangeV2, error)

// AddLearner returns a change that adds a node as a learner. If the node is already a member, the
// change updates its addresses instead.
func AddLearner(node *kvv1.Member) ChangeFunc {
	node = proto.CloneOf(node) // the caller may modify the original later
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		var changeType raftpb.ConfChangeType
		switch existing := m.Member(node.GetId()); {
		case existing == nil:
			if err := checkAddressesUnused(m, node); err != nil {
				return nil, err
			}
			if err := checkNotRemoved(m, node.GetId()); err != nil {
				return nil, err
			}
			changeType = raftpb.ConfChangeAddLearnerNode
		case existing.GetIncarnation() != node.GetIncarnation():
			return nil, rejectf("node %d is already a member but has lost its data: restart it with its original "+
				"data directory, or remove node %d and add it again under a new ID", node.GetId(), node.GetId())
		case proto.Equal(existing, node):
			return nil, nil
		default:
			// The member has restarted with new addresses. They may still be on record for another
			// member, but rejecting that would prevent two nodes from swapping addresses.
			changeType = raftpb.ConfChangeUpdateNode
		}

		context, err := proto.Marshal(&kvv1.MembershipChange{Nodes: []*kvv1.Member{node}})
		return &raftpb.ConfChangeV2{
			Changes: []*raftpb.ConfChangeSingle{singleChange(changeType, node.GetId())},
			Context: context,
		}, err
	}
}

// checkAddressesUnused returns an error if a member already has the client or peer address of node.
func checkAddressesUnused(m *kvv1.Membership, node *kvv1.Member) error {
	for _, member := range m.GetNodes() {
		var address string
		switch {
		case member.GetAddress() == node.GetAddress():
			address = member.GetAddress()
		case member.GetPeerAddress() == node.GetPeerAddress():
			address = member.GetPeerAddress()
		default:
			continue
		}
		return rejectf("address %s belongs to node %d: correct this node's address, or remove node %d if it is gone",
			address, member.GetId(), member.GetId())
	}
	return nil
}

// checkNotRemoved returns an error if id belonged to a node that has been removed.
func checkNotRemoved(m *kvv1.Membership, id uint64) error {
	if slices.Contains(m.GetRemovedIds(), id) {
		return rejectf("node %d was removed, and IDs cannot be reused: add it again under a new ID", id)
	}
	return nil
}

// SetVoters returns a change that replaces the set of voters using joint consensus. Former voters
// become learners if retain is set, and are removed from the cluster otherwise.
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
			changeType := raftpb.ConfChangeRemoveNode
			if retain {
				changeType = raftpb.ConfChangeAddLearnerNode
			}
			request.Changes = append(request.Changes, singleChange(changeType, id))
		}
		if len(request.Changes) == 0 && !isJoint(m) {
			return nil, nil
		}

		// Use joint consensus even where a simple change would do, so that all changes take the
		// same code path. With the implicit transition, Raft leaves the joint configuration itself.
		request.Transition = raftpb.ConfChangeTransitionJointImplicit.Enum()
		return request, nil
	}
}

// Promote returns a change that makes a learner a voter and keeps all current voters.
func Promote(id uint64) ChangeFunc {
	return func(m *kvv1.Membership) (*raftpb.ConfChangeV2, error) {
		return SetVoters(append(slices.Clone(m.GetVoters()), id), true)(m)
	}
}

// RemoveNode returns a change that permanently removes a voter or a learner.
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
		remove := singleChange(raftpb.ConfChangeRemoveNode, id)
		return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{remove}}, nil
	}
}

func singleChange(changeType raftpb.ConfChangeType, id uint64) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: changeType.Enum(), NodeId: new(id)}
}

// isJoint reports whether m is a joint configuration, in the middle of a change of voters.
func isJoint(m *kvv1.Membership) bool { return len(m.GetVotersOutgoing()) > 0 }

// quorumValue returns the highest value that a quorum of m has reached, or zero if there are no voters.
func quorumValue[T ~int64 | ~uint64](m *kvv1.Membership, valueOf func(id uint64) T) T {
	majority := func(voters []uint64) T {
		if len(voters) == 0 {
			return 0
		}
		values := make([]T, 0, 8) // on the stack
		for _, id := range voters {
			values = append(values, valueOf(id))
		}
		slices.Sort(values)
		return values[(len(values)-1)/2]
	}
	if isJoint(m) {
		return min(majority(m.GetVoters()), majority(m.GetVotersOutgoing()))
	}
	return majority(m.GetVoters())
}

// replacesVoters reports whether applying change to m puts a new set of voters in charge, either by
// leaving a joint configuration or by removing a node with a simple change.
func replacesVoters(m *kvv1.Membership, change *raftpb.ConfChangeV2) bool {
	_, entersJoint := change.EnterJoint()
	removesNode := slices.ContainsFunc(change.GetChanges(), func(s *raftpb.ConfChangeSingle) bool {
		return s.GetType() == raftpb.ConfChangeRemoveNode
	})
	return isJoint(m) || (!entersJoint && removesNode)
}

// nextMembership returns the membership that follows old. It takes the roles from Raft's new
// configuration, and the records of added or updated members from change.
func nextMembership(old *kvv1.Membership, cs *raftpb.ConfState, change *kvv1.MembershipChange) *kvv1.Membership {
	m := &kvv1.Membership{
		ClusterId:      cmp.Or(old.GetClusterId(), change.GetClusterId()),
		Voters:         cs.GetVoters(),
		Learners:       cs.GetLearners(),
		VotersOutgoing: cs.GetVotersOutgoing(),
		LearnersNext:   cs.GetLearnersNext(),
		AutoLeave:      cs.GetAutoLeave(),
		RemovedIds:     old.GetRemovedIds(),
	}

	nodes := slices.Clone(old.GetNodes())
	for _, n := range change.GetNodes() {
		nodes = slices.DeleteFunc(nodes, func(other *kvv1.Member) bool { return other.GetId() == n.GetId() })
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

// hasRole reports whether a node is a voter or a learner in either half of the configuration.
// Raft ensures that those in LearnersNext are outgoing voters.
func hasRole(m *kvv1.Membership, id uint64) bool {
	return slices.Contains(m.GetVoters(), id) ||
		slices.Contains(m.GetLearners(), id) ||
		slices.Contains(m.GetVotersOutgoing(), id)
}

// sortedIDs returns a sorted copy of ids.
func sortedIDs(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }
