package transport

import (
	"fmt"
	"math"
	"os"
	"slices"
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

var strategies = func() (names []string) {
	for _, s := range chunkingStrategies {
		names = append(names, s.Name)
	}
	return names
}()

// fragmentCount returns the number of frames that carry an encoded entry of the given size.
func fragmentCount(entryBytes, limit int) int {
	if appendOverhead+fieldSize(entryBytes) <= limit {
		return 1
	}
	rest := entryBytes - maxFragmentData(limit, true)
	piece := maxFragmentData(limit, false)
	return 1 + (rest+piece-1)/piece
}

// roundTrip encodes, decodes and reassembles frames, and returns the resulting Raft messages.
func roundTrip(t testing.TB, frames []frame, limit int) []*pb.Message {
	t.Helper()
	fillEnvelopes(frames)
	r := newReassembler()
	var out []*pb.Message
	for i := range frames {
		b := encodeWithAllCodecs(t, &frames[i])
		require.LessOrEqual(t, len(b), limit, "frame %d of %d", i, len(frames))
		f, m, err := decodeInPieces(b, 1+i%700)
		require.NoError(t, err)
		require.True(t, proto.Equal(toProtoFrame(&f), toProtoFrame(&frames[i])), "frame %d arrived as %+v", i, f)
		stock, _, err := decodeWith(codecs[CodecProto], b, len(b))
		require.NoError(t, err)
		require.True(t, proto.Equal(toProtoFrame(&stock), toProtoFrame(&f)), "codec=proto decodes frame %d differently", i)
		if f.Fragment.Total > 0 {
			m, err = r.addFragment(&f, m, time.Unix(0, 0))
			require.NoError(t, err)
		}
		if m != nil {
			require.NoError(t, validateMessage(m, 2, 1))
			out = append(out, m)
		}
	}
	partial, bytes := r.pending()
	require.Zero(t, partial+bytes, "%d partial entries of %d bytes remain", partial, bytes)
	return out
}

// joinAppends checks that each append continues the previous one, and merges them into one message.
func joinAppends(t testing.TB, original *pb.Message, parts []*pb.Message) *pb.Message {
	t.Helper()
	whole := proto.Clone(parts[0]).(*pb.Message)
	for _, p := range parts[1:] {
		last := whole.Entries[len(whole.Entries)-1]
		head := proto.CloneOf(p)
		want := proto.CloneOf(original)
		head.Entries = nil
		want.Entries = nil
		want.Index = last.Index
		want.LogTerm = last.Term
		testutil.Equal(t, want, head, "header of a later part")
		whole.Entries = append(whole.Entries, p.Entries...)
	}
	return whole
}

func TestSplitRoundTrip(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := genMessage().Draw(r, "message")
		before := proto.Clone(m)
		name := rapid.SampledFrom(strategies).Draw(r, "strategy")
		checkSplit(t, name, m, rapid.IntRange(MinReceiveLimit, 16384).Draw(r, "limit"))
		require.True(t, proto.Equal(before, m), "split modified the message")
	})
}

