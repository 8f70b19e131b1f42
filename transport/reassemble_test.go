package transport

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Held returns the number of unfinished entries and the bytes they declared.
func (r *reassembler) Held() (entries, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.peers {
		if a.header != nil {
			entries++
		}
		bytes += cap(a.data)
	}
	return entries, bytes
}

func (r *reassembler) holds(t testing.TB, entries, bytes int) {
	t.Helper()
	n, declared := r.Held()
	require.Equal(t, []int{entries, bytes}, []int{n, declared}, "unfinished entries, and their bytes")
}

// pieces returns the frames of an entry of 3000 bytes in fragments of 512.
func pieces(t testing.TB) []Frame {
	t.Helper()
	frames, err := Split(ChunkingFragment, nil, appendMessage(5, 3000), 512)
	require.NoError(t, err)
	stamp(frames)
	return frames
}

// addFrame adds a frame with its header.
func (r *reassembler) addFrame(f *Frame, now time.Time) (*pb.Message, error) {
	m, err := decodeHeader(f)
	if err != nil {
		return nil, err
	}
	return r.addFragment(f, m, now)
}

func TestReassemblerAbuse(t *testing.T) {
	// change modifies the second frame or replaces the sequence.
	tests := []struct {
		name   string
		change func(f []Frame) []Frame
		code   codes.Code
	}{
		{"whole", func(f []Frame) []Frame { return f }, codes.OK},
		{"each piece twice", func(f []Frame) []Frame {
			var twice []Frame
			for i := range f {
				twice = append(twice, f[i], f[i])
			}
			return twice
		}, codes.InvalidArgument},
		{"begun anew", func(f []Frame) []Frame { return append(slices.Clone(f[:2]), f...) }, codes.OK},
		{"total of 0", func(f []Frame) []Frame { f[1].Fragment.Total = 0; return f }, codes.InvalidArgument},
		{"total of 2^31", func(f []Frame) []Frame { f[0].Fragment.Total = 1 << 31; return f }, codes.ResourceExhausted},
		{"total of 2^64-1", func(f []Frame) []Frame { f[0].Fragment.Total = 1<<64 - 1; return f }, codes.ResourceExhausted},
		{"total above the limit", func(f []Frame) []Frame { f[0].Fragment.Total = maxReassembledSize + 1; return f }, codes.ResourceExhausted},
		{"total changes", func(f []Frame) []Frame { f[1].Fragment.Total++; return f }, codes.InvalidArgument},
		{"offset past total", func(f []Frame) []Frame { f[1].Fragment.Offset = f[1].Fragment.Total; return f }, codes.InvalidArgument},
		{"offset far past total", func(f []Frame) []Frame { f[1].Fragment.Offset = 1<<64 - 1; return f }, codes.InvalidArgument},
		{"offset that wraps", func(f []Frame) []Frame { f[1].Fragment.Offset = 1<<64 - 300; return f }, codes.InvalidArgument},
		{"first piece passes total", func(f []Frame) []Frame { f[0].Fragment.Total = 10; return f[:1] }, codes.InvalidArgument},
		{"piece passes total", func(f []Frame) []Frame { f[1].Fragment.Offset = f[1].Fragment.Total - 1; return f }, codes.InvalidArgument},
		{"gap", func(f []Frame) []Frame { return slices.Delete(f, 2, 3) }, codes.InvalidArgument},
		{"first missing", func(f []Frame) []Frame { return f[1:] }, codes.InvalidArgument},
		{"overlap", func(f []Frame) []Frame { f[1].Fragment.Offset--; return f }, codes.InvalidArgument},
		{"no data", func(f []Frame) []Frame { f[1].Fragment.Data = nil; return f }, codes.InvalidArgument},
		{"old epoch", func(f []Frame) []Frame { f[2].Epoch = 6; return f }, codes.InvalidArgument},
		{"new epoch in between", func(f []Frame) []Frame { f[2].Epoch = 8; return f }, codes.InvalidArgument},
		{"no header", func(f []Frame) []Frame { f[0].Header = nil; return f }, codes.InvalidArgument},
		{"not an append", func(f []Frame) []Frame { f[0].Header = encodeHeader(heartbeat(1, 2), 0); return f }, codes.InvalidArgument},
		{"not an entry", func(f []Frame) []Frame {
			f[0].Fragment = Fragment{Total: 2, Data: [][]byte{{0x22, 0xff}}}
			return f[:1]
		}, codes.InvalidArgument},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := newReassembler()
			messages := 0
			var err error
			for _, f := range test.change(pieces(t)) {
				var m *pb.Message
				if m, err = r.addFrame(&f, time.Unix(0, 0)); err != nil {
					break
				}
				if m != nil {
					messages++
				}
			}
			require.Equal(t, test.code, status.Code(err), "error %v", err)
			if want := 0; test.code == codes.OK {
				if want = 1; messages != want {
					t.Fatalf("%d messages, want %d", messages, want)
				}
			}
			if test.name != "old epoch" { // the new epoch keeps its unfinished entry
				r.holds(t, 0, 0)
			}
		})
	}
}

