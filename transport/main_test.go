package transport

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"pgregory.net/rapid"
)

// TestMain poisons every buffer that is returned to the transport's pool or to gRPC's, so that a
// use after free makes tests fail. Benchmarks run without poisoning.
func TestMain(m *testing.M) {
	flag.Parse()
	RegisterCompressors()
	if flag.Lookup("test.bench").Value.String() == "" {
		bufferPool = &poisoningPool{BufferPool: bufferPool}
		experimental.SetDefaultBufferPool(&poisoningPool{BufferPool: mem.DefaultBufferPool()})
	}
	goleak.VerifyTestMain(m)
}

// poisoningPool overwrites the buffers that are returned to it, and counts the bytes that it hands out.
type poisoningPool struct {
	mem.BufferPool

	bytesTaken atomic.Int64
}

func (p *poisoningPool) Get(length int) *[]byte {
	p.bytesTaken.Add(int64(length))
	return p.BufferPool.Get(length)
}

func (p *poisoningPool) Put(b *[]byte) {
	all := (*b)[:cap(*b)]
	copy(all, []byte{0xdb})
	for n := 1; n < len(all); n *= 2 { // a loop over single bytes is slow under the race detector
		copy(all[n:], all[:n])
	}
	p.BufferPool.Put(b)
}

// randomBytes returns n pseudorandom bytes that depend only on the seed.
func randomBytes(n int, seed uint64) []byte {
	b := make([]byte, n)
	r := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	r.Read(b) //nolint:errcheck // never fails
	return b
}

// appendMessage returns a MsgApp from node 1 to node 2. Its entries follow index and have data of
// the given sizes.
func appendMessage(index uint64, sizes ...int) *pb.Message {
	m := &pb.Message{
		Type: pb.MsgApp.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(3)),
		LogTerm: new(min(index, 2)), Index: new(index), Commit: new(index + 100),
	}
	for i, n := range sizes {
		m.Entries = append(m.Entries, &pb.Entry{
			Type:  pb.EntryNormal.Enum(),
			Term:  new(uint64(3)),
			Index: new(index + 1 + uint64(i)),
			Data:  randomBytes(n, uint64(i)),
		})
	}
	return m
}

// largestEntryWithin returns the largest entry whose encoding is at most maxSize bytes.
func largestEntryWithin(index uint64, maxSize int) *pb.Entry {
	e := &pb.Entry{Type: pb.EntryNormal.Enum(), Term: new(uint64(3)), Index: new(index), Data: randomBytes(maxSize, 1)}
	for entrySize(e) > maxSize {
		e.Data = e.Data[1:]
	}
	return e
}

// frameSize returns the size of m when it is encoded as a single frame.
func frameSize(m *pb.Message) int {
	f := newFrame(m, 0, len(m.Entries))
	return f.encodedSize()
}

// decodeInPieces decodes a frame with codec=zero-copy; see decodeWith.
func decodeInPieces(b []byte, n int) (frame, *pb.Message, error) {
	return decodeWith(codecs[CodecZeroCopy], b, n)
}

// decodeWith decodes a frame as if gRPC had received it in buffers of n bytes. It also returns the
// frame's message, which has no entries if the frame carries a fragment.
func decodeWith(codec peerCodec, b []byte, n int) (f frame, m *pb.Message, err error) {
	var arrived mem.BufferSlice
	for part := range slices.Chunk(b, n) {
		arrived = append(arrived, mem.Copy(part, codec.pool()))
	}
	in := new(incomingFrame)
	defer in.release()
	err = codec.receiveFrame(func(v any) error { return codec.Unmarshal(arrived, v) }, in)
	arrived.Free() // as gRPC does
	f = in.frame
	if err == nil {
		m, err = decodeHeader(&f)
	}
	f.Header = bytes.Clone(f.Header)
	if f.Fragment.Total > 0 {
		f.Fragment.Data = [][]byte{slices.Concat(f.Fragment.Data...)}
	} else if m != nil {
		m.Entries = f.Entries
	}
	return f, m, err
}

// fillEnvelopes numbers the frames as if node 1 had sent them to node 2 in epoch 7.
func fillEnvelopes(frames []frame) {
	for i := range frames {
		f := &frames[i]
		f.Sequence = uint64(i) + 1
		f.Epoch = 7
		f.From = 1
		f.To = 2
	}
}

// genMessage generates messages like those that Raft sends.
func genMessage() *rapid.Generator[*pb.Message] {
	return rapid.Custom(func(t *rapid.T) *pb.Message {
		number := rapid.OneOf(rapid.Uint64Range(1, 300), rapid.Uint64Range(1, 1<<40), rapid.Uint64Range(1<<60, 1<<62))
		term := number.Draw(t, "term")
		m := &pb.Message{To: new(uint64(2)), From: new(uint64(1)), Term: new(term)}
		msgType := rapid.SampledFrom([]pb.MessageType{
			pb.MsgApp, pb.MsgApp, pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgHeartbeat, pb.MsgReadIndexResp,
		}).Draw(t, "type")
		m.Type = msgType.Enum()
		m.Index = new(number.Draw(t, "index"))
		m.Commit = new(number.Draw(t, "commit"))
		m.LogTerm = new(rapid.Uint64Range(1, term).Draw(t, "log term"))
		switch msgType { //nolint:exhaustive // drawn above
		case pb.MsgApp:
			for i := range rapid.IntRange(0, 20).Draw(t, "entries") {
				size := rapid.OneOf(rapid.IntRange(0, 64), rapid.IntRange(300, 600), rapid.IntRange(0, 9000)).Draw(t, "size")
				e := &pb.Entry{Term: new(term), Index: new(m.GetIndex() + 1 + uint64(i))}
				if rapid.Bool().Draw(t, "type set") {
					e.Type = rapid.SampledFrom([]pb.EntryType{pb.EntryNormal, pb.EntryConfChangeV2}).Draw(t, "entry type").Enum()
				}
				if size > 0 || rapid.Bool().Draw(t, "data set") {
					e.Data = randomBytes(size, uint64(i))
				}
				m.Entries = append(m.Entries, e)
			}
		case pb.MsgAppResp:
			m.Reject = new(rapid.Bool().Draw(t, "reject"))
			m.RejectHint = new(rapid.Uint64Range(0, m.GetIndex()).Draw(t, "hint"))
		case pb.MsgVote:
			m.Context = []byte("CampaignTransfer")
		case pb.MsgHeartbeat:
			m.Context = randomBytes(8, 1)
		case pb.MsgReadIndexResp:
			m.Entries = []*pb.Entry{{Data: randomBytes(24, 2)}}
		}
		return m
	})
}