func checkSplit(t testing.TB, name string, m *pb.Message, limit int) {
	t.Helper()
	frames, err := split(name, nil, m, limit)
	if err != nil {
		require.ErrorContains(t, err, fmt.Sprintf("exceed the limit of %d;", limit))
		require.False(t, LookupChunking(name).CutsEntries)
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
	whole := joinAppends(t, m, roundTrip(t, frames, limit))
	require.True(t, proto.Equal(whole, m), "%s, limit %d:\n got %v\nwant %v", name, limit, whole, m)
}

// An entry of MaxEntrySize fits into one frame, whatever its index and term. With the largest index
// and term, the bound is tight.
func TestSplitBoundaries(t *testing.T) {
	for _, limit := range []int{512, 513, 1024, 4096, 16383, 16384, 16511, 65536, 1 << 20} {
		for _, index := range []uint64{1, 128, 1 << 40, math.MaxUint64 - 2} {
			m := appendMessage(index)
			m.To = &index
			m.From = &index
			m.Term = &index
			m.LogTerm = &index
			m.Commit = &index
			e := largestEntryWithin(index+1, int(MaxEntrySize(ChunkingNone, limit)))
			m.Entries = []*pb.Entry{e}
			for _, name := range strategies {
				frames, err := split(name, nil, m, limit)
				require.NoError(t, err)
				require.Len(t, frames, 1, "%s, limit %d, index %d", name, limit, index)
			}
			if index < math.MaxUint64-2 {
				continue
			}
			e.Data = append(e.Data, 0)
			_, err := split(ChunkingNone, nil, m, limit)
			require.Error(t, err, "limit %d", limit)
			frames, err := split(ChunkingFragment, nil, m, limit)
			require.NoError(t, err)
			require.Len(t, frames, 2)
		}
	}
}

func TestSplitStrategies(t *testing.T) {
	tests := []struct {
		chunking string
		message  *pb.Message
		entries  []int // the number in each frame
		wantErr  string
	}{
		{chunking: ChunkingNone, message: appendMessage(5, 400, 400), entries: []int{2}},
		{
			chunking: ChunkingNone,
			message:  appendMessage(5, 500, 500),
			wantErr:  "message too large: 1076 bytes exceed the limit of 1024; set append-size=512 or",
		},
		// No append-size helps if a single entry is too large.
		{chunking: ChunkingNone, message: appendMessage(5, 2000), wantErr: "limit of 1024; raise max-message-size"},
		{chunking: ChunkingRaft, message: appendMessage(5, 1000, 10), wantErr: "limit of 1024; raise max-message-size"},
		{chunking: ChunkingReactive, message: appendMessage(5, 400, 400, 400), entries: []int{2, 1}},
		{chunking: ChunkingReactive, message: appendMessage(5, 10, 5000), entries: []int{1}, wantErr: "message too large"},
		{chunking: ChunkingFragment, message: appendMessage(5, 10, 3000, 10, 10), entries: []int{1, 0, 0, 0, 0, 2}},
		{chunking: ChunkingFragment, message: appendMessage(5), entries: []int{0}},
	}
	for _, test := range tests {
		frames, err := split(test.chunking, nil, test.message, 1024)
		var entries []int
		for i := range frames {
			entries = append(entries, len(frames[i].Entries))
		}
		assert.Equal(t, fmt.Sprint(test.entries), fmt.Sprint(entries), test.chunking)
		if test.wantErr == "" {
			assert.NoError(t, err, test.chunking)
		} else {
			assert.ErrorContains(t, err, test.wantErr, test.chunking)
		}
	}
}

// Raft counts the encoded entries against MaxSizePerMsg. The smallest ones have the most framing.
func TestFittingAppendSize(t *testing.T) {
	assert.Equal(t, 500_000, FittingAppendSize(1_000_000), "the documentation says half")
	entry := &pb.Entry{Term: new(uint64(1)), Index: new(uint64(1))}
	for limit := MaxFrameSize(CompressionGzip, MinReceiveLimit); limit < 4<<10; limit++ {
		m := appendMessage(math.MaxUint64 - 100)
		m.Entries = slices.Repeat([]*pb.Entry{entry}, FittingAppendSize(limit)/proto.Size(entry))
		_, err := split(ChunkingNone, nil, m, limit)
		require.NoError(t, err)
	}
}

// Even at the smallest limit, only appends need to be split.
func TestHeadersFitMinReceiveLimit(t *testing.T) {
	top := uint64(math.MaxUint64 - 2)
	for msgType := range pb.MessageType_name {
		m := &pb.Message{
			Type:    pb.MessageType(msgType).Enum(),
			To:      new(top),
			From:    new(top),
			Term:    new(top),
			LogTerm: new(top),
			Index:   new(top),
			Commit:  new(top), Vote: new(top), Reject: new(true), RejectHint: new(top), Context: make([]byte, 64),
			Entries: []*pb.Entry{{Data: make([]byte, 64)}},
		}
		_, err := split(ChunkingNone, nil, m, MinReceiveLimit)
		assert.NoError(t, err)
	}
	assert.Greater(t, MaxEntrySize(ChunkingNone, MinReceiveLimit), uint64(300))
}

// Empty entries, which new leaders append, have the most framing for the size that Raft counts.
func TestFittingAppendSizeFitsTheSmallestEntries(t *testing.T) {
	entry := &pb.Entry{Term: new(uint64(1)), Index: new(uint64(1))}
	for _, compression := range []string{CompressionNone, CompressionGzip} {
		for _, limit := range []int{MinReceiveLimit, 1000, 64 << 10} {
			frameSize := MaxFrameSize(compression, limit)
			count := FittingAppendSize(frameSize) / entrySize(entry)
			m := &pb.Message{Type: pb.MsgApp.Enum(), Entries: slices.Repeat([]*pb.Entry{entry}, count)}
			frames, err := split(ChunkingRaft, nil, m, frameSize)
			assert.NoError(t, err, "compression=%s", compression)
			assert.Len(t, frames, 1)
		}
	}
}

// Other bytes need a new ProtocolVersion. They are a frame of whole entries, and the two fragments of another.
func TestFramesOfThisProtocolVersion(t *testing.T) {
	frames, err := split(ChunkingFragment, nil, appendMessage(5, 0, 9, MinReceiveLimit), MinReceiveLimit)
	require.NoError(t, err)
	fillEnvelopes(frames)
	var got strings.Builder
	for i := range frames {
		fmt.Fprintf(&got, "%x\n", appendFrame(nil, &frames[i]))
	}
	want, err := os.ReadFile(fmt.Sprintf("testdata/frames-%d.txt", ProtocolVersion))
	require.NoError(t, err)
	assert.Equal(t, string(want), got.String())
}
