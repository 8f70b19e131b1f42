package transport

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// reservedIDs is the first of the ids that raft reserves for its own goroutines.
const reservedIDs = math.MaxUint64 - 1

// validateMessage checks a complete message from the network, because some messages make raft
// panic or corrupt its state. self is the receiving node, from the authenticated sender.
// Errors are gRPC statuses: PermissionDenied for a forged sender or a message type that
// nodes never send, InvalidArgument otherwise.
//
// Validate doesn't check whether a commit index lies beyond the log; the replica does.
func validateMessage(m *pb.Message, self, from uint64) error {
	if m == nil || m.Type == nil {
		return invalidf("raft message without a type")
	}
	switch kind := m.GetType(); {
	case m.GetTo() != self:
		return deniedf("raft message to node %d arrived at node %d", m.GetTo(), self)
	case m.GetFrom() == raft.None || m.GetFrom() >= reservedIDs:
		return deniedf("raft message from reserved node id %d", m.GetFrom())
	case m.GetFrom() == self:
		return deniedf("raft message from node %d to itself", self)
	case m.GetFrom() != from:
		return deniedf("raft message from node %d on a connection of node %d", m.GetFrom(), from)
	case len(m.Responses) > 0:
		return deniedf("%s with responses, which are local to a node", kind)
	case m.Snapshot != nil && kind != pb.MsgSnap:
		return invalidf("%s with a snapshot", kind)
	case m.GetTerm() == math.MaxUint64:
		return invalidf("%s with term %d, which leaves no later term", kind, m.GetTerm())
	}
	return validateType(m)
}

func invalidf(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

func deniedf(format string, args ...any) error {
	return status.Errorf(codes.PermissionDenied, format, args...)
}

func validateType(m *pb.Message) error {
	kind := m.GetType()
	switch kind {
	case pb.MsgApp:
		return validateAppend(m)
	case pb.MsgSnap:
		return validateSnapshot(m)
	case pb.MsgReadIndex, pb.MsgReadIndexResp:
		// Raft reads Entries[0]. A forwarded MsgReadIndex has no term.
		if n := len(m.GetEntries()); n != 1 || m.GetEntries()[0] == nil {
			return invalidf("%s with %d entries, wants 1", kind, n)
		}
		if kind == pb.MsgReadIndexResp {
			return wantTerm(m)
		}
		if m.GetTerm() != 0 {
			return invalidf("%s with term %d", kind, m.GetTerm())
		}
		return nil
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		// Raft reads eight bytes of a non-empty context.
		if n := len(m.GetContext()); n != 0 && n < 8 {
			return invalidf("%s with a context of %d bytes, wants 0 or at least 8", kind, n)
		}
	case pb.MsgAppResp:
		// Raft would take a message without a term for a local one. The rejection of a
		// stale leader also has a term.
		if m.GetReject() && m.GetRejectHint() > m.GetIndex() {
			return invalidf("%s rejects index %d with hint %d beyond it", kind, m.GetIndex(), m.GetRejectHint())
		}
	case pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow, pb.MsgTransferLeader:
	case pb.MsgProp:
		return deniedf("MsgProp from the network: proposals are not forwarded")
	case pb.MsgHup, pb.MsgBeat, pb.MsgUnreachable, pb.MsgSnapStatus, pb.MsgCheckQuorum, pb.MsgForgetLeader,
		pb.MsgStorageAppend, pb.MsgStorageAppendResp, pb.MsgStorageApply, pb.MsgStorageApplyResp:
		return deniedf("%s from the network: it is local to a node", kind)
	default:
		return invalidf("unknown raft message type %d", kind)
	}
	if n := len(m.GetEntries()); n > 0 {
		return invalidf("%s with %d entries", kind, n)
	}
	return wantTerm(m)
}

// wantTerm refuses term 0, which marks raft's local messages.
func wantTerm(m *pb.Message) error {
	if m.GetTerm() == 0 {
		return invalidf("%s without a term", m.GetType())
	}
	return nil
}

// validateAppend checks that entries continue Index without a gap, and that their terms
// neither decrease nor exceed the leader's.
func validateAppend(m *pb.Message) error {
	if err := wantTerm(m); err != nil {
		return err
	}
	term, index := m.GetLogTerm(), m.GetIndex()
	switch {
	case term > m.GetTerm():
		return invalidf("MsgApp of term %d after an entry of term %d", m.GetTerm(), term)
	case index > math.MaxUint64-uint64(len(m.GetEntries()))-1:
		return invalidf("MsgApp after index %d, which leaves no later index", index)
	case (index == 0) != (term == 0):
		return invalidf("MsgApp after index %d of term %d", index, term)
	}
	for i, e := range m.GetEntries() {
		switch {
		case e == nil:
			return invalidf("MsgApp without entry %d", i)
		case e.GetIndex() != index+1:
			return invalidf("MsgApp with entry %d after index %d", e.GetIndex(), index)
		case e.GetTerm() < max(term, 1) || e.GetTerm() > m.GetTerm():
			return invalidf("MsgApp of term %d with entry %d of term %d after term %d", m.GetTerm(), e.GetIndex(), e.GetTerm(),
				term)
		case e.GetType() < pb.EntryNormal || e.GetType() > pb.EntryConfChangeV2:
			return invalidf("MsgApp with entry %d of unknown type %d", e.GetIndex(), e.GetType())
		}
		term, index = e.GetTerm(), e.GetIndex()
	}
	return nil
}

// validateSnapshot checks that raft can restore the metadata. Raft panics on an invalid
// configuration, and ignores one that lacks the receiver.
func validateSnapshot(m *pb.Message) error {
	if err := wantTerm(m); err != nil {
		return err
	}
	if len(m.GetEntries()) > 0 {
		return invalidf("MsgSnap with %d entries", len(m.GetEntries()))
	}
	meta := m.GetSnapshot().GetMetadata()
	switch {
	case meta.GetIndex() == 0 || meta.GetIndex() >= math.MaxUint64-1 || meta.GetTerm() == 0:
		return invalidf("MsgSnap at index %d, term %d", meta.GetIndex(), meta.GetTerm())
	case meta.GetTerm() > m.GetTerm():
		return invalidf("MsgSnap of term %d with a snapshot of term %d", m.GetTerm(), meta.GetTerm())
	}
	return validateConfState(meta.GetConfState(), m.GetTo(), meta.GetIndex())
}

func validateConfState(cs *pb.ConfState, self, index uint64) error {
	member := false
	for _, set := range [][]uint64{cs.GetVoters(), cs.GetLearners(), cs.GetVotersOutgoing(), cs.GetLearnersNext()} {
		for _, id := range set {
			if id == raft.None || id >= reservedIDs {
				return invalidf("snapshot's configuration names reserved node id %d", id)
			}
			member = member || id == self
		}
	}
	switch {
	case len(cs.GetVoters()) == 0:
		return invalidf("snapshot's configuration has no voters")
	case !member:
		return invalidf("snapshot's configuration lacks its receiver, node %d", self)
	}
	trial := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: trial, LastIndex: index}, cs)
	if err != nil {
		return invalidf("snapshot's configuration: %v", err)
	}
	trial.Config, trial.Progress = cfg, progress
	if err := cs.Equivalent(trial.ConfState()); err != nil {
		return invalidf("snapshot's configuration contradicts itself: %v", err)
	}
	return nil
}
