package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestSentRange(t *testing.T) {
	nextTerm := appendMessage(1, 10, 20)
	nextTerm.Term = new(uint64(4))

	var r sentRange
	for _, step := range []struct {
		name    string
		message *pb.Message
		resent  uint64
	}{
		{name: "a probe with the end of the log", message: appendMessage(100, 7)},
		{name: "the start of the log", message: appendMessage(1, 10, 20)},
		{name: "the next entries", message: appendMessage(3, 30, 40)},
		{name: "a partial overlap", message: appendMessage(3, 30, 40, 50), resent: 70},
		{name: "an overlap at the other end", message: appendMessage(0, 5, 10), resent: 10},
		{name: "another term", message: nextTerm},
	} {
		assert.Equal(t, step.resent, r.add(step.message), step.name)
	}
}

// Both strategies split an append into the same chunks, but chunking=reactive has sent it once
// before.
func TestAppendCounters(t *testing.T) {
	const size = 40 << 10
	for chunking, want := range map[string]struct{ appends, chunks, rejected, resent uint64 }{
		ChunkingFragment: {appends: 1, chunks: 3},
		ChunkingReactive: {appends: 2, chunks: 4, rejected: 1, resent: 3 * size},
	} {
		t.Run(chunking, func(t *testing.T) {
			a, b := startPair(t, Config{Chunking: chunking, MaxMessageSize: 64 << 10})
			a.transport.Send([]*pb.Message{appendMessage(5, size, size, size)})
			b.waitFor(t, "the entries", func() bool { return len(b.stepped) == 3 })

			stats := a.peerStats()
			assert.Equal(t, want.appends, stats.AppendsSent.Load())
			assert.Equal(t, 3*want.appends, stats.EntriesSent.Load())
			assert.Equal(t, want.chunks, stats.AppendChunksSent.Load())
			assert.Equal(t, want.rejected, stats.RejectedTooLarge.Load())
			assert.Equal(t, want.resent, stats.EntryBytesResent.Load())
		})
	}
}

// Two responses to reads may have the same term and index, but neither is a retransmission.
func TestReadsAreNotAppends(t *testing.T) {
	a, b := startPair(t, Config{})
	read := &pb.Message{
		Type: pb.MsgReadIndexResp.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(3)),
		Entries: []*pb.Entry{{Data: []byte("request ID")}},
	}
	a.transport.Send([]*pb.Message{read, read})
	b.waitFor(t, "the responses", func() bool { return len(b.stepped) == 2 })

	stats := a.peerStats()
	assert.Zero(t, stats.AppendsSent.Load())
	assert.Zero(t, stats.AppendChunksSent.Load())
	assert.Zero(t, stats.EntryBytesResent.Load())
}
