package transport

import (
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// isReservedID reports whether Raft reserves a node ID: 0 means "no node", and the two highest IDs
// address its local append and apply threads.
func isReservedID(id uint64) bool { return id == raft.None || id >= math.MaxUint64-1 }

// isRelayed reports whether From need not be the sender of m. In a request for a leadership transfer,
// it is the next leader, and in a proposal it is the node that has forwarded it first.
func isRelayed(m *pb.Message) bool {
	return m.GetType() == pb.MsgTransferLeader || m.GetType() == pb.MsgProp
}

// validateMessage checks a complete message from the network. Raft trusts its input, and some
// messages would make it panic or corrupt its state. self is this node's ID, and from is the
// authenticated sender.
//
// The error is PermissionDenied for a forged sender or recipient and for a message type that nodes
// never send to each other, and InvalidArgument otherwise. validateMessage cannot tell whether a
// commit index lies beyond the log; the handler must check that.
func validateMessage(m *pb.Message, self, from uint64) error {
	if m == nil || m.Type == nil {
		return invalidf("message has no type")
	}
	switch msgType := m.GetType(); {
	case m.GetTo() != self:
		return deniedf("%s for node %d arrived at node %d", msgType, m.GetTo(), self)
	case isReservedID(m.GetFrom()):
		return deniedf("%s is from the reserved node ID %d", msgType, m.GetFrom())
	case m.GetFrom() == self && !isRelayed(m):
		return deniedf("%s is from node %d to itself", msgType, self)
	case m.GetFrom() != from && !isRelayed(m):
		return deniedf("%s from node %d arrived on a connection of node %d", msgType, m.GetFrom(), from)
	case len(m.Responses) > 0:
		return deniedf("%s carries responses, which are local to a node", msgType)
	case m.Snapshot != nil && msgType != pb.MsgSnap:
		return invalidf("%s carries a snapshot", msgType)
	case m.GetTerm() == math.MaxUint64:
		return invalidf("%s has term %d, so the next term would overflow", msgType, m.GetTerm())
	}
	return validateByType(m)
}

func validateByType(m *pb.Message) error {
	msgType := m.GetType()
	switch msgType {
	case pb.MsgApp:
		return validateAppend(m)
	case pb.MsgSnap:
		return validateSnapshot(m)
	case pb.MsgReadIndex, pb.MsgReadIndexResp:
		return validateReadIndex(m)
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		// Raft reads the first eight bytes of a non-empty context.
		if n := len(m.GetContext()); n != 0 && n < 8 {
			return invalidf("%s has a context of %d bytes, expected 0 or at least 8", msgType, n)
		}
	case pb.MsgAppResp:
		// Even a response that rejects a stale leader has a term, so the check below applies.
		if m.GetReject() && m.GetRejectHint() > m.GetIndex() {
			return invalidf("%s rejects index %d but hints at the later index %d", msgType, m.GetIndex(), m.GetRejectHint())
		}
	case pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow, pb.MsgTransferLeader:
	case pb.MsgProp:
		return validateProposal(m)
	case pb.MsgHup, pb.MsgBeat, pb.MsgUnreachable, pb.MsgSnapStatus, pb.MsgCheckQuorum, pb.MsgForgetLeader,
		pb.MsgStorageAppend, pb.MsgStorageAppendResp, pb.MsgStorageApply, pb.MsgStorageApplyResp:
		return deniedf("%s arrived from the network, but it is local to a node", msgType)
	default:
		return invalidf("unknown Raft message type %d", msgType)
	}

	if n := len(m.GetEntries()); n > 0 {
		return invalidf("%s has %d entries, expected none", msgType, n)
	}
	return requireTerm(m)
}

// requireTerm rejects term 0, by which Raft recognizes its local messages.
func requireTerm(m *pb.Message) error {
	if m.GetTerm() == 0 {
		return invalidf("%s has no term", m.GetType())
	}
	return nil
}

// validateReadIndex checks a MsgReadIndex or a MsgReadIndexResp.
func validateReadIndex(m *pb.Message) error {
	// Raft reads Entries[0] unconditionally.
	if n := len(m.GetEntries()); n != 1 || m.GetEntries()[0] == nil {
		return invalidf("%s has %d entries, expected 1", m.GetType(), n)
	}
	if m.GetType() == pb.MsgReadIndexResp {
		return requireTerm(m)
	}
	// A follower forwards a MsgReadIndex without a term.
	if m.GetTerm() != 0 {
		return invalidf("%s has term %d, expected none", m.GetType(), m.GetTerm())
	}
	return nil
}

// validateProposal checks a proposal that a follower has forwarded.
func validateProposal(m *pb.Message) error {
	switch {
	case m.GetTerm() != 0:
		return invalidf("MsgProp has term %d, expected none", m.GetTerm())
	case len(m.GetEntries()) == 0:
		return invalidf("MsgProp has no entries")
	}
	for i, e := range m.GetEntries() {
		var err error
		switch e.GetType() {
		case pb.EntryNormal:
		case pb.EntryConfChange:
			err = proto.Unmarshal(e.GetData(), new(pb.ConfChange))
		case pb.EntryConfChangeV2:
			err = proto.Unmarshal(e.GetData(), new(pb.ConfChangeV2))
		default:
			err = fmt.Errorf("unknown type %d", e.GetType())
		}
		if err != nil {
			return invalidf("MsgProp has an invalid entry at position %d: %v", i, err)
		}
	}
	return nil
}

// validateAppend checks that the entries follow m.Index without gaps, and that their terms neither
// decrease nor exceed the leader's term.
func validateAppend(m *pb.Message) error {
	if err := requireTerm(m); err != nil {
		return err
	}
	prevTerm := m.GetLogTerm()
	prevIndex := m.GetIndex()
	switch {
	case prevTerm > m.GetTerm():
		return invalidf("MsgApp in term %d follows an entry from the later term %d", m.GetTerm(), prevTerm)
	case prevIndex > math.MaxUint64-uint64(len(m.GetEntries()))-1:
		return invalidf("MsgApp follows index %d, so the next index would overflow", prevIndex)
	case prevIndex == 0 && prevTerm != 0: // a later index has term 0 if a service bootstraps from such a snapshot
		return invalidf("MsgApp follows index 0 in term %d, expected term 0", prevTerm)
	}

	for i, e := range m.GetEntries() {
		switch {
		case e == nil:
			return invalidf("MsgApp has a nil entry at position %d", i)
		case e.GetIndex() != prevIndex+1:
			return invalidf("MsgApp has entry %d directly after index %d", e.GetIndex(), prevIndex)
		case e.GetTerm() < max(prevTerm, 1) || e.GetTerm() > m.GetTerm():
			return invalidf("MsgApp has entry %d with term %d, expected %d to %d",
				e.GetIndex(), e.GetTerm(), max(prevTerm, 1), m.GetTerm())
		case e.GetType() < pb.EntryNormal || e.GetType() > pb.EntryConfChangeV2:
			return invalidf("MsgApp has entry %d with unknown type %d", e.GetIndex(), e.GetType())
		}
		prevTerm = e.GetTerm()
		prevIndex = e.GetIndex()
	}
	return nil
}

// validateSnapshot checks that Raft can restore the snapshot's metadata.
func validateSnapshot(m *pb.Message) error {
	if err := requireTerm(m); err != nil {
		return err
	}
	if n := len(m.GetEntries()); n > 0 {
		return invalidf("MsgSnap has %d entries, expected none", n)
	}
	meta := m.GetSnapshot().GetMetadata()
	switch {
	case meta.GetIndex() == 0 || meta.GetIndex() >= math.MaxUint64-1 || meta.GetTerm() == 0:
		return invalidf("MsgSnap has an invalid position: index %d, term %d", meta.GetIndex(), meta.GetTerm())
	case meta.GetTerm() > m.GetTerm():
		return invalidf("MsgSnap in term %d has a snapshot from the later term %d", m.GetTerm(), meta.GetTerm())
	}
	return validateConfState(meta.GetConfState(), m.GetTo(), meta.GetIndex())
}

// validateConfState checks a snapshot's configuration. Raft panics if it is invalid, and silently
// ignores the snapshot if it does not include the receiver.
func validateConfState(cs *pb.ConfState, self, index uint64) error {
	includesSelf := false
	for _, ids := range [][]uint64{cs.GetVoters(), cs.GetLearners(), cs.GetVotersOutgoing(), cs.GetLearnersNext()} {
		for _, id := range ids {
			if isReservedID(id) {
				return invalidf("snapshot configuration includes the reserved node ID %d", id)
			}
			includesSelf = includesSelf || id == self
		}
	}
	switch {
	case len(cs.GetVoters()) == 0:
		return invalidf("snapshot configuration has no voters")
	case !includesSelf:
		return invalidf("snapshot configuration does not include the receiver, node %d", self)
	}

	// Do a dry run of what Raft does when it restores the snapshot.
	scratch := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: scratch, LastIndex: index}, cs)
	if err != nil {
		return invalidf("snapshot configuration: %v", err)
	}
	scratch.Config = cfg
	scratch.Progress = progress
	if err := cs.Equivalent(scratch.ConfState()); err != nil {
		return invalidf("snapshot configuration is inconsistent: %v", err)
	}
	return nil
}
