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

// A record contains neither the routing fields and responses of a message nor snapshot data.
func TestMessageEncoding(t *testing.T) {
	meta := &raftpb.SnapshotMetadata{
		Index:     new(uint64(7)),
		Term:      new(uint64(2)),
		ConfState: &raftpb.ConfState{Voters: []uint64{1, 300}},
	}
	for _, durable := range []*raftpb.Message{
		{},
		{Term: new(uint64(0)), Vote: new(uint64(0)), Commit: new(uint64(0))},
		{
			Term:    new(uint64(1 << 40)),
			Vote:    new(uint64(3)),
			Commit:  new(uint64(300)),
			Index:   new(uint64(5)),
			LogTerm: new(uint64(6)),
		},
		{Entries: []*raftpb.Entry{
			entry(1, 1, nil),
			entry(2, 1, []byte{}),
			{Index: new(uint64(3)), Data: make([]byte, 1000)},
		}},
		{Snapshot: &raftpb.Snapshot{Metadata: meta}, Entries: entries(8, 2, 3), Commit: new(uint64(7))},
	} {
		full := proto.CloneOf(durable)
		full.Type = raftpb.MsgStorageAppend.Enum()
		full.To = new(uint64(1))
		full.From = new(uint64(2))
		full.Responses = []*raftpb.Message{{To: new(uint64(9))}}
		if full.Snapshot != nil {
			full.Snapshot.Data = []byte("state")
		}
		b, err := appendMessage(nil, full)
		require.NoError(t, err)
		want, err := proto.MarshalOptions{Deterministic: true}.Marshal(durable)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(b, want), "%v: encoded as\n%x\nproto.Marshal\n%x", durable, b, want)
		got := &raftpb.Message{}
		require.NoError(t, proto.Unmarshal(b, got))
		assert.Equal(t, "", cmp.Diff(durable, got, protocmp.Transform()))
	}
}

func TestValidateRejectsImpossibleMessages(t *testing.T) {
	hardState := func(term, vote, commit uint64) *raftpb.Message {
		return &raftpb.Message{Term: &term, Vote: &vote, Commit: &commit}
	}
	snapshotAt := func(index uint64) *raftpb.Snapshot {
		return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &index}}
	}
	for _, c := range []struct {
		m    *raftpb.Message
		want string
	}{
		{&raftpb.Message{Entries: entries(12, 1, 3)}, "entry 12 leaves a gap after the last index 10"},
		{
			&raftpb.Message{Entries: []*raftpb.Entry{entry(11, 3, nil), entry(13, 3, nil)}},
			"entries 11 and 13 are not consecutive",
		},
		{&raftpb.Message{Entries: entries(4, 1, 3)}, "entry 4 is before the log, which starts after index 4"},
		{&raftpb.Message{Entries: entries(0, 1, 3)}, "entry 0 is before the log, which starts after index 4"},
		{hardState(2, 1, 9), "term decreases from 3 to 2"},
		{hardState(3, 2, 9), "vote in term 3 changes from node 1 to node 2"},
		{hardState(4, 1, 8), "commit index decreases from 9 to 8"},
		{&raftpb.Message{Snapshot: snapshotAt(8)}, "snapshot index 8 is below the commit index 9"},
		{
			&raftpb.Message{Snapshot: snapshotAt(20), Entries: entries(20, 1, 3)},
			"entry 20 is before the log, which starts after index 20",
		},
	} {
		w := &wal{baseIndex: 4, lastIndex: 10, term: 3, vote: 1, commit: 9}
		err := w.validate(c.m)
		require.Error(t, err, "%v", c.m)
		require.Equal(t, c.want, err.Error(), "%v", c.m)
	}
}
