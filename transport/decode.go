package transport

import (
	"errors"
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

var errMalformed = errors.New("malformed frame")

// decodeFrame reads an encoded frame. src is the start of the frame, and rest what follows:
// nothing, or a fragment's data. f refers to both afterwards. Errors are errMalformed and
// concern the encoding only; Validate checks the message.
func decodeFrame(src []byte, rest [][]byte, f *Frame) error {
	beyond := (&Fragment{Data: rest}).Len()
	*f = Frame{size: len(src) + beyond}
	r := reader{rest: src, beyond: beyond}
	entries, fragmented := 0, false
	for r.next() {
		switch int(r.number) {
		case 1:
			r.fixed64(&f.Sequence)
		case 2:
			r.fixed64(&f.Epoch)
		case 3:
			r.fixed64(&f.From)
		case 4:
			r.fixed64(&f.To)
		case 5:
			if r.want(protowire.BytesType) {
				f.Header = r.bytes
			}
		case 6:
			if r.want(protowire.BytesType) {
				entries++
			}
		case 7:
			if r.want(protowire.BytesType) {
				fragmented = true
				r.err = decodeFragment(reader{rest: r.bytes, beyond: r.cut}, &f.Fragment, rest)
			}
		}
	}
	switch {
	case r.err != nil:
		return r.err
	case r.beyond > 0:
		return fmt.Errorf("%w: a field after the fragment", errMalformed)
	case len(f.Header) > MinReceiveLimit:
		return fmt.Errorf("%w: header of %d bytes, above the maximum %d", errMalformed, len(f.Header), MinReceiveLimit)
	case entries > 0 && fragmented:
		return fmt.Errorf("%w: both entries and a fragment", errMalformed)
	case entries == 0:
		return nil
	}
	return decodeEntries(src, entries, f)
}

func decodeFragment(r reader, p *Fragment, rest [][]byte) error {
	*p = Fragment{}
	for r.next() {
		switch int(r.number) {
		case 1:
			r.fixed64(&p.Offset)
		case 2:
			r.fixed64(&p.Total)
		case 3:
			if r.want(protowire.BytesType) {
				p.Data = append([][]byte{r.bytes}, rest...)
			}
		}
	}
	if r.err == nil && p.Total == 0 {
		r.err = fmt.Errorf("%w: fragment of a total of 0 bytes", errMalformed)
	}
	return r.err
}

// decodeHeader returns the raft message of a frame without its entries, or nil if it has
// none.
func decodeHeader(f *Frame) (*pb.Message, error) {
	if f.Header == nil {
		return nil, nil //nolint:nilnil // as documented
	}
	m := new(pb.Message)
	if err := proto.Unmarshal(f.Header, m); err != nil {
		return nil, fmt.Errorf("%w: header: %w", errMalformed, err)
	}
	if m.Snapshot != nil || len(m.Entries) > 0 || len(m.Responses) > 0 {
		return nil, fmt.Errorf("%w: header with entries, a snapshot or responses", errMalformed)
	}
	return m, nil
}

// entrySlab holds an entry and the numbers that its fields point to. All entries of a frame
// share one allocation, because the log releases neighbours together.
type entrySlab struct {
	entry       pb.Entry
	kind        pb.EntryType
	term, index uint64
}

// decodeEntries reads the n entries of a frame. It allocates twice regardless of
// their number, plus once for each large entry that is less than half of its frame.
func decodeEntries(src []byte, n int, f *Frame) error {
	slab := make([]entrySlab, n)
	f.Entries = make([]*pb.Entry, 0, n)
	r := reader{rest: src}
	for r.next() {
		if r.number != 6 {
			continue
		}
		s := &slab[len(f.Entries)]
		if err := decodeEntry(r.bytes, s); err != nil {
			return err
		}
		if n := len(s.entry.Data); n >= minDetachedEntrySize && 2*n < f.size {
			s.entry.Data = slices.Clone(s.entry.Data)
		}
		f.Entries = append(f.Entries, &s.entry)
	}
	return r.err
}

// minDetachedEntrySize is the size from which an entry's data gets memory of its own, unless it fills
// half of its frame. The store may keep only part of an entry, such as a large value, and
// so never holds more than twice the memory that it needs.
const minDetachedEntrySize = 256 << 10

func decodeEntry(src []byte, s *entrySlab) error {
	r := reader{rest: src}
	for r.next() {
		switch int(r.number) {
		case 1:
			if r.want(protowire.VarintType) {
				s.kind = pb.EntryType(r.value) // Validate refuses unknown types
				s.entry.Type = &s.kind
			}
		case 2:
			r.varint(&s.entry.Term, &s.term)
		case 3:
			r.varint(&s.entry.Index, &s.index)
		case 4:
			if r.want(protowire.BytesType) {
				s.entry.Data = slices.Clip(r.bytes)
			}
		}
	}
	return r.err
}

// hasFragment reports whether a frame that begins with these bytes carries a fragment.
func hasFragment(start []byte) bool {
	r := reader{rest: start, beyond: math.MaxInt}
	for r.next() && r.number < 6 {
	}
	return r.number == 7
}

// reader reads the fields of a protobuf message. Its last field may extend beyond the bytes
// at hand. next returns false at the end and after an error.
type reader struct {
	rest   []byte
	beyond int // bytes of the message after rest

	number protowire.Number
	kind   protowire.Type
	value  uint64 // value of a varint or fixed64 field
	bytes  []byte // value of a bytes field
	cut    int    // bytes of the value that lie beyond
	err    error
}

func (r *reader) next() bool {
	if len(r.rest) == 0 || r.err != nil {
		return false
	}
	number, kind, n := protowire.ConsumeTag(r.rest)
	if n >= 0 {
		r.rest = r.rest[n:]
		r.number, r.kind, r.value, r.bytes, r.cut = number, kind, 0, nil, 0
		switch kind {
		case protowire.VarintType:
			r.value, n = protowire.ConsumeVarint(r.rest)
		case protowire.Fixed64Type:
			r.value, n = protowire.ConsumeFixed64(r.rest)
		case protowire.BytesType:
			n = r.consumeBytes()
		default: // unknown field
			n = -1
		}
	}
	if n < 0 {
		r.err = fmt.Errorf("%w: field %d: %w", errMalformed, number, protowire.ParseError(n))
		return false
	}
	r.rest = r.rest[n:]
	return true
}

// consumeBytes reads a length and as many bytes, and returns their number in rest.
func (r *reader) consumeBytes() int {
	length, n := protowire.ConsumeVarint(r.rest)
	if n < 0 {
		return n
	}
	have := len(r.rest) - n
	if length <= uint64(have) {
		r.bytes = r.rest[n : n+int(length)]
		return n + int(length)
	}
	if length-uint64(have) > uint64(r.beyond) {
		return -1
	}
	r.bytes, r.cut = r.rest[n:], int(length)-have
	r.beyond -= r.cut
	return len(r.rest)
}

// want reports whether the field has the wire type of the schema, and sets an error if not.
func (r *reader) want(kind protowire.Type) bool {
	if r.kind != kind && r.err == nil {
		r.err = fmt.Errorf("%w: field %d has wire type %d", errMalformed, r.number, r.kind)
	}
	return r.kind == kind
}

func (r *reader) fixed64(v *uint64) {
	if r.want(protowire.Fixed64Type) {
		*v = r.value
	}
}

// varint reads a number into v and makes field point to v.
func (r *reader) varint(field **uint64, v *uint64) {
	if r.want(protowire.VarintType) {
		*field, *v = v, r.value
	}
}
