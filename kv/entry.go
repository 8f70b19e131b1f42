package kv

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Values of EntryHeader.format in proto/raftlab/kv/v1/command.proto. Only chunks have the newer
// version. Data directories contain both, so both must stay readable.
const (
	entryFormat      = 3
	chunkEntryFormat = 4
)

// HeaderSize is the number of bytes that [AppendHeader] appends. It is constant, so a caller that
// batches commands can reserve space for the header in advance.
const HeaderSize = 2 + headerBodySize

// headerBodySize covers a tag and one byte for the format, and a tag and eight bytes for the
// elapsed time.
const headerBodySize = 2 + 9

// Protobuf tags (field number<<3 | wire type). Each of them fits into a single byte.
const (
	tagEntryHeader  = 1<<3 | byte(protowire.BytesType)
	tagEntryCommand = 2<<3 | byte(protowire.BytesType)
	tagEntryChunk   = 3<<3 | byte(protowire.BytesType)

	tagHeaderFormat  = 1<<3 | byte(protowire.VarintType)
	tagHeaderElapsed = 2<<3 | byte(protowire.Fixed64Type)

	tagCommandKind         = 1<<3 | byte(protowire.VarintType)
	tagCommandKey          = 2<<3 | byte(protowire.BytesType)
	tagCommandValue        = 3<<3 | byte(protowire.BytesType)
	tagCommandExpect       = 4<<3 | byte(protowire.BytesType)
	tagCommandExpectAbsent = 5<<3 | byte(protowire.VarintType)
	tagCommandStep         = 6<<3 | byte(protowire.BytesType)
	tagCommandSession      = 7<<3 | byte(protowire.VarintType)
	tagCommandSequence     = 8<<3 | byte(protowire.VarintType)
	tagCommandAcknowledged = 9<<3 | byte(protowire.VarintType)
	tagCommandTTL          = 10<<3 | byte(protowire.VarintType)
)

// AppendHeader appends the header of an entry to dst and returns the extended buffer. Every entry
// must start with exactly one header.
//
// elapsed is the time in nanoseconds since the leader proposed its previous entry or, for its first
// entry, since it became the leader. It advances the clock by which sessions expire.
func AppendHeader(dst []byte, elapsed int64) []byte { return appendHeader(dst, entryFormat, elapsed) }

func appendHeader(dst []byte, format byte, elapsed int64) []byte {
	dst = append(dst, tagEntryHeader, headerBodySize, tagHeaderFormat, format)
	// Unlike proto.Marshal, write the field even if it is zero, so that the size is constant.
	return protowire.AppendFixed64(append(dst, tagHeaderElapsed), uint64(elapsed))
}

// CommandSize returns the number of bytes that [AppendCommand] appends for c.
func CommandSize(c *Command) int { return 1 + protowire.SizeBytes(commandBodySize(c)) }

// AppendCommand appends c to the entry in dst and returns the extended buffer. It produces the same
// bytes as proto.Marshal does for an element of Entry.commands.
//
// AppendCommand copies the command's bytes and does not retain c. It does not validate the command;
// [Store.Apply] fails if the entry contains an invalid one.
func AppendCommand(dst []byte, c *Command) []byte { return appendCommand(dst, tagEntryCommand, c) }

func commandBodySize(c *Command) int {
	size := 0
	if c.Kind != 0 {
		size += 2
	}
	size += sizeBytesField(c.Key) + sizeBytesField(c.Value) + sizeBytesField(c.Expect)
	if c.ExpectAbsent {
		size += 2
	}
	for i := range c.Steps {
		size += 1 + protowire.SizeBytes(commandBodySize(&c.Steps[i]))
	}
	size += sizeVarintField(c.SessionID)
	size += sizeVarintField(c.SessionSequence)
	size += sizeVarintField(c.SessionAcknowledged)
	size += sizeVarintField(uint64(c.SessionTTL))
	return size
}

// Bounds in bytes on what an entry with a single put has around the put's key and value fields.
const (
	// MaxPutPrefixSize covers the entry's header, the command's tag and length, and its kind.
	MaxPutPrefixSize = HeaderSize + 1 + binary.MaxVarintLen32 + 2
	// MaxPutSuffixSize covers the session's ID and its two sequence numbers.
	MaxPutSuffixSize = 3 * (1 + binary.MaxVarintLen64)
)

// EncodeInPlace encodes c without copying its value, which must be the bytes of buf from
// valueOffset on. It overwrites the bytes around the value, so no other field of c may refer to buf.
//
// It returns the part of buf that holds [HeaderSize] bytes of room for a header, followed by what
// [AppendCommand] appends for c. It returns nil and changes nothing if the value is empty or is not
// at that offset, or if buf has too little room around it.
func EncodeInPlace(buf []byte, valueOffset int, c *Command) []byte {
	valueEnd := valueOffset + len(c.Value)
	if len(c.Value) == 0 || valueEnd > len(buf) || &buf[valueOffset] != &c.Value[0] {
		return nil
	}
	prefix := make([]byte, HeaderSize, MaxPutPrefixSize+sizeBytesField(c.Key)+1+binary.MaxVarintLen32)
	prefix = appendBeforeValue(prefix, tagEntryCommand, c)
	prefix = protowire.AppendVarint(append(prefix, tagCommandValue), uint64(len(c.Value)))
	suffix := appendAfterValue(nil, c)
	start := valueOffset - len(prefix)
	end := valueEnd + len(suffix)
	if start < 0 || end > len(buf) {
		return nil
	}
	copy(buf[start:], prefix)
	copy(buf[valueEnd:], suffix)
	return buf[start:end:end]
}

func appendCommand(dst []byte, tag byte, c *Command) []byte {
	dst = appendBeforeValue(dst, tag, c)
	dst = appendBytesField(dst, tagCommandValue, c.Value)
	return appendAfterValue(dst, c)
}

func appendBeforeValue(dst []byte, tag byte, c *Command) []byte {
	dst = protowire.AppendVarint(append(dst, tag), uint64(commandBodySize(c)))
	if c.Kind != 0 {
		dst = append(dst, tagCommandKind, byte(c.Kind))
	}
	return appendBytesField(dst, tagCommandKey, c.Key)
}

func appendAfterValue(dst []byte, c *Command) []byte {
	dst = appendBytesField(dst, tagCommandExpect, c.Expect)
	if c.ExpectAbsent {
		dst = append(dst, tagCommandExpectAbsent, 1)
	}
	for i := range c.Steps {
		dst = appendCommand(dst, tagCommandStep, &c.Steps[i])
	}
	dst = appendVarintField(dst, tagCommandSession, c.SessionID)
	dst = appendVarintField(dst, tagCommandSequence, c.SessionSequence)
	dst = appendVarintField(dst, tagCommandAcknowledged, c.SessionAcknowledged)
	return appendVarintField(dst, tagCommandTTL, uint64(c.SessionTTL))
}

// The four functions below omit empty and zero fields, as proto3 does.

func sizeBytesField(b []byte) int {
	if len(b) == 0 {
		return 0
	}
	return 1 + protowire.SizeBytes(len(b))
}

func appendBytesField(dst []byte, tag byte, b []byte) []byte {
	if len(b) == 0 {
		return dst
	}
	return append(protowire.AppendVarint(append(dst, tag), uint64(len(b))), b...)
}

func sizeVarintField(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

func appendVarintField(dst []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return protowire.AppendVarint(append(dst, tag), v)
}
