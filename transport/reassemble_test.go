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

// pending returns the number of partial entries and the sum of their declared sizes.
func (r *reassembler) pending() (entries, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.peers {
		if a.header != nil {
			entries++
		}
		bytes += a.data.size
	}
	return entries, bytes
}

func (r *reassembler) requirePending(t testing.TB, entries, bytes int) {
	t.Helper()
	n, declared := r.pending()
	require.Equal(t, []int{entries, bytes}, []int{n, declared}, "partial entries and their bytes")
}

// fragmentedEntry returns an entry of 3000 bytes, split into frames of 512 bytes.
func fragmentedEntry(t testing.TB) []frame {
	t.Helper()
	frames, err := split(ChunkingFragment, nil, appendMessage(5, 3000), 512)
	require.NoError(t, err)
	fillEnvelopes(frames)
	return frames
}

// addFrame decodes a frame's header and adds its fragment.
func (r *reassembler) addFrame(f *frame, now time.Time) (*pb.Message, error) {
	m, err := decodeHeader(f)
	if err != nil {
		return nil, err
	}
	return r.addFragment(f, m, now)
}

func TestReassemblerRejectsInvalidFragments(t *testing.T) {
	// Each case corrupts one frame or rearranges the sequence.
	tests := []struct {
		name   string
		change func(f []frame) []frame
		code   codes.Code
	}{
		{name: "whole", change: func(f []frame) []frame { return f }, code: codes.OK},
		{
			name: "each fragment twice",
			change: func(f []frame) []frame {
				var twice []frame
				for i := range f {
					twice = append(twice, f[i], f[i])
				}
				return twice
			},
			code: codes.InvalidArgument,
		},
		{name: "restarted", change: func(f []frame) []frame { return append(slices.Clone(f[:2]), f...) }, code: codes.OK},
		{
			name: "total of 0",
			change: func(f []frame) []frame {
				f[1].Fragment.Total = 0
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "total of 2^31",
			change: func(f []frame) []frame {
				f[0].Fragment.Total = 1 << 31
				return f
			},
			code: codes.ResourceExhausted,
		},
		{
			name: "total of 2^64-1",
			change: func(f []frame) []frame {
				f[0].Fragment.Total = 1<<64 - 1
				return f
			},
			code: codes.ResourceExhausted,
		},
		{
			name: "total above the limit",
			change: func(f []frame) []frame {
				f[0].Fragment.Total = maxReassembledSize + 1
				return f
			},
			code: codes.ResourceExhausted,
		},
		{
			name: "total changes",
			change: func(f []frame) []frame {
				f[1].Fragment.Total++
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "offset past total",
			change: func(f []frame) []frame {
				f[1].Fragment.Offset = f[1].Fragment.Total
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "offset far past total",
			change: func(f []frame) []frame {
				f[1].Fragment.Offset = 1<<64 - 1
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "offset that wraps",
			change: func(f []frame) []frame {
				f[1].Fragment.Offset = 1<<64 - 300
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "first fragment exceeds total",
			change: func(f []frame) []frame {
				f[0].Fragment.Total = 10
				return f[:1]
			},
			code: codes.InvalidArgument,
		},
		{
			name: "fragment exceeds total",
			change: func(f []frame) []frame {
				f[1].Fragment.Offset = f[1].Fragment.Total - 1
				return f
			},
			code: codes.InvalidArgument,
		},
		{name: "gap", change: func(f []frame) []frame { return slices.Delete(f, 2, 3) }, code: codes.InvalidArgument},
		{name: "first missing", change: func(f []frame) []frame { return f[1:] }, code: codes.InvalidArgument},
		{
			name: "overlap",
			change: func(f []frame) []frame {
				f[1].Fragment.Offset--
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "no data",
			change: func(f []frame) []frame {
				f[1].Fragment.Data = nil
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "old epoch",
			change: func(f []frame) []frame {
				f[2].Epoch = 6
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "new epoch in between",
			change: func(f []frame) []frame {
				f[2].Epoch = 8
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "no header",
			change: func(f []frame) []frame {
				f[0].Header = nil
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "not an append",
			change: func(f []frame) []frame {
				f[0].Header = encodeHeader(heartbeat(1, 2), 0)
				return f
			},
			code: codes.InvalidArgument,
		},
		{
			name: "not an entry",
			change: func(f []frame) []frame {
				f[0].Fragment = fragment{Total: 2, Data: [][]byte{{0x22, 0xff}}}
				return f[:1]
			},
			code: codes.InvalidArgument,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := newReassembler()
			messages := 0
			var err error
			for _, f := range test.change(fragmentedEntry(t)) {
				var m *pb.Message
				if m, err = r.addFrame(&f, time.Unix(0, 0)); err != nil {
					break
				}
				if m != nil {
					messages++
				}
			}
			require.Equal(t, test.code, status.Code(err), "error %v", err)
			if test.code == codes.OK {
				require.Equal(t, 1, messages, "reassembled messages")
			}
			if test.name != "old epoch" { // the current epoch keeps its partial entry
				r.requirePending(t, 0, 0)
			}
		})
	}
}

// The histogram records the time from an entry's first fragment to its last.
func TestReassemblyDuration(t *testing.T) {
	r := newReassembler()
	f := fragmentedEntry(t)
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
		t.Errorf("recorded %d entries with a total of %d ns, want 1 with %d ns", s.Count(), s.Sum, want)
	}
}

func TestReassemblerEndEpoch(t *testing.T) {
	r := newReassembler()
	f := fragmentedEntry(t)
	now := time.Unix(1000, 0)
	size := int(f[0].Fragment.Total)
	for i := range f[:len(f)-1] {
		m, err := r.addFrame(&f[i], now)
		require.Nil(t, m)
		require.NoError(t, err)
	}
	r.endEpoch(1, 6) // a different epoch
	r.requirePending(t, 1, size)
	r.endEpoch(1, 7)
	r.requirePending(t, 0, 0)
}

// firstFragment returns the first fragment of an entry of total bytes.
func firstFragment(t testing.TB, from, epoch, total uint64) *frame {
	t.Helper()
	body := []byte{8, 0, 16, 1}[:min(4, total)]
	return &frame{
		Epoch: epoch, From: from, To: 2, Header: encodeHeader(appendMessage(5), 0),
		Fragment: fragment{Total: total, Data: [][]byte{body}},
	}
}

// Each peer has at most one partial entry: the latest one of its latest epoch.
func TestReassemblerEpochs(t *testing.T) {
	r := newReassembler()
	for i, step := range []struct {
		epoch, total uint64
		held         int
		problem      string
	}{
		{epoch: 7, total: 100, held: 100},
		{epoch: 7, total: 90, held: 90},
		{epoch: 8, total: 70, held: 70},
		{epoch: 7, total: 60, held: 70, problem: "fragment is from epoch 7, but the current epoch is 8"},
	} {
		_, err := r.addFrame(firstFragment(t, 1, step.epoch, step.total), time.Unix(0, 0))
		assert.Equal(t, step.problem, status.Convert(err).Message(), "step %d: %v", i, err)
		r.requirePending(t, 1, step.held)
	}
}

// FuzzFragment adds a fragment with arbitrary fields, twice, to a reassembler that holds a partial
// entry. Any error must have one of the documented codes.
func FuzzFragment(f *testing.F) {
	f.Add(uint64(0), uint64(100), []byte{1, 2, 3}, true, uint64(7))
	f.Add(uint64(4), uint64(100), []byte{1, 2, 3}, false, uint64(7))
	f.Add(uint64(1<<63), uint64(1<<31), []byte{0}, true, uint64(8))
	f.Add(uint64(4), uint64(7), []byte{26, 1, 0}, false, uint64(7))
	f.Add(uint64(0), uint64(4), []byte{8, 0, 16, 1}, true, uint64(6))
	f.Fuzz(func(t *testing.T, offset, total uint64, body []byte, header bool, epoch uint64) {
		if total == 0 || total > 1<<20 && total <= maxReassembledSize {
			return // not a fragment, or one that needs too much memory
		}
		r := newReassembler()
		_, err := r.addFrame(firstFragment(t, 1, 7, 100), time.Unix(0, 0))
		require.NoError(t, err)
		p := frame{Epoch: epoch, From: 1, To: 2, Fragment: fragment{Offset: offset, Total: total, Data: [][]byte{body}}}
		for range 2 {
			if header {
				p.Header = encodeHeader(appendMessage(5), 0)
			}
			m, err := r.addFrame(&p, time.Unix(0, 0))
			switch code := status.Code(err); {
			case code != codes.OK && code != codes.InvalidArgument && code != codes.ResourceExhausted:
				t.Fatal(err)
			case m != nil && len(m.Entries) != 1:
				t.Fatalf("reassembled message does not have exactly one entry: %v", m)
			}
		}
	})
}

// Senders that hang neither exceed the bound nor keep out one that makes progress.
func TestReassemblerDiscardsTheIdlestEntry(t *testing.T) {
	r := newReassembler()
	frames := fragmentedEntry(t)
	size := int(frames[0].Fragment.Total)
	r.maxMemory = 3 * size
	now := time.Unix(0, 0)
	add := func(from uint64, frames []frame) (m *pb.Message, err error) {
		for _, f := range frames {
			f.From, now = from, now.Add(time.Second)
			m, err = r.addFrame(&f, now)
		}
		return m, err
	}
	last := len(frames) - 1
	for from := range uint64(16) {
		_, err := add(10+from, frames[:last])
		require.NoError(t, err)
	}
	r.requirePending(t, 3, 3*size)

	m, err := add(1, frames)
	require.NoError(t, err)
	assert.NotNil(t, m)
	_, err = add(23, frames[last:])
	assert.Equal(t, codes.InvalidArgument, status.Code(err), "the idlest sender")
	m, _ = add(25, frames[last:])
	assert.NotNil(t, m, "the latest sender")
}
