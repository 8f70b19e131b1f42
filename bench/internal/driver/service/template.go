package service

import (
	"encoding/base64"
	"hash/fnv"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"raftlab/bench/internal/driver/placeholder"
)

// arguments are what differs between the operations that use the same call.
type arguments struct {
	key   []byte
	value []byte
	end   []byte
	limit int
}

// source names one of the arguments.
type source int

const (
	sourceNone source = iota
	sourceKey
	sourceValue
	sourceEnd
	sourceLimit
)

// encoding is the way in which an argument is written.
type encoding int

const (
	encodingRaw encoding = iota
	encodingBase64
	encodingDecimal
	// The remaining encodings are those of protobuf's integer types.
	encodingVarint
	encodingVarint31
	encodingZigZag
	encodingFixed64
)

// hole is a placeholder that each operation fills in.
type hole struct {
	source   source
	encoding encoding
}

var holes = map[string]hole{
	"key":          {source: sourceKey},
	"key.base64":   {source: sourceKey, encoding: encodingBase64},
	"key.number":   {source: sourceKey, encoding: encodingDecimal},
	"value":        {source: sourceValue},
	"value.base64": {source: sourceValue, encoding: encodingBase64},
	"end":          {source: sourceEnd},
	"end.base64":   {source: sourceEnd, encoding: encodingBase64},
	"limit":        {source: sourceLimit, encoding: encodingDecimal},
}

func (h hole) bytes(a *arguments) []byte {
	switch h.source {
	case sourceKey:
		return a.key
	case sourceValue:
		return a.value
	case sourceEnd:
		return a.end
	default:
		return nil
	}
}

func (h hole) number(a *arguments) uint64 {
	if h.source == sourceLimit {
		return uint64(a.limit)
	}
	return keyNumber(a.key)
}

func (h hole) append(b []byte, a *arguments) []byte {
	switch h.encoding {
	case encodingBase64:
		return base64.StdEncoding.AppendEncode(b, h.bytes(a))
	case encodingDecimal:
		return strconv.AppendUint(b, h.number(a), 10)
	case encodingVarint:
		return protowire.AppendVarint(b, h.number(a))
	case encodingVarint31:
		return protowire.AppendVarint(b, h.number(a)&math.MaxInt32)
	case encodingZigZag:
		return protowire.AppendVarint(b, h.number(a)<<1)
	case encodingFixed64:
		return protowire.AppendFixed64(b, h.number(a))
	default:
		return append(b, h.bytes(a)...)
	}
}

func (h hole) size(a *arguments) int {
	switch h.encoding {
	case encodingRaw:
		return len(h.bytes(a))
	case encodingBase64:
		return base64.StdEncoding.EncodedLen(len(h.bytes(a)))
	default:
		var number [20]byte
		return len(h.append(number[:0], a))
	}
}

// minKeyNumber is the lower bound of numeric keys. They stay below twice as much, up to which JSON
// parsers represent integers exactly.
const minKeyNumber = 1 << 52

// keyNumber maps a key to an integer. A number has no room for the run's prefix, so the prefix
// selects a range far above the IDs that a service assigns, and the key's index a number within it.
func keyNumber(key []byte) uint64 {
	const maxIndex = 10_000_000_000
	var index uint64
	for weight := uint64(1); weight < maxIndex && len(key) > 0; weight *= 10 {
		digit := key[len(key)-1] - '0'
		if digit > 9 {
			break
		}
		index += uint64(digit) * weight
		key = key[:len(key)-1]
	}
	hash := fnv.New64a()
	_, _ = hash.Write(key) // it never fails
	return minKeyNumber + hash.Sum64()%(minKeyNumber-maxIndex) + index
}

// template is an encoded request with holes.
type template []piece

// piece is constant text, followed by a hole or by a length-delimited protobuf field.
type piece struct {
	text  string
	hole  hole
	field template
}

// parseTemplate splits text, in which all other placeholders have been replaced, at its holes.
func parseTemplate(text string) template {
	var t template
	var constant string
	for text != "" {
		before, p, after, _ := placeholder.Cut(text)
		constant += before
		if h, isHole := holes[p.Name]; isHole {
			t = append(t, piece{text: constant, hole: h})
			constant = ""
		} else {
			constant += p.Text
		}
		text = after
	}
	if constant != "" || t == nil {
		t = append(t, piece{text: constant})
	}
	return t
}

// contains reports whether the template has the given hole outside of nested fields.
func (t template) contains(h hole) bool {
	for _, p := range t {
		if p.hole == h {
			return true
		}
	}
	return false
}

// isOnly reports whether the template consists of nothing but the given hole.
func (t template) isOnly(h hole) bool { return len(t) == 1 && t[0].text == "" && t[0].hole == h }

func (t template) size(a *arguments) (size int) {
	for i := range t {
		p := &t[i]
		size += len(p.text)
		if p.field != nil {
			size += protowire.SizeBytes(p.field.size(a))
		} else {
			size += p.hole.size(a)
		}
	}
	return size
}

func (t template) append(b []byte, a *arguments) []byte {
	for i := range t {
		p := &t[i]
		b = append(b, p.text...)
		if p.field != nil {
			b = protowire.AppendVarint(b, uint64(p.field.size(a)))
			b = p.field.append(b, a)
		} else {
			b = p.hole.append(b, a)
		}
	}
	return b
}
