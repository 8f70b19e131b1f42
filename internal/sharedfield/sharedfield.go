// Package sharedfield decodes protobuf messages without copying their one large bytes field.
package sharedfield

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Unmarshal is like proto.Unmarshal, except that the bytes field with the given number refers to
// encoded if it takes up at least minSize bytes there. value must point to that field in m.
func Unmarshal(encoded []byte, m proto.Message, number protowire.Number, value *[]byte, minSize int) error {
	for rest := encoded; len(rest) >= minSize; {
		field, wireType, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		if field != number || wireType != protowire.BytesType || size < minSize {
			rest = rest[size:]
			continue
		}
		if err := proto.Unmarshal(encoded[:len(encoded)-len(rest)], m); err != nil {
			return err
		}
		_, _, tagSize := protowire.ConsumeTag(rest)
		content, _ := protowire.ConsumeBytes(rest[tagSize:])
		*value = slices.Clip(content)
		return proto.UnmarshalOptions{Merge: true}.Unmarshal(rest[size:], m)
	}
	return proto.Unmarshal(encoded, m)
}
