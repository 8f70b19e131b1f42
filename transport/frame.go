package transport

import (
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// MinReceiveLimit is the smallest valid [Config.MaxMessageSize], in bytes. Every Raft message that
// carries no log entries fits into a frame of this size.
const MinReceiveLimit = 512

// frame is one gRPC message between nodes. It carries a whole Raft message, some of the entries of
// an append, or a fragment of one entry. split creates frames, a lane fills in their envelope, and
// a codec encodes them.
//
// frame mirrors the generated transportv1.Frame, but refers to Raft's entries, and its fragment need
// not be contiguous in memory.
type frame struct {
	// The envelope.
	Sequence uint64 // starts at 1 in each epoch
	Epoch    uint64
	From     uint64
	To       uint64

	// Header is the encoded Raft message without its entries. Among the fragments of an entry, only
	// the first has a header.
	Header   []byte
	Entries  []*pb.Entry // owned by Raft; must not be modified
	Fragment fragment

	cutFrom   *pb.Entry // the entry that Fragment is a part of; not encoded
	unordered bool      // see isUnordered; not encoded
	size      int       // cached by encodedSize
}

// fragment is a part of one encoded entry.
type fragment struct {
	Offset uint64
	Total  uint64   // size of the whole encoded entry, or 0 if the frame carries no fragment
	Data   [][]byte // consecutive slices, owned by Raft or by gRPC
}

// dataLen returns the number of data bytes in the fragment.
func (f *fragment) dataLen() int { return totalLen(f.Data) }

func totalLen(parts [][]byte) int {
	n := 0
	for _, part := range parts {
		n += len(part)
	}
	return n
}

// Field numbers of transportv1.Frame.
const (
	frameFieldSequence protowire.Number = 1
	frameFieldEpoch    protowire.Number = 2
	frameFieldFrom     protowire.Number = 3
	frameFieldTo       protowire.Number = 4
	frameFieldHeader   protowire.Number = 5
	frameFieldEntries  protowire.Number = 6
	frameFieldFragment protowire.Number = 7
)

// Field numbers of transportv1.Fragment.
const (
	fragmentFieldOffset protowire.Number = 1
	fragmentFieldTotal  protowire.Number = 2
	fragmentFieldData   protowire.Number = 3
)

// Field numbers of raftpb.Entry.
const (
	entryFieldType  protowire.Number = 1
	entryFieldTerm  protowire.Number = 2
	entryFieldIndex protowire.Number = 3
	entryFieldData  protowire.Number = 4
)

// Sizes in the wire format, in bytes. Every tag takes one byte.
const (
	fixed64FieldSize   = 1 + 8
	maxVarintFieldSize = 1 + 10

	envelopeSize     = 4 * fixed64FieldSize // sequence, epoch, from and to
	fragmentOverhead = 2 * fixed64FieldSize // offset and total

	// appendOverhead is the maximum size of an append's frame without its entries: the envelope, the
	// header's tag and length, the message type, and six varint fields. Assuming the maximum lets a
	// node decide whether an entry fits before the entry has a term and an index.
	appendOverhead = envelopeSize + 1 + 1 + 2 + 6*maxVarintFieldSize
)

// fieldSize returns the encoded size of a length-delimited field with n bytes of content.
func fieldSize(n int) int { return 1 + protowire.SizeBytes(n) }

// maxFieldContent is the inverse of fieldSize: it returns the largest n for which fieldSize(n) is
// at most budget. The result is negative if not even an empty field fits.
func maxFieldContent(budget int) int {
	n := budget - 2
	for n > 0 && fieldSize(n) > budget {
		n--
	}
	return n
}

// entrySize returns proto.Size(e) without using reflection.
func entrySize(e *pb.Entry) int { return entryPrefixSize(e) + len(e.Data) }

// entryPrefixSize returns the size of everything that precedes the data in an encoded entry.
func entryPrefixSize(e *pb.Entry) int {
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

// encodedSize returns the size of the encoded frame. The payload must not change afterward.
func (f *frame) encodedSize() int {
	if f.size > 0 {
		return f.size
	}
	f.size = envelopeSize
	if f.Header != nil {
		f.size += fieldSize(len(f.Header))
	}
	for _, e := range f.Entries {
		f.size += fieldSize(entrySize(e))
	}
	if f.Fragment.Total > 0 {
		f.size += fieldSize(f.Fragment.encodedSize())
	}
	return f.size
}

// encodedSize returns the size of the encoded fragment.
func (f *fragment) encodedSize() int {
	size := fragmentOverhead + fieldSize(f.dataLen())
	if f.Offset == 0 { // proto3 omits zero values
		size -= fixed64FieldSize
	}
	return size
}

// maxFragmentData returns how many bytes of an entry fit into a frame of limit bytes. The first
// fragment shares its frame with the message's header.
func maxFragmentData(limit int, isFirst bool) int {
	overhead := envelopeSize
	if isFirst {
		overhead = appendOverhead
	}
	return maxFieldContent(maxFieldContent(limit-overhead) - fragmentOverhead)
}
