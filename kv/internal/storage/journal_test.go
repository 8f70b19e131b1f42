package storage

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
)

// A record has no responses and no snapshot data.
func TestMessageEncoding(t *testing.T) {
	meta := &raftpb.SnapshotMetadata{Index: new(uint64(7)), Term: new(uint64(2)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 300}}}
	for _, kept := range []*raftpb.Message{
		{},
		{Term: new(uint64(0)), Vote: new(uint64(0)), Commit: new(uint64(0))},
		{Term: new(uint64(1 << 40)), Vote: new(uint64(3)), Commit: new(uint64(300)), Index: new(uint64(5)), LogTerm: new(uint64(6))},
		{Entries: []*raftpb.Entry{entry(1, 1, nil), entry(2, 1, []byte{}), {Index: new(uint64(3)), Data: make([]byte, 1000)}}},
		{Snapshot: &raftpb.Snapshot{Metadata: meta}, Entries: entries(8, 2, 3), Commit: new(uint64(7))},
	} {
		given := proto.CloneOf(kept)
		given.Type, given.To, given.From = raftpb.MsgStorageAppend.Enum(), new(uint64(1)), new(uint64(2))
		given.Responses = []*raftpb.Message{{To: new(uint64(9))}}
		if given.Snapshot != nil {
			given.Snapshot.Data = []byte("state")
		}
		b, err := appendMessage(nil, given)
		require.NoError(t, err)
		want, err := proto.MarshalOptions{Deterministic: true}.Marshal(kept)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(b, want), "%v: encoded as\n%x\nproto.Marshal\n%x", kept, b, want)
		got := &raftpb.Message{}
		require.NoError(t, proto.Unmarshal(b, got))
		assert.Equal(t, "", cmp.Diff(kept, got, protocmp.Transform()))
	}
}

func TestMessagesRaftCannotMean(t *testing.T) {
	for _, c := range []struct {
		m    *raftpb.Message
		want string
	}{
		{&raftpb.Message{Entries: entries(12, 1, 3)}, "entries from 12 leave a gap: the last is 10"},
		{&raftpb.Message{Entries: []*raftpb.Entry{entry(11, 3, nil), entry(13, 3, nil)}}, "entry 13 follows entry 11"},
		{&raftpb.Message{Entries: entries(4, 1, 3)}, "entry 4 is not after 4, the start of the log"},
		{&raftpb.Message{Entries: entries(0, 1, 3)}, "entry 0 is not after 4, the start of the log"},
		{&raftpb.Message{Term: new(uint64(2)), Vote: new(uint64(1)), Commit: new(uint64(9))}, "term goes back from 3 to 2"},
		{&raftpb.Message{Term: new(uint64(3)), Vote: new(uint64(2)), Commit: new(uint64(9))}, "vote of term 3 changes from 1 to 2"},
		{&raftpb.Message{Term: new(uint64(4)), Vote: new(uint64(1)), Commit: new(uint64(8))}, "commit goes back from 9 to 8"},
		{&raftpb.Message{Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(8))}}}, "log restarts at 8, but 9 is committed"},
		{&raftpb.Message{Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(20))}}, Entries: entries(20, 1, 3)}, "entry 20 is not after 20, the start of the log"},
	} {
		j := &wal{baseIndex: 4, lastIndex: 10, term: 3, vote: 1, commit: 9}
		err := j.validate(c.m)
		require.Error(t, err, "%v", c.m)
		require.Equal(t, c.want, err.Error(), "%v", c.m)
	}
}
