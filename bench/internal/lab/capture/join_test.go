package capture

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// newSources returns a stretch of 100 ns with the parts of nodes 1, 2 and so on.
func newSources(parts ...*labv1.Recording) *sources {
	s := &sources{windowStart: time.Unix(0, 0), start: time.Unix(0, 0), end: time.Unix(0, 100)}
	for i, p := range parts {
		s.parts = append(s.parts, part{Recording: p, node: &cluster.Node{ID: uint64(i + 1)}})
	}
	return s
}

func TestStretchIsWhatAllSourcesCover(t *testing.T) {
	s := newSources(
		&labv1.Recording{StartUnixNanos: 5, WalWrites: []*labv1.WalWrite{{StartUnixNanos: 50}, {StartUnixNanos: 70}}},
		&labv1.Recording{StartUnixNanos: 10, EndUnixNanos: 60, Full: true},
		&labv1.Recording{StartUnixNanos: 30},
	)
	s.parts[2].isLate = true
	r := s.join()
	assert.EqualValues(t, 10, r.Start)
	assert.EqualValues(t, 60, r.End)
	assert.Equal(t, []recording.Write{{Node: 1, Start: 50, End: 60, Unfinished: true}}, r.Writes)
	assert.Empty(t, r.Lost)

	s.requestsFullAt = time.Unix(0, 40)
	assert.EqualValues(t, 40, s.join().End)

	s.events = []results.Event{{OffsetS: 7e-9, Action: "pause", Node: 2}}
	assert.Len(t, s.join().Faults, 1)
	assert.Equal(t, []uint64{2}, s.join().Lost)
}

func TestMessagesOfALostNodeHaveOneEnd(t *testing.T) {
	r := newSources(nil, &labv1.Recording{
		StartUnixNanos: 1,
		Received:       []*labv1.ReceivedMessage{{UnixNanos: 2, Id: &labv1.MessageId{From: 1, To: 2, Sequence: 1}}},
		Sent: []*labv1.SentMessage{
			{UnixNanos: 3, Id: &labv1.MessageId{From: 2, To: 1, Sequence: 1}, Type: "FrameAck"},
		},
	}).join()
	assert.Equal(t, []uint64{1}, r.Lost)
	assert.Equal(t, []recording.Message{
		{From: 1, To: 2, Sent: 2, Received: 2, Seen: recording.OnlyReceived, Type: recording.TypeUnknown},
		{From: 2, To: 1, Sent: 3, Received: 3, Seen: recording.OnlySent, Type: recording.TypeResponse},
	}, r.Messages)
}

func TestResponseNamesItsRequest(t *testing.T) {
	sends := func(at int64, name string, id *labv1.MessageId) *labv1.Recording {
		return &labv1.Recording{StartUnixNanos: 1, Sent: []*labv1.SentMessage{{UnixNanos: at, Type: name, Id: id}}}
	}
	r := newSources(
		sends(3, "FrameAck", &labv1.MessageId{From: 1, To: 2, Sequence: 1, Response: true}),
		sends(2, "MsgHeartbeat", &labv1.MessageId{From: 2, To: 1, Sequence: 1}),
	).join()
	assert.Equal(t, "MsgHeartbeat", r.Messages[1].RespondsTo)
}

func TestNodesOfAnOlderBuildLeaveNoRecording(t *testing.T) {
	assert.Nil(t, newSources(nil, nil, nil).join())
}

func TestPartialAndRejectedAppendsAreNotCounted(t *testing.T) {
	var r recording.Recording
	for _, chunk := range []int{2, 3, 1, 2, 3, 1} {
		m := recording.Message{Type: recording.TypeAppend, Entries: 1, Writes: 2, Chunk: chunk, Chunks: 3}
		r.Messages = append(r.Messages, m)
	}
	r.Messages = append(r.Messages, recording.Message{Type: recording.TypeAppend, Entries: 1, ExceededLimit: 1})
	assert.Equal(t, results.Appends{Count: 1, Writes: 6, Chunks: 3, MaxChunks: 3}, CountAppends(&r))
}
