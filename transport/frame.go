package transport

import (
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Frame is one gRPC message between nodes: a raft message, some of its entries, or a
// fragment of one entry. Split creates frames, a lane adds sender and sequence, and a codec
// encodes them.
type Frame struct {
	Sequence uint64 // counted by the lane, from 1
	Epoch    uint64
	From, To uint64

	// Header is the encoded raft message without its entries. Of an entry's fragments, only
	// the first has one.
	Header   []byte
	Entries  []*pb.Entry // belong to raft and must not be modified
	Fragment Fragment

	size int // encoded bytes
}

// Fragment is a part of one encoded entry. Total is 0 if the frame carries none.
type Fragment struct {
	Offset uint64
	Total  uint64   // size of the encoded entry in bytes
	Data   [][]byte // in consecutive parts, which belong to raft or to gRPC
}

// Len returns the number of bytes in the fragment.
func (f *Fragment) Len() int {
	n := 0
	for _, b := range f.Data {
		n += len(b)
	}
	return n
}

// encodeHeader encodes m without its entries, as the message that begins at entry i. That is
// a valid MsgApp which continues the entry before. Its commit index may lie beyond its last
// entry; raft uses the lower of the two.
func encodeHeader(m *pb.Message, i int) []byte {
	h := &pb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Commit: m.Commit,
		Vote: m.Vote, Reject: m.Reject, RejectHint: m.RejectHint, Context: m.Context,
	}
	if i > 0 {
		h.LogTerm, h.Index = m.Entries[i-1].Term, m.Entries[i-1].Index
	}
	b, _ := proto.Marshal(h) // fails for invalid strings only
	return b
}

// Sizes of the wire format. An append's overhead is taken at its maximum, so that an entry is
// known to fit before it has a term and an index.
const (
	stampSize = 4 * 9 // sequence, epoch, from, to

	// Size of an append's frame without its entries. The header has a type and six numbers of
	// up to ten bytes.
	appendOverhead = stampSize + 1 + 1 + 2 + 6*11

	fragmentOverhead = 9 + 9 // offset and total

	// MinReceiveLimit is the smallest receive limit. Every message without entries fits it.
	MinReceiveLimit = 512
)

// fieldSize returns the encoded size of a bytes field of n bytes with a one-byte tag.
func fieldSize(n int) int { return 1 + protowire.SizeBytes(n) }

// maxField returns the largest n with fieldSize(n) <= budget, or a negative number.
func maxField(budget int) int {
	n := budget - 2
	for n > 0 && fieldSize(n) > budget {
		n--
	}
	return n
}

// entrySize returns proto.Size(e) without reflection.
func entrySize(e *pb.Entry) int { return entryHeadSize(e) + len(e.Data) }

// entryHeadSize returns the size of an encoded entry up to its data.
func entryHeadSize(e *pb.Entry) int {
	n := 0
	if e.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Term != nil {
		n += 1 + protowire.SizeVarint(*e.Term)
	}
	if e.Index != nil {
		n += 1 + protowire.SizeVarint(*e.Index)
	}
	if e.Data != nil {
		n += 1 + protowire.SizeVarint(uint64(len(e.Data)))
	}
	return n
}

// Size returns the encoded size in bytes.
func (f *Frame) Size() int {
	if f.size > 0 {
		return f.size
	}
	f.size = stampSize
	if f.Header != nil {
		f.size += fieldSize(len(f.Header))
	}
	for _, e := range f.Entries {
		f.size += fieldSize(entrySize(e))
	}
	if f.Fragment.Total > 0 {
		f.size += fieldSize(fragmentSize(&f.Fragment))
	}
	return f.size
}

func fragmentSize(f *Fragment) int {
	n := fragmentOverhead + fieldSize(f.Len())
	if f.Offset == 0 { // proto3 omits zeros
		n -= 9
	}
	return n
}

// maxFragmentData returns the size of the largest fragment in a frame of limit bytes. The first
// fragment shares its frame with the message's header.
func maxFragmentData(limit int, first bool) int {
	overhead := stampSize
	if first {
		overhead = appendOverhead
	}
	return maxField(maxField(limit-overhead) - fragmentOverhead)
}
