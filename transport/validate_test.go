package transport

import (
	"io"
	"log"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

func snapshotMessage(change func(*pb.SnapshotMetadata)) *pb.Message {
	meta := &pb.SnapshotMetadata{
		Index:     new(uint64(9)),
		Term:      new(uint64(2)),
		ConfState: &pb.ConfState{Voters: []uint64{1, 2}, AutoLeave: new(false)},
	}
	change(meta)
	return &pb.Message{
		Type:     pb.MsgSnap.Enum(),
		To:       new(uint64(2)),
		From:     new(uint64(1)),
		Term:     new(uint64(3)),
		Snapshot: &pb.Snapshot{Metadata: meta},
	}
}

func TestValidate(t *testing.T) {
	message := func(msgType pb.MessageType, change func(*pb.Message)) *pb.Message {
		m := &pb.Message{Type: msgType.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(3))}
		if change != nil {
			change(m)
		}
		return m
	}
	proposal := func(entries ...*pb.Entry) *pb.Message {
		return message(pb.MsgProp, func(m *pb.Message) { m.Term, m.Entries = nil, entries })
	}
	appended := func(change func(*pb.Message)) *pb.Message {
		m := appendMessage(5, 10, 10)
		change(m)
		return m
	}
	const (
		ok      = codes.OK
		invalid = codes.InvalidArgument
		denied  = codes.PermissionDenied
	)
	tests := []struct {
		name string
		m    *pb.Message
		code codes.Code
	}{
		{name: "nil", m: nil, code: invalid},
		{name: "no type", m: &pb.Message{To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(3))}, code: invalid},
		{name: "wrong To", m: message(pb.MsgVote, func(m *pb.Message) { m.To = new(uint64(3)) }), code: denied},
		{name: "no To", m: message(pb.MsgVote, func(m *pb.Message) { m.To = nil }), code: denied},
		{name: "From 0", m: message(pb.MsgVote, func(m *pb.Message) { m.From = new(uint64(0)) }), code: denied},
		{name: "no From", m: message(pb.MsgVote, func(m *pb.Message) { m.From = nil }), code: denied},
		{name: "From self", m: message(pb.MsgVote, func(m *pb.Message) { m.From = new(uint64(2)) }), code: denied},
		{name: "From another", m: message(pb.MsgVote, func(m *pb.Message) { m.From = new(uint64(7)) }), code: denied},
		{
			name: "From 2^64-1",
			m:    message(pb.MsgStorageAppendResp, func(m *pb.Message) { m.From = new(uint64(math.MaxUint64)) }),
			code: denied,
		},
		{
			name: "From 2^64-2",
			m:    message(pb.MsgStorageApplyResp, func(m *pb.Message) { m.From = new(uint64(math.MaxUint64 - 1)) }),
			code: denied,
		},
		{name: "MsgHup", m: message(pb.MsgHup, nil), code: denied},
		{name: "MsgBeat", m: message(pb.MsgBeat, nil), code: denied},
		{name: "MsgUnreachable", m: message(pb.MsgUnreachable, nil), code: denied},
		{name: "MsgSnapStatus", m: message(pb.MsgSnapStatus, nil), code: denied},
		{name: "MsgCheckQuorum", m: message(pb.MsgCheckQuorum, nil), code: denied},
		{name: "MsgStorageAppend", m: message(pb.MsgStorageAppend, nil), code: denied},
		{name: "MsgStorageAppendResp", m: message(pb.MsgStorageAppendResp, nil), code: denied},
		{name: "MsgStorageApply", m: message(pb.MsgStorageApply, nil), code: denied},
		{name: "MsgStorageApplyResp", m: message(pb.MsgStorageApplyResp, nil), code: denied},
		{name: "MsgForgetLeader", m: message(pb.MsgForgetLeader, nil), code: denied},
		{name: "MsgProp", m: proposal(&pb.Entry{}), code: ok},
		{name: "MsgProp without entries", m: proposal(), code: invalid},
		{name: "MsgProp of an unknown type", m: proposal(&pb.Entry{Type: pb.EntryType(9).Enum()}), code: invalid},
		{name: "bad change", m: proposal(&pb.Entry{Type: pb.EntryConfChange.Enum(), Data: []byte{1}}), code: invalid},
		{name: "bad V2 change", m: proposal(&pb.Entry{Type: pb.EntryConfChangeV2.Enum(), Data: []byte{1}}), code: invalid},
		{
			name: "MsgProp with a term",
			m:    message(pb.MsgProp, func(m *pb.Message) { m.Entries = []*pb.Entry{{}} }),
			code: invalid,
		},
		{
			name: "transfer to another",
			m:    message(pb.MsgTransferLeader, func(m *pb.Message) { m.From = new(uint64(7)) }),
			code: ok,
		},
		{name: "unknown type", m: message(99, nil), code: invalid},
		{name: "responses", m: message(pb.MsgVote, func(m *pb.Message) { m.Responses = []*pb.Message{{}} }), code: denied},
		{
			name: "vote with entries",
			m:    message(pb.MsgVote, func(m *pb.Message) { m.Entries = []*pb.Entry{{}} }),
			code: invalid,
		},
		{
			name: "vote with a snapshot",
			m:    message(pb.MsgVote, func(m *pb.Message) { m.Snapshot = &pb.Snapshot{} }),
			code: invalid,
		},
		{name: "vote without a term", m: message(pb.MsgVote, func(m *pb.Message) { m.Term = nil }), code: invalid},
		{
			name: "last term",
			m:    message(pb.MsgVote, func(m *pb.Message) { m.Term = new(uint64(math.MaxUint64)) }),
			code: invalid,
		},
		{name: "vote", m: message(pb.MsgVote, nil), code: ok},
		{name: "pre-vote", m: message(pb.MsgPreVote, nil), code: ok},
		{name: "pre-vote response", m: message(pb.MsgPreVoteResp, nil), code: ok},
		{name: "timeout now", m: message(pb.MsgTimeoutNow, nil), code: ok},
		{name: "heartbeat", m: message(pb.MsgHeartbeat, nil), code: ok},
		{
			name: "heartbeat with a read",
			m:    message(pb.MsgHeartbeat, func(m *pb.Message) { m.Context = make([]byte, 8) }),
			code: ok,
		},
		{
			name: "short context",
			m:    message(pb.MsgHeartbeatResp, func(m *pb.Message) { m.Context = make([]byte, 7) }),
			code: invalid,
		},
		{name: "read without entries", m: message(pb.MsgReadIndex, func(m *pb.Message) { m.Term = nil }), code: invalid},
		{
			name: "read with two entries",
			m: message(pb.MsgReadIndex, func(m *pb.Message) {
				m.Term = nil
				m.Entries = []*pb.Entry{{}, {}}
			}),
			code: invalid,
		},
		{
			name: "read with a nil entry",
			m: message(pb.MsgReadIndex, func(m *pb.Message) {
				m.Term = nil
				m.Entries = []*pb.Entry{nil}
			}),
			code: invalid,
		},
		{
			name: "read with a term",
			m:    message(pb.MsgReadIndex, func(m *pb.Message) { m.Entries = []*pb.Entry{{}} }),
			code: invalid,
		},
		{
			name: "read",
			m: message(pb.MsgReadIndex, func(m *pb.Message) {
				m.Term = nil
				m.Entries = []*pb.Entry{{}}
			}),
			code: ok,
		},
		{name: "read response without entries", m: message(pb.MsgReadIndexResp, nil), code: invalid},
		{
			name: "read response",
			m:    message(pb.MsgReadIndexResp, func(m *pb.Message) { m.Entries = []*pb.Entry{{}} }),
			code: ok,
		},
		{name: "acknowledgment", m: message(pb.MsgAppResp, nil), code: ok},
		{
			name: "rejection with a hint beyond its index",
			m: message(pb.MsgAppResp, func(m *pb.Message) {
				m.Reject = new(true)
				m.RejectHint = new(uint64(5))
			}),
			code: invalid,
		},
		{name: "append", m: appended(func(*pb.Message) {}), code: ok},
		{name: "append at the start", m: message(pb.MsgApp, nil), code: ok},
		{name: "append without a term", m: appended(func(m *pb.Message) { m.Term = nil }), code: invalid},
		{name: "append with nil entry", m: appended(func(m *pb.Message) { m.Entries[1] = nil }), code: invalid},
		{
			name: "append with a gap",
			m:    appended(func(m *pb.Message) { m.Entries[1].Index = new(uint64(8)) }),
			code: invalid,
		},
		{
			name: "append with an entry without index",
			m:    appended(func(m *pb.Message) { m.Entries[0].Index = nil }),
			code: invalid,
		},
		{name: "append before its index", m: appended(func(m *pb.Message) { m.Index = new(uint64(9)) }), code: invalid},
		{
			name: "append at the highest index",
			m:    appended(func(m *pb.Message) { m.Index = new(uint64(math.MaxUint64)) }),
			code: invalid,
		},
		{
			name: "entry of a later term",
			m:    appended(func(m *pb.Message) { m.Entries[1].Term = new(uint64(4)) }),
			code: invalid,
		},
		{name: "entry of term 0", m: appended(func(m *pb.Message) { m.Entries[0].Term = nil }), code: invalid},
		{
			name: "entries with decreasing terms",
			m:    appended(func(m *pb.Message) { m.Entries[1].Term = new(uint64(2)) }),
			code: invalid,
		},
		{name: "append after a later term", m: appended(func(m *pb.Message) { m.LogTerm = new(uint64(9)) }), code: invalid},
		{
			name: "append after index 0 of a term",
			m:    appended(func(m *pb.Message) { m.Index = new(uint64(0)) }),
			code: invalid,
		},
		{
			name: "entry of unknown type",
			m:    appended(func(m *pb.Message) { m.Entries[0].Type = pb.EntryType(7).Enum() }),
			code: invalid,
		},
		{name: "snapshot", m: snapshotMessage(func(*pb.SnapshotMetadata) {}), code: ok},
		{
			name: "snapshot, joint",
			m: snapshotMessage(func(s *pb.SnapshotMetadata) {
				s.ConfState = &pb.ConfState{
					Voters:         []uint64{1},
					VotersOutgoing: []uint64{1, 2},
					LearnersNext:   []uint64{2},
					AutoLeave:      new(true),
				}
			}),
			code: ok,
		},
		{name: "snapshot without metadata", m: message(pb.MsgSnap, nil), code: invalid},
		{name: "snapshot of index 0", m: snapshotMessage(func(s *pb.SnapshotMetadata) { s.Index = nil }), code: invalid},
		{
			name: "snapshot of the last index",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.Index = new(uint64(math.MaxUint64)) }),
			code: invalid,
		},
		{
			name: "snapshot of a later term",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.Term = new(uint64(4)) }),
			code: invalid,
		},
		{
			name: "snapshot without configuration",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState = nil }),
			code: invalid,
		},
		{
			name: "snapshot without voters",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState = &pb.ConfState{Learners: []uint64{2}} }),
			code: invalid,
		},
		{
			name: "snapshot that lacks the receiver",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState.Voters = []uint64{1, 3} }),
			code: invalid,
		},
		{
			name: "snapshot with node 0",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState.Voters = []uint64{0, 2} }),
			code: invalid,
		},
		{
			name: "snapshot with a voter twice",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState.Voters = []uint64{1, 2, 2} }),
			code: invalid,
		},
		{
			name: "snapshot with a learner that votes",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState.Learners = []uint64{2} }),
			code: invalid,
		},
		{
			name: "snapshot with 5000 voters",
			m:    snapshotMessage(func(s *pb.SnapshotMetadata) { s.ConfState.Voters = make([]uint64, 5000) }),
			code: invalid,
		},
	}
	for _, test := range tests {
		err := validateMessage(test.m, 2, 1)
		assert.Equal(t, test.code, status.Code(err), "%s: %v", test.name, err)
	}
	// Reserved IDs are rejected even if the connection claims the same ID.
	for _, from := range []uint64{0, 2, math.MaxUint64 - 1, math.MaxUint64} {
		err := validateMessage(message(pb.MsgVote, func(m *pb.Message) { m.From = &from }), 2, from)
		assert.Equal(t, denied, status.Code(err), "from %d: %v", from, err)
	}
	last := message(pb.MsgApp, func(m *pb.Message) { m.Index, m.LogTerm = new(uint64(math.MaxUint64)), new(uint64(1)) })
	err := validateMessage(last, 2, 1)
	assert.Equal(t, invalid, status.Code(err), "append after the highest index: %v", err)
}

