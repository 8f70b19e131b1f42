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
	maxHeaderListSize  = 1 << 16 // total bytes of the header fields of a call
	maxCachedBlocks    = 256     // header blocks in a decoder's cache
	maxCachedBlockSize = 512     // bytes of the largest header block that is cached
	maxTableSize       = 4096    // bytes of the HPACK dynamic table
)

// keepsTable reports whether a valid header block leaves the HPACK dynamic table (RFC 7541)
// unchanged. Such a block decodes to the same fields until another block changes the table, so it
// can be cached.
func keepsTable(block []byte) bool {
	for len(block) > 0 {
		switch first := block[0]; {
		case first >= 0x80: // indexed field
			_, block = readVarint(block, 7)
		case first < 0x20: // literal field without indexing; its name is indexed or literal
			name, rest := readVarint(block, 4)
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
	n, rest := readVarint(block, 7)
	return rest[n:]
}

// readVarint decodes an HPACK integer with a prefix of the given number of bits (RFC 7541, section
// 5.1).
func readVarint(block []byte, bits int) (n int, rest []byte) {
	mask := 1<<bits - 1
	if n = int(block[0]) & mask; n < mask {
		return n, block[1:]
	}
	more, size := binary.Uvarint(block[1:])
	return n + int(more), block[1+size:]
}

// hpackEncoder encodes the header blocks of one direction of a connection, and caches those that
// repeat.
type hpackEncoder struct {
	hpack *hpack.Encoder
	block bytes.Buffer
	cache map[string][]byte // by the key passed to encode
}

func newHPACKEncoder() *hpackEncoder {
	e := &hpackEncoder{cache: map[string][]byte{}}
	e.hpack = hpack.NewEncoder(&e.block)
	return e
}

// encode returns the header block for fields, which is valid until the next call. If key is not
// empty, it must identify the fields, and the block may be cached under it.
func (e *hpackEncoder) encode(key string, fields []hpack.HeaderField) []byte {
	if block := e.cache[key]; block != nil {
		return block
	}
	e.block.Reset()
	for _, f := range fields {
		_ = e.hpack.WriteField(f) // writing to a bytes.Buffer can't fail
	}
	block := e.block.Bytes()
	if !keepsTable(block) {
		clear(e.cache) // the indexes in the dynamic table have shifted
	} else if key != "" {
		e.cache[key] = bytes.Clone(block)
	}
	return block
}

// resize applies the peer's SETTINGS_HEADER_TABLE_SIZE.
func (e *hpackEncoder) resize(bytes uint32) {
	e.hpack.SetMaxDynamicTableSize(min(bytes, maxTableSize))
	clear(e.cache)
}

// hpackDecoder decodes the header blocks of one direction of a connection, parses each into a T,
// and caches the results for blocks that repeat.
type hpackDecoder[T any] struct {
	parse func([]hpack.HeaderField) T // may retain the fields
	cache map[string]T                // by encoded block

	hpack  *hpack.Decoder
	fields []hpack.HeaderField
	size   int // bytes of the fields

	openStream uint32 // stream with an unfinished block, or 0
	endStream  bool   // the block ends the stream
	block      []byte
}

func newHPACKDecoder[T any](parse func([]hpack.HeaderField) T) *hpackDecoder[T] {
	d := &hpackDecoder[T]{parse: parse, cache: map[string]T{}}
	d.hpack = hpack.NewDecoder(maxTableSize, func(f hpack.HeaderField) {
		if d.size += int(f.Size()); d.size <= maxHeaderListSize {
			d.fields = append(d.fields, f)
		}
	})
	d.hpack.SetMaxStringLength(maxHeaderListSize)
	return d
}

var errHeaderOrder = errors.New("header frames out of order")

// add processes a HEADERS or CONTINUATION frame. If the frame completes a header block, add returns
// the parsed block and complete is true.
func (d *hpackDecoder[T]) add(f frame) (parsed T, complete bool, err error) {
	data := f.payload()
	if f.kind() == http2.FrameHeaders {
		if data, err = f.unpadded(); err != nil {
			return parsed, false, err
		}
		if f.has(http2.FlagHeadersPriority) {
			data = data[min(5, len(data)):]
		}
		d.openStream = f.streamID()
		d.endStream = f.has(http2.FlagHeadersEndStream)
		d.block = d.block[:0]
	}
	if d.openStream == 0 || f.streamID() != d.openStream {
		return parsed, false, errHeaderOrder
	}
	if d.block = append(d.block, data...); len(d.block) > maxHeaderListSize {
		return parsed, false, fmt.Errorf("a header block exceeds the limit of %d bytes", maxHeaderListSize)
	}
	if !f.has(http2.FlagHeadersEndHeaders) {
		return parsed, false, nil
	}
	d.openStream = 0
	parsed, err = d.decode()
	return parsed, err == nil, err
}

func (d *hpackDecoder[T]) decode() (parsed T, err error) {
	if parsed, ok := d.cache[string(d.block)]; ok {
		return parsed, nil
	}
	d.fields = make([]hpack.HeaderField, 0, min(len(d.fields), 16)) // probably as many as before
	d.size = 0
	if _, err = d.hpack.Write(d.block); err == nil {
		err = d.hpack.Close()
	}
	if err == nil && d.size > maxHeaderListSize {
		err = fmt.Errorf("headers of %d bytes exceed the limit of %d", d.size, maxHeaderListSize)
	}
	if err != nil {
		return parsed, err
	}
	parsed = d.parse(d.fields)
	if !keepsTable(d.block) || len(d.cache) == maxCachedBlocks {
		clear(d.cache) // the indexes in the dynamic table have shifted
	}
	if len(d.block) <= maxCachedBlockSize && d.size <= maxTableSize && keepsTable(d.block) {
		d.cache[string(d.block)] = parsed
	}
	return parsed, nil
}
