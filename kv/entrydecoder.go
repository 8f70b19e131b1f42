package kv

import (
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// An entryDecoder iterates over the commands of an entry without allocating. It reuses a single
// Command, whose slices point into the entry.
//
// Unlike a generated decoder, it rejects unknown fields. If it skipped them, nodes that run
// different versions could apply the same entry differently and diverge.
type entryDecoder struct {
	elapsed   int64     // from the entry's header, in nanoseconds
	hasChunk  bool      // the entry holds a chunk instead of commands
	entrySize int       // in bytes
	command   Command   // the current command
	rest      []byte    // the part of the entry that has not been decoded yet
	steps     []Command // reusable buffer for the steps of a batch
}

// maxRetainedSteps is the capacity of the largest step buffer that is reused for the next entry.
const maxRetainedSteps = 1024

// release drops all references to the entry so that it can be garbage collected.
func (d *entryDecoder) release() {
	clear(d.steps)
	if cap(d.steps) > maxRetainedSteps {
		d.steps = nil
	}
	d.command = Command{}
	d.rest = nil
}

// reset starts decoding a new entry and consumes its header.
func (d *entryDecoder) reset(data []byte) error {
	d.elapsed = 0
	d.entrySize = len(data)
	d.rest = nil

	if len(data) == 0 || data[0] != tagEntryHeader {
		return errors.New("malformed entry: missing header")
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
		var n int
		switch tag := b[0]; tag { // all known fields have single-byte tags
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
	d.hasChunk = format == chunkEntryFormat
	if format != entryFormat && !d.hasChunk {
		return fmt.Errorf("entry has unknown format version %d; this build supports versions %d and %d",
			format, entryFormat, chunkEntryFormat)
	}
	return nil
}

// chunk returns the chunk that makes up the rest of the entry.
func (d *entryDecoder) chunk() (Chunk, error) {
	if len(d.rest) > 0 && d.rest[0] == tagEntryChunk {
		if body, n := protowire.ConsumeBytes(d.rest[1:]); 1+n == len(d.rest) {
			return decodeChunk(body)
		}
	}
	return Chunk{}, errors.New("malformed entry: its format requires exactly one chunk")
}

// next returns the next command, or nil at the end of the entry. The command is valid until the
// next call.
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

// InspectEntry returns the number of commands that take effect with an entry, and the entry's chunk if it has
// one. It neither decodes the commands nor allocates, and stops counting at anything malformed.
func InspectEntry(data []byte) (commands int, chunk Chunk) {
	var d entryDecoder
	if len(data) == 0 || d.reset(data) != nil {
		return 0, Chunk{}
	}
	if d.hasChunk {
		c, err := d.chunk()
		if err != nil {
			return 0, Chunk{}
		}
		if isLast := c.Size > 0 && c.Offset+uint64(len(c.Data)) == c.Size; isLast {
			return 1, c
		}
		return 0, c
	}
	for rest := d.rest; len(rest) > 0 && rest[0] == tagEntryCommand; commands++ {
		_, n := protowire.ConsumeBytes(rest[1:])
		if n < 0 {
			break
		}
		rest = rest[1+n:]
	}
	return commands, Chunk{}
}

// peekKeys appends the keys of the upcoming commands to keys, up to its capacity, without consuming
// the commands. The keys only serve as prefetch hints, so peekKeys validates nothing and simply
// stops at the first byte that it does not expect.
func (d *entryDecoder) peekKeys(keys [][]byte) [][]byte {
	rest := d.rest
	for len(keys) < cap(keys) && len(rest) > 0 && rest[0] == tagEntryCommand {
		body, bodySize := protowire.ConsumeBytes(rest[1:])
		startsWithKey := len(body) >= 3 && body[0] == tagCommandKind && body[2] == tagCommandKey
		if bodySize < 0 || !startsWithKey {
			break
		}
		key, keySize := protowire.ConsumeBytes(body[3:])
		if keySize < 0 {
			break
		}
		keys = append(keys, key)
		rest = rest[1+bodySize:]
	}
	return keys
}

// decodeCommand decodes b into c, which must be the zero Command. isStep is true for a step of a
// batch.
func (d *entryDecoder) decodeCommand(c *Command, b []byte, isStep bool) error {
	var kind uint64
	steps := d.steps[:0]
	for len(b) > 0 {
		var n int
		switch tag := b[0]; tag {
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
			if isStep {
				return errors.New("malformed command: nested batch")
			}
			var body []byte
			body, n = protowire.ConsumeBytes(b[1:])
			if n < 0 {
				break
			}
			// The buffer grows one decoded step at a time, so a forged length cannot cause a huge
			// allocation.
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

	c.Kind = Kind(min(kind, math.MaxUint8))
	hasSteps := !isStep && len(steps) > 0
	if hasSteps {
		d.steps = steps
		c.Steps = steps
	}
	if !isValidKind(c.Kind, isStep) || (hasSteps && c.Kind != KindBatch) {
		return fmt.Errorf("malformed command: unexpected kind %d", kind)
	}
	return nil
}

// isValidKind reports whether kind is allowed for a step of a batch or, if isStep is false, for a
// top-level command.
func isValidKind(kind Kind, isStep bool) bool {
	if isStep {
		return kind >= KindPut && kind <= KindGet && kind != KindBatch
	}
	return kind >= KindPut && kind <= KindCloseSession && kind != KindGet
}