// No message that validateMessage accepts makes Raft panic, as a follower or as the leader. The
// commit index is zeroed, because checking it is the handler's job.
func FuzzValidate(f *testing.F) {
	for _, m := range []*pb.Message{
		appendMessage(0, 3), appendMessage(5), snapshotMessage(func(*pb.SnapshotMetadata) {}),
		{
			Type:    pb.MsgHeartbeatResp.Enum(),
			To:      new(uint64(2)),
			From:    new(uint64(1)),
			Term:    new(uint64(1)),
			Context: make([]byte, 8),
		},
		{Type: pb.MsgReadIndex.Enum(), To: new(uint64(2)), From: new(uint64(1)), Entries: []*pb.Entry{{Data: []byte("x")}}},
		{Type: pb.MsgTransferLeader.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(1))},
	} {
		b, err := proto.Marshal(m)
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m := new(pb.Message)
		if proto.Unmarshal(b, m) != nil {
			return
		}
		m.To = new(uint64(2))
		m.From = new(uint64(1))
		if validateMessage(m, 2, 1) != nil {
			return
		}
		m.Commit = new(uint64(0))
		for _, isLeader := range []bool{false, true} {
			storage := raft.NewMemoryStorage()
			if err := storage.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
				Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2}},
			}}); err != nil {
				t.Fatal(err)
			}
			require.NoError(t, storage.SetHardState(&pb.HardState{Term: new(uint64(1)), Commit: new(uint64(1))}))
			n, err := raft.NewRawNode(&raft.Config{
				ID: 2, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 8,
				CheckQuorum: true, PreVote: true, DisableProposalForwarding: true,
				Logger: &raft.DefaultLogger{Logger: discardLogger},
			})
			require.NoError(t, err)
			if isLeader {
				becomeLeader(t, n)
			}
			n.Step(proto.Clone(m).(*pb.Message)) //nolint:errcheck // an error is fine, a panic is not
		}
	})
}

var discardLogger = log.New(io.Discard, "", 0)

// becomeLeader makes node 2 the leader of {1, 2}, with the vote of node 1.
func becomeLeader(t *testing.T, n *raft.RawNode) {
	t.Helper()
	require.NoError(t, n.Campaign())
	for range 4 {
		for n.HasReady() {
			rd := n.Ready()
			for _, m := range rd.Messages {
				resp := &pb.Message{To: new(uint64(2)), From: new(uint64(1)), Term: m.Term}
				switch m.GetType() {
				case pb.MsgPreVote:
					resp.Type = pb.MsgPreVoteResp.Enum()
				case pb.MsgVote:
					resp.Type = pb.MsgVoteResp.Enum()
				default:
					continue
				}
				require.NoError(t, n.Step(resp))
			}
			n.Advance(rd)
		}
	}
	require.Equal(t, raft.StateLeader, n.Status().RaftState, "node 2 is not the leader")
}
