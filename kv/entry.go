package kv

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// entryFormat is EntryHeader.format in proto/raftlab/kv/v1/command.proto.
const entryFormat = 3

// HeaderSize is the number of bytes that AppendHeader adds. It is constant, so a batcher
// can reserve room in advance.
const HeaderSize = 2 + headerBodySize

// A tag and a byte for the format, a tag and eight bytes for the time.
const headerBodySize = 2 + 9

// Tags of a single byte: field<<3 | wire type.
const (
	tagEntryHeader  = 1<<3 | byte(protowire.BytesType)
	tagEntryCommand = 2<<3 | byte(protowire.BytesType)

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

// AppendHeader appends the header field of an Entry, which must come first. elapsed is the time
// since the leader's last entry, or since it leads, in nanoseconds.
func AppendHeader(dst []byte, elapsed int64) []byte {
	dst = append(dst, tagEntryHeader, headerBodySize, tagHeaderFormat, entryFormat)
	// Unlike proto.Marshal, write zeros too: the size must be constant.
	return protowire.AppendFixed64(append(dst, tagHeaderElapsed), uint64(elapsed))
}

// CommandSize returns the number of bytes that AppendCommand adds.
func CommandSize(c *Command) int { return 1 + protowire.SizeBytes(commandBodySize(c)) }

// AppendCommand appends c as an element of Entry.commands, as proto.Marshal would.
func AppendCommand(dst []byte, c *Command) []byte { return appendCommand(dst, tagEntryCommand, c) }

func commandBodySize(c *Command) int {
	n := 0
	if c.Kind != 0 {
		n += 2
	}
	n += sizeBytesField(c.Key) + sizeBytesField(c.Value) + sizeBytesField(c.Expect)
	if c.ExpectAbsent {
		n += 2
	}
	for i := range c.Steps {
		n += 1 + protowire.SizeBytes(commandBodySize(&c.Steps[i]))
	}
	return n + sizeVarintField(c.SessionID) + sizeVarintField(c.SessionSequence) +
		sizeVarintField(c.SessionAcknowledged) + sizeVarintField(uint64(c.SessionTTL))
}

func appendCommand(dst []byte, tag byte, c *Command) []byte {
	dst = protowire.AppendVarint(append(dst, tag), uint64(commandBodySize(c)))
	if c.Kind != 0 {
		dst = append(dst, tagCommandKind, byte(c.Kind))
	}
	dst = appendBytesField(dst, tagCommandKey, c.Key)
	dst = appendBytesField(dst, tagCommandValue, c.Value)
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

// An entryDecoder iterates over the commands of an entry. All commands share one Command,
// and its slices alias the entry. The decoder refuses what it doesn't know: skipping it could
// make nodes differ.
type entryDecoder struct {
	elapsed int64 // of the header
	size    int   // of the entry's data
	command Command
	rest    []byte
	steps   []Command // capacity for batches
}

// maxRetainedSteps is the longest batch whose step buffer is reused.
const maxRetainedSteps = 1024

// release drops all references to the entry, so that its memory can be freed.
func (d *entryDecoder) release() {
	clear(d.steps)
	if cap(d.steps) > maxRetainedSteps {
		d.steps = nil
	}
	d.command, d.rest = Command{}, nil
}

// reset starts a new entry and decodes its header.
func (d *entryDecoder) reset(data []byte) error {
	d.elapsed, d.rest, d.size = 0, nil, len(data)
	if len(data) == 0 || data[0] != tagEntryHeader {
		return errors.New("malformed entry: it does not start with a header")
	}
	body, n := protowire.ConsumeBytes(data[1:])
	if n < 0 {
		return fmt.Errorf("malformed entry header: %w", protowire.ParseError(n))
	}
	d.rest = data[1+n:]
	return d.decodeHeader(body)
}

func (d *entryDecoder) decodeHeader(b []byte) error {
	var format uint64
	for len(b) > 0 {
		// Known fields have tags of one byte.
		tag, n := b[0], 0
		switch tag {
		case tagHeaderFormat:
			format, n = protowire.ConsumeVarint(b[1:])
		case tagHeaderElapsed:
			var elapsed uint64
			elapsed, n = protowire.ConsumeFixed64(b[1:])
			d.elapsed = int64(elapsed)
		default:
			return fmt.Errorf("malformed entry header: unknown tag %d", tag)
		}
		if n < 0 {
			return fmt.Errorf("malformed entry header: %w", protowire.ParseError(n))
		}
		b = b[1+n:]
	}
	if format != entryFormat {
		return fmt.Errorf("entry: unknown format version %d, this program knows %d", format, entryFormat)
	}
	return nil
}

// next returns the next command, or nil at the end of the entry.
func (d *entryDecoder) next() (*Command, error) {
	clear(d.steps)
	d.steps = d.steps[:0]
	if len(d.rest) == 0 {
		return nil, nil
	}
	if d.rest[0] != tagEntryCommand {
		return nil, fmt.Errorf("malformed entry: unknown tag %d", d.rest[0])
	}
	body, n := protowire.ConsumeBytes(d.rest[1:])
	if n < 0 {
		return nil, fmt.Errorf("malformed command: %w", protowire.ParseError(n))
	}
	d.rest = d.rest[1+n:]
	d.command = Command{}
	if err := d.decodeCommand(&d.command, body, false); err != nil {
		return nil, err
	}
	return &d.command, nil
}

// peekKeys appends the keys of the next commands until keys is full. It validates
// nothing and stops at the first unexpected byte.
func (d *entryDecoder) peekKeys(keys [][]byte) [][]byte {
	rest := d.rest
	for len(keys) < cap(keys) && len(rest) > 0 && rest[0] == tagEntryCommand {
		body, n := protowire.ConsumeBytes(rest[1:])
		if n < 0 || len(body) < 3 || body[0] != tagCommandKind || body[2] != tagCommandKey {
			break
		}
		key, m := protowire.ConsumeBytes(body[3:])
		if m < 0 {
			break
		}
		keys, rest = append(keys, key), rest[1+n:]
	}
	return keys
}

// decodeCommand decodes b into c, which must be zero.
func (d *entryDecoder) decodeCommand(c *Command, b []byte, step bool) error {
	var kind uint64
	steps := d.steps[:0]
	for len(b) > 0 {
		tag, n := b[0], 0
		switch tag {
		case tagCommandKind:
			kind, n = protowire.ConsumeVarint(b[1:])
		case tagCommandKey:
			c.Key, n = protowire.ConsumeBytes(b[1:])
		case tagCommandValue:
			c.Value, n = protowire.ConsumeBytes(b[1:])
		case tagCommandExpect:
			c.Expect, n = protowire.ConsumeBytes(b[1:])
		case tagCommandExpectAbsent:
			var v uint64
			v, n = protowire.ConsumeVarint(b[1:])
			c.ExpectAbsent = protowire.DecodeBool(v)
		case tagCommandStep:
			if step {
				return errors.New("malformed command: a batch inside a batch")
			}
			var body []byte
			body, n = protowire.ConsumeBytes(b[1:])
			if n < 0 {
				break
			}
			// Grow with the steps that were decoded, not with a length that the data
			// claims.
			steps = append(steps, Command{})
			if err := d.decodeCommand(&steps[len(steps)-1], body, true); err != nil {
				d.steps = steps
				return err
			}
		case tagCommandSession:
			c.SessionID, n = protowire.ConsumeVarint(b[1:])
		case tagCommandSequence:
			c.SessionSequence, n = protowire.ConsumeVarint(b[1:])
		case tagCommandAcknowledged:
			c.SessionAcknowledged, n = protowire.ConsumeVarint(b[1:])
		case tagCommandTTL:
			var ttl uint64
			ttl, n = protowire.ConsumeVarint(b[1:])
			c.SessionTTL = int64(ttl)
		default:
			return fmt.Errorf("malformed command: unknown tag %d", tag)
		}
		if n < 0 {
			return fmt.Errorf("malformed command: %w", protowire.ParseError(n))
		}
		b = b[1+n:]
	}
	c.Kind = Kind(min(kind, 255))
	if !step && len(steps) > 0 {
		d.steps, c.Steps = steps, steps
	}
	known := c.Kind > 0 && c.Kind <= KindCloseSession && c.Kind != KindGet
	if step {
		known = c.Kind > 0 && c.Kind <= KindGet && c.Kind != KindBatch
	}
	if !known || len(steps) > 0 && !step && c.Kind != KindBatch {
		return fmt.Errorf("malformed command: unexpected kind %d", kind)
	}
	return nil
}
