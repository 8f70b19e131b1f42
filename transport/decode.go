package transport

import (
	"errors"
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

var errMalformed = errors.New("malformed frame")

// decodeFrame decodes the concatenation of head and tail into f, which then refers to both. tail
// is empty or holds the rest of a fragment's data. All errors wrap errMalformed and concern only
// the encoding; validateMessage checks the content.
func decodeFrame(head []byte, tail [][]byte, f *frame) error {
	tailLen := totalLen(tail)
	*f = frame{size: len(head) + tailLen}
	entryCount := 0
	hasFragment := false

	r := fieldReader{buf: head, tailLen: tailLen}
	for r.next() {
		switch r.field { //nolint:exhaustive // unknown fields are skipped
		case frameFieldSequence:
			r.readFixed64(&f.Sequence)
		case frameFieldEpoch:
			r.readFixed64(&f.Epoch)
		case frameFieldFrom:
			r.readFixed64(&f.From)
		case frameFieldTo:
			r.readFixed64(&f.To)
		case frameFieldHeader:
			if r.expect(protowire.BytesType) {
				f.Header = r.bytes
			}
		case frameFieldEntries:
			if r.expect(protowire.BytesType) {
				entryCount++
			}
		case frameFieldFragment:
			if r.expect(protowire.BytesType) {
				hasFragment = true
				r.err = decodeFragment(fieldReader{buf: r.bytes, tailLen: r.bytesInTail}, tail, &f.Fragment)
			}
		}
	}

	switch {
	case r.err != nil:
		return r.err
	case r.tailLen > 0:
		return fmt.Errorf("%w: the fragment is not the last field", errMalformed)
	}
	if err := checkLayout(f, entryCount, hasFragment); err != nil || entryCount == 0 {
		return err
	}
	return decodeEntries(head, entryCount, f)
}

// checkLayout checks what the schema of a frame cannot express. Both codecs call it, possibly before
// they have decoded the entries.
func checkLayout(f *frame, entryCount int, hasFragment bool) error {
	switch {
	case len(f.Header) > MinReceiveLimit:
		return fmt.Errorf("%w: header of %d bytes exceeds the maximum of %d", errMalformed, len(f.Header), MinReceiveLimit)
	case hasFragment && entryCount > 0:
		return fmt.Errorf("%w: it has both entries and a fragment", errMalformed)
	case hasFragment && f.Fragment.Total == 0:
		return fmt.Errorf("%w: fragment has a total size of 0", errMalformed)
	}
	return nil
}

func decodeFragment(r fieldReader, tail [][]byte, f *fragment) error {
	*f = fragment{}
	for r.next() {
		switch r.field { //nolint:exhaustive // unknown fields are skipped
		case fragmentFieldOffset:
			r.readFixed64(&f.Offset)
		case fragmentFieldTotal:
			r.readFixed64(&f.Total)
		case fragmentFieldData:
			if r.expect(protowire.BytesType) {
				f.Data = append([][]byte{r.bytes}, tail...)
			}
		}
	}
	return r.err
}

// entryStorage holds an entry together with the values that its pointer fields refer to. All
// entries of a frame share one allocation, because the log releases adjacent entries together.
type entryStorage struct {
	entry     pb.Entry
	entryType pb.EntryType
	term      uint64
	index     uint64
}

// minDetachedEntrySize is the size from which an entry's data is copied out of its frame, unless it
// fills at least half of the frame. The state machine may retain a large value without copying it.
// This rule keeps such a value from pinning much more memory than it needs: at most twice its
// entry.
const minDetachedEntrySize = 256 << 10

// decodeEntries decodes the count entries of an encoded frame into f.Entries. It allocates twice,
// however many entries there are, plus once for each entry that it detaches from the frame.
func decodeEntries(src []byte, count int, f *frame) error {
	storage := make([]entryStorage, count)
	f.Entries = make([]*pb.Entry, 0, count)

	r := fieldReader{buf: src}
	for r.next() {
		if r.field != frameFieldEntries {
			continue
		}
		s := &storage[len(f.Entries)]
		if err := decodeEntry(r.bytes, s); err != nil {
			return err
		}
		if size := len(s.entry.Data); size >= minDetachedEntrySize && 2*size < f.size {
			s.entry.Data = slices.Clone(s.entry.Data)
		}
		f.Entries = append(f.Entries, &s.entry)
	}
	return r.err
}

// decodeEntry decodes an entry into s. The entry's data refers to src.
func decodeEntry(src []byte, s *entryStorage) error {
	r := fieldReader{buf: src}
	for r.next() {
		switch r.field { //nolint:exhaustive // unknown fields are skipped
		case entryFieldType:
			if r.expect(protowire.VarintType) {
				s.entryType = pb.EntryType(r.value) // validateMessage rejects unknown types
				s.entry.Type = &s.entryType
			}
		case entryFieldTerm:
			if r.expect(protowire.VarintType) {
				s.term = r.value
				s.entry.Term = &s.term
			}
		case entryFieldIndex:
			if r.expect(protowire.VarintType) {
				s.index = r.value
				s.entry.Index = &s.index
			}
		case entryFieldData:
			if r.expect(protowire.BytesType) {
				s.entry.Data = slices.Clip(r.bytes)
			}
		}
	}
	return r.err
}

// carriesFragment reports whether the frame that starts with head carries a fragment.
func carriesFragment(head []byte) bool {
	r := fieldReader{buf: head, tailLen: math.MaxInt}
	for r.next() && r.field < frameFieldEntries {
		// Skip the envelope and the header.
	}
	return r.field == frameFieldFragment
}
