package transport

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// fieldReader iterates over the fields of an encoded protobuf message without allocating. The
// message's last field may extend past buf into a tail that is stored elsewhere.
type fieldReader struct {
	buf     []byte // the unread bytes
	tailLen int    // the number of unread bytes that follow buf

	// The current field.
	field       protowire.Number
	wireType    protowire.Type
	value       uint64 // the value of a varint or fixed64 field
	bytes       []byte // the content of a length-delimited field, as far as it lies in buf
	bytesInTail int    // the length of the remaining content

	err error
}

// next advances to the next field. It returns false at the end of buf and after an error.
func (r *fieldReader) next() bool {
	if len(r.buf) == 0 || r.err != nil {
		return false
	}
	field, wireType, n := protowire.ConsumeTag(r.buf)
	if n >= 0 {
		r.buf = r.buf[n:]
		r.field = field
		r.wireType = wireType
		r.value = 0
		r.bytes = nil
		r.bytesInTail = 0

		switch wireType {
		case protowire.VarintType:
			r.value, n = protowire.ConsumeVarint(r.buf)
		case protowire.Fixed64Type:
			r.value, n = protowire.ConsumeFixed64(r.buf)
		case protowire.BytesType:
			n = r.consumeBytes()
		default: // frames use no other wire type
			n = -1
		}
	}
	if n < 0 {
		r.err = fmt.Errorf("%w: field %d: %w", errMalformed, field, protowire.ParseError(n))
		return false
	}
	r.buf = r.buf[n:]
	return true
}

// consumeBytes parses a length-delimited value. Like the functions of protowire, it returns the
// number of bytes that the value occupies in buf, or a negative error code.
func (r *fieldReader) consumeBytes() int {
	length, n := protowire.ConsumeVarint(r.buf)
	if n < 0 {
		return n
	}
	available := len(r.buf) - n
	if length <= uint64(available) {
		r.bytes = r.buf[n : n+int(length)]
		return n + int(length)
	}
	if length-uint64(available) > uint64(r.tailLen) {
		return -1
	}
	r.bytes = r.buf[n:]
	r.bytesInTail = int(length) - available
	r.tailLen -= r.bytesInTail
	return len(r.buf)
}

// expect reports whether the current field has the given wire type, and sets r.err if it does not.
func (r *fieldReader) expect(wireType protowire.Type) bool {
	if r.wireType != wireType && r.err == nil {
		r.err = fmt.Errorf("%w: field %d has the wrong wire type %d", errMalformed, r.field, r.wireType)
	}
	return r.wireType == wireType
}

func (r *fieldReader) readFixed64(v *uint64) {
	if r.expect(protowire.Fixed64Type) {
		*v = r.value
	}
}
