package transport

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"raftlab/internal/testutil"
)

var strategies = []string{ChunkingNone, ChunkingRaft, ChunkingReactive, ChunkingFragment}

// fragmentFrames returns the number of frames for an encoded entry of this size.
func fragmentFrames(entryBytes, limit int) int {
	if appendOverhead+fieldSize(entryBytes) <= limit {
		return 1
	}
	rest, piece := entryBytes-maxFragmentData(limit, true), maxFragmentData(limit, false)
	return 1 + (rest+piece-1)/piece
}

// travel encodes, decodes and reassembles frames, and returns the resulting raft messages.
func travel(t testing.TB, frames []Frame, limit int) []*pb.Message {
	t.Helper()
	stamp(frames)
	r := newReassembler()
	var out []*pb.Message
	for i := range frames {
		b := encodings(t, &frames[i])
		require.LessOrEqual(t, len(b), limit, "frame %d of %d", i, len(frames))
		f, m, err := receive(b, 1+i%700)
		require.NoError(t, err)
		require.True(t, proto.Equal(toProtoFrame(&f), toProtoFrame(&frames[i])), "frame %d arrived as %+v", i, f)
		if f.Fragment.Total > 0 {
			m, err = r.addFragment(&f, m, time.Unix(0, 0))
			require.NoError(t, err)
		}
		if m != nil {
			require.NoError(t, validateMessage(m, 2, 1))
			out = append(out, m)
		}
	}
	open, held := r.Held()
	require.Zero(t, open+held, "%d messages of %d bytes stay open", open, held)
	return out
}

// joined combines the parts of an append like raft.
func joined(t testing.TB, original *pb.Message, parts []*pb.Message) *pb.Message {
	t.Helper()
	whole := proto.Clone(parts[0]).(*pb.Message)
	for _, p := range parts[1:] {
		last := whole.Entries[len(whole.Entries)-1]
		head, want := proto.CloneOf(p), proto.CloneOf(original)
		head.Entries, want.Entries, want.Index, want.LogTerm = nil, nil, last.Index, last.Term
		testutil.Equal(t, want, head, "the head of a later part")
		whole.Entries = append(whole.Entries, p.Entries...)
	}
	return whole
}

func TestSplitRoundTrip(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := messages().Draw(r, "message")
		before := proto.Clone(m)
		name := rapid.SampledFrom(strategies).Draw(r, "strategy")
		checkSplit(t, name, m, rapid.IntRange(MinReceiveLimit, 16384).Draw(r, "limit"))
		require.True(t, proto.Equal(before, m), "the message was changed")
	})
}

func checkSplit(t testing.TB, name string, m *pb.Message, limit int) {
	t.Helper()
	frames, err := Split(name, nil, m, limit)
	if err != nil {
		require.ErrorContains(t, err, fmt.Sprintf("> limit %d", limit))
		require.NotEqual(t, ChunkingFragment, name)
		if len(frames) == 0 {
			return
		}
		// The frames returned with an error carry the first entries.
		n := 0
		for i := range frames {
			n += len(frames[i].Entries)
		}
		require.Less(t, n, len(m.Entries))
		m = proto.Clone(m).(*pb.Message)
		m.Entries = m.Entries[:n]
	}
	whole := joined(t, m, travel(t, frames, limit))
	require.True(t, proto.Equal(whole, m), "%s, limit %d:\n got %v\nwant %v", name, limit, whole, m)
}

// An entry of MaxEntrySize fits into a frame, whatever its index and term. With the largest
// ones, one more byte is too many.
func TestSplitBoundaries(t *testing.T) {
	for _, limit := range []int{512, 513, 1024, 4096, 16383, 16384, 16511, 65536, 1 << 20} {
		for _, index := range []uint64{1, 128, 1 << 40, math.MaxUint64 - 2} {
			m := appendMessage(index)
			m.To, m.From, m.Term, m.LogTerm, m.Commit = &index, &index, &index, &index, &index
			e := entryOf(index+1, int(MaxEntrySize(ChunkingNone, limit)))
			m.Entries = []*pb.Entry{e}
			for _, name := range strategies {
				frames, err := Split(name, nil, m, limit)
				require.NoError(t, err)
				require.Len(t, frames, 1, "%s, limit %d, index %d", name, limit, index)
			}
			if index < math.MaxUint64-2 {
				continue
			}
			e.Data = append(e.Data, 0)
			_, err := Split(ChunkingNone, nil, m, limit)
			require.Error(t, err, "limit %d", limit)
			frames, err := Split(ChunkingFragment, nil, m, limit)
			require.NoError(t, err)
			require.Len(t, frames, 2)
		}
	}
}

func TestSplitStrategies(t *testing.T) {
	tests := []struct {
		name    string
		message *pb.Message
		entries []int // of each frame
		problem string
	}{
		{ChunkingNone, appendMessage(5, 400, 400), []int{2}, ""},
		{ChunkingNone, appendMessage(5, 500, 500), nil, "cannot follow: message 1076 > limit 1024"},
		{ChunkingRaft, appendMessage(5, 1000, 10), nil, "cannot follow"},
		{ChunkingReactive, appendMessage(5, 400, 400, 400), []int{2, 1}, ""},
		{ChunkingReactive, appendMessage(5, 10, 5000), []int{1}, "cannot follow"},
		{ChunkingFragment, appendMessage(5, 10, 3000, 10, 10), []int{1, 0, 0, 0, 0, 2}, ""},
		{ChunkingFragment, appendMessage(5), []int{0}, ""},
	}
	for _, test := range tests {
		frames, err := Split(test.name, nil, test.message, 1024)
		var entries []int
		for i := range frames {
			entries = append(entries, len(frames[i].Entries))
		}
		assert.Equal(t, fmt.Sprint(test.entries), fmt.Sprint(entries), test.name)
		if (err == nil) != (test.problem == "") || err != nil && !strings.Contains(err.Error(), test.problem) {
			t.Errorf("%s: error %v, want %q", test.name, err, test.problem)
		}
	}
}

// At the smallest limit, only appends need splitting.
func TestHeadersFitMinLimit(t *testing.T) {
	top := uint64(math.MaxUint64 - 2)
	for kind := range pb.MessageType_name {
		m := &pb.Message{
			Type: pb.MessageType(kind).Enum(), To: new(top), From: new(top), Term: new(top), LogTerm: new(top), Index: new(top),
			Commit: new(top), Vote: new(top), Reject: new(true), RejectHint: new(top), Context: make([]byte, 64),
			Entries: []*pb.Entry{{Data: make([]byte, 64)}},
		}
		_, err := Split(ChunkingNone, nil, m, MinReceiveLimit)
		assert.NoError(t, err)
	}
	assert.Greater(t, MaxEntrySize(ChunkingNone, MinReceiveLimit), uint64(300))
}