// The histogram records the time from an entry's first fragment to its last.
func TestReassemblyTakes(t *testing.T) {
	r := newReassembler()
	f := pieces(t)
	now := time.Unix(1000, 0)
	for i := range f {
		if i > 0 {
			now = now.Add(time.Millisecond)
		}
		_, err := r.addFrame(&f[i], now)
		require.NoError(t, err)
	}
	want := uint64(len(f)-1) * uint64(time.Millisecond)
	if s := r.durations.Snapshot(); s.Count() != 1 || s.Sum != want {
		t.Errorf("%d entries took %d ns, want one of %d", s.Count(), s.Sum, want)
	}
}

func TestReassemblerLastMissing(t *testing.T) {
	r := newReassembler()
	f := pieces(t)
	now := time.Unix(1000, 0)
	size := int(f[0].Fragment.Total)
	for i := range f[:len(f)-1] {
		m, err := r.addFrame(&f[i], now)
		require.Nil(t, m)
		require.NoError(t, err)
	}
	r.endEpoch(1, 6) // another epoch's
	r.holds(t, 1, size)
	r.endEpoch(1, 7)
	r.holds(t, 0, 0)
}

// opened returns the first fragment of a message of this total size.
func opened(t testing.TB, from, epoch, total uint64) *Frame {
	t.Helper()
	body := []byte{8, 0, 16, 1}[:min(4, total)]
	return &Frame{
		Epoch: epoch, From: from, To: 2, Header: encodeHeader(appendMessage(5), 0),
		Fragment: Fragment{Total: total, Data: [][]byte{body}},
	}
}

// Each peer has one unfinished entry, the newest of its newest epoch.
func TestReassemblerEpochs(t *testing.T) {
	r := newReassembler()
	for i, step := range []struct {
		epoch, total uint64
		held         int
		problem      string
	}{
		{7, 100, 100, ""},
		{7, 90, 90, ""},
		{8, 70, 70, ""},
		{7, 60, 70, "fragment of epoch 7, the current epoch is 8"},
	} {
		_, err := r.addFrame(opened(t, 1, step.epoch, step.total), time.Unix(0, 0))
		assert.Equal(t, step.problem, status.Convert(err).Message(), "step %d: %v", i, err)
		r.holds(t, 1, step.held)
	}
}

// FuzzFragment adds fragments with arbitrary fields, two of them to an unfinished entry.
// Errors have the documented codes.
func FuzzFragment(f *testing.F) {
	f.Add(uint64(0), uint64(100), []byte{1, 2, 3}, true, uint64(7))
	f.Add(uint64(4), uint64(100), []byte{1, 2, 3}, false, uint64(7))
	f.Add(uint64(1<<63), uint64(1<<31), []byte{0}, true, uint64(8))
	f.Add(uint64(4), uint64(7), []byte{26, 1, 0}, false, uint64(7))
	f.Add(uint64(0), uint64(4), []byte{8, 0, 16, 1}, true, uint64(6))
	f.Fuzz(func(t *testing.T, offset, total uint64, body []byte, header bool, epoch uint64) {
		if total == 0 || total > 1<<20 && total <= maxReassembledSize {
			return // not a fragment, or one that takes much memory
		}
		r := newReassembler()
		_, err := r.addFrame(opened(t, 1, 7, 100), time.Unix(0, 0))
		require.NoError(t, err)
		p := Frame{Epoch: epoch, From: 1, To: 2, Fragment: Fragment{Offset: offset, Total: total, Data: [][]byte{body}}}
		for range 2 {
			if header {
				p.Header = encodeHeader(appendMessage(5), 0)
			}
			m, err := r.addFrame(&p, time.Unix(0, 0))
			switch code := status.Code(err); {
			case code != codes.OK && code != codes.InvalidArgument && code != codes.ResourceExhausted:
				t.Fatal(err)
			case m != nil && len(m.Entries) != 1:
				t.Fatalf("came out whole: %v", m)
			}
		}
	})
}
