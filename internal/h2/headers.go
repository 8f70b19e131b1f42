package h2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	headersMax  = 1 << 16 // bytes of the header fields of a call
	headersKept = 256     // blocks
	blockKept   = 512     // bytes of the largest block that is kept
	tableMax    = 4096    // bytes of the fields that can be referred to by number
)

// keepsTable reports whether a valid header block leaves the table as it is. Then the same block means the same
// fields until another one changes the table.
func keepsTable(block []byte) bool {
	for len(block) > 0 {
		switch first := block[0]; {
		case first >= 0x80: // refers to a field
			_, block = number(block, 7)
		case first < 0x20: // has a field that isn't for the table, with the name by number or in full
			name, rest := number(block, 4)
			if name == 0 {
				rest = skipString(rest)
			}
			block = skipString(rest)
		default:
			return false
		}
	}
	return true
}

func skipString(block []byte) []byte {
	n, rest := number(block, 7)
	return rest[n:]
}

// number decodes a number that begins in the last bits of the first byte.
func number(block []byte, bits int) (n int, rest []byte) {
	most := 1<<bits - 1
	if n = int(block[0]) & most; n < most {
		return n, block[1:]
	}
	more, size := binary.Uvarint(block[1:])
	return n + int(more), block[1+size:]
}

// encoder encodes the header blocks of one direction.
type encoder struct {
	hpack *hpack.Encoder
	block bytes.Buffer
	known map[string][]byte // by name
}

func newEncoder() *encoder {
	e := &encoder{known: map[string][]byte{}}
	e.hpack = hpack.NewEncoder(&e.block)
	return e
}

// encode returns a block, valid until the next call. Blocks with a name are kept: it stands for the fields.
func (e *encoder) encode(name string, fields []hpack.HeaderField) []byte {
	if block := e.known[name]; block != nil {
		return block
	}
	e.block.Reset()
	for _, f := range fields {
		_ = e.hpack.WriteField(f) // to a buffer
	}
	block := e.block.Bytes()
	if !keepsTable(block) {
		clear(e.known) // new fields have moved the others
	} else if name != "" {
		e.known[name] = bytes.Clone(block)
	}
	return block
}

// resize limits the table, as the other side wants.
func (e *encoder) resize(bytes uint32) {
	e.hpack.SetMaxDynamicTableSize(min(bytes, tableMax))
	clear(e.known)
}

// decoder decodes the header blocks of one direction, each to a T.
type decoder[T any] struct {
	parse func([]hpack.HeaderField) T // may keep the fields
	known map[string]T                // by block

	hpack  *hpack.Decoder
	fields []hpack.HeaderField
	size   int // bytes of the fields

	open  uint32 // stream with an unfinished block, or 0
	last  bool   // the block ends the stream
	block []byte
}

func newDecoder[T any](parse func([]hpack.HeaderField) T) *decoder[T] {
	d := &decoder[T]{parse: parse, known: map[string]T{}}
	d.hpack = hpack.NewDecoder(tableMax, func(f hpack.HeaderField) {
		if d.size += int(f.Size()); d.size <= headersMax {
			d.fields = append(d.fields, f)
		}
	})
	d.hpack.SetMaxStringLength(headersMax)
	return d
}

var errOrder = errors.New("header frames out of order")

// add adds a HEADERS or CONTINUATION frame. With the last one of a block, whole is true.
func (d *decoder[T]) add(f frame) (parsed T, whole bool, err error) {
	data := f.data()
	if f.kind() == http2.FrameHeaders {
		if data, err = f.unpadded(); err != nil {
			return parsed, false, err
		}
		if f.has(http2.FlagHeadersPriority) {
			data = data[min(5, len(data)):]
		}
		d.open, d.last, d.block = f.id(), f.has(http2.FlagHeadersEndStream), d.block[:0]
	}
	if d.open == 0 || f.id() != d.open {
		return parsed, false, errOrder
	}
	if d.block = append(d.block, data...); len(d.block) > headersMax {
		return parsed, false, errors.New("endless headers")
	}
	if !f.has(http2.FlagHeadersEndHeaders) {
		return parsed, false, nil
	}
	d.open = 0
	parsed, err = d.decode()
	return parsed, err == nil, err
}

func (d *decoder[T]) decode() (parsed T, err error) {
	if parsed, ok := d.known[string(d.block)]; ok {
		return parsed, nil
	}
	d.fields = make([]hpack.HeaderField, 0, min(len(d.fields), 16)) // probably as many as before
	d.size = 0
	if _, err = d.hpack.Write(d.block); err == nil {
		err = d.hpack.Close()
	}
	if err == nil && d.size > headersMax {
		err = fmt.Errorf("headers of %d bytes exceed the limit of %d", d.size, headersMax)
	}
	if err != nil {
		return parsed, err
	}
	parsed = d.parse(d.fields)
	if !keepsTable(d.block) || len(d.known) == headersKept {
		clear(d.known) // new fields have moved the others
	}
	if len(d.block) <= blockKept && d.size <= tableMax && keepsTable(d.block) {
		d.known[string(d.block)] = parsed
	}
	return parsed, nil
}
