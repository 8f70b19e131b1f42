package transport

import (
	"encoding/binary"
	"hash/crc32"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// Field numbers of transportv1.SnapshotFrame.
const (
	chunkFieldOffset   protowire.Number = 2
	chunkFieldData     protowire.Number = 3
	chunkFieldChecksum protowire.Number = 4
	chunkFieldLast     protowire.Number = 5
)

// The most bytes that precede and follow the data in an encoded chunk.
const (
	maxChunkPrefixSize = fixed64FieldSize + 1 + binary.MaxVarintLen32
	maxChunkSuffixSize = snapshotOverhead - fixed64FieldSize
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the CRC-32C of a snapshot chunk that consists of the given parts.
func checksum(parts ...[]byte) uint32 {
	var crc uint32
	for _, part := range parts {
		crc = crc32.Update(crc, castagnoli, part)
	}
	return crc
}

// outgoingChunk is a SnapshotFrame with data.
type outgoingChunk struct {
	offset uint64
	data   *[]byte // from bufferPool
	isLast bool
}

// encodedSize returns the length of the result of encode. The generated code omits an offset of zero,
// and is then a few bytes shorter.
func (c *outgoingChunk) encodedSize() int {
	size := snapshotOverhead + fieldSize(len(*c.data))
	if !c.isLast {
		size -= protowire.SizeTag(chunkFieldLast) + protowire.SizeVarint(1)
	}
	return size
}

// encode does not copy the data. It may be called only once, because the result owns the data, which
// gRPC returns to the pool when it has been sent.
func (c *outgoingChunk) encode() mem.BufferSlice {
	prefix := appendFixed64(make([]byte, 0, maxChunkPrefixSize), chunkFieldOffset, c.offset)
	prefix = appendLength(prefix, chunkFieldData, len(*c.data))

	suffix := appendTag(make([]byte, 0, maxChunkSuffixSize), chunkFieldChecksum, protowire.Fixed32Type)
	suffix = protowire.AppendFixed32(suffix, checksum(*c.data))
	if c.isLast {
		suffix = appendVarint(suffix, chunkFieldLast, 1)
	}
	return mem.BufferSlice{mem.SliceBuffer(prefix), mem.NewBuffer(c.data, bufferPool), mem.SliceBuffer(suffix)}
}

// incomingChunk is a received SnapshotFrame. With codec=zero-copy, its data stays in gRPC's buffers. It
// is valid until the next chunk is received into it, or until it is released.
type incomingChunk struct {
	fields transportv1.SnapshotFrame // without the data
	data   [][]byte                  // consecutive slices
	pooled mem.BufferSlice           // the gRPC buffers that data points into
}

// decode accepts what proto.Unmarshal accepts. It copies the data only if the fields are not in the
// order in which encoders write them.
func (c *incomingChunk) decode(encoded mem.BufferSlice) error {
	c.release()
	if c.decodeInPlace(encoded) {
		return nil
	}
	if err := stockCodec.Unmarshal(encoded, &c.fields); err != nil {
		return err
	}
	c.takeDataFromFields()
	return nil
}

// takeDataFromFields completes a chunk whose fields the generated code has decoded.
func (c *incomingChunk) takeDataFromFields() {
	c.data = append(c.data, c.fields.GetData())
	c.fields.Data = nil
}

// decodeInPlace reports false unless the frame consists of an optional offset, the data, and a few
// bytes of fields with higher numbers.
func (c *incomingChunk) decodeInPlace(encoded mem.BufferSlice) bool {
	size := encoded.Len()
	prefix := make([]byte, min(size, maxChunkPrefixSize), maxChunkPrefixSize+maxChunkSuffixSize)
	encoded.CopyTo(prefix)

	offsetSize := 0
	if field, _, n := protowire.ConsumeField(prefix); n > 0 && field == chunkFieldOffset {
		offsetSize = n
	}
	field, wireType, tagSize := protowire.ConsumeTag(prefix[offsetSize:])
	if tagSize < 0 || field != chunkFieldData || wireType != protowire.BytesType {
		return false
	}
	length, lengthSize := protowire.ConsumeVarint(prefix[offsetSize+tagSize:])
	start := offsetSize + tagSize + lengthSize
	if lengthSize < 0 || length > uint64(size-start) || size-start-int(length) > maxChunkSuffixSize {
		return false
	}
	end := start + int(length)

	otherFields := prefix[:offsetSize]
	for _, part := range appendRange(nil, encoded, end, size) {
		otherFields = append(otherFields, part...)
	}
	for suffix := otherFields[offsetSize:]; len(suffix) > 0; {
		field, _, n := protowire.ConsumeField(suffix)
		if n < 0 || field <= chunkFieldData {
			return false
		}
		suffix = suffix[n:]
	}
	if proto.Unmarshal(otherFields, &c.fields) != nil {
		return false
	}

	encoded.Ref()
	c.pooled = encoded
	c.data = appendRange(c.data, encoded, start, end)
	return true
}

// release returns the buffers to their pool.
func (c *incomingChunk) release() {
	c.pooled.Free()
	c.pooled = nil
	clear(c.data)
	c.data = c.data[:0]
}

// appendRange appends the slices that make up the bytes [start, end) of buffers.
func appendRange(dst [][]byte, buffers mem.BufferSlice, start, end int) [][]byte {
	for _, buffer := range buffers {
		size := buffer.Len()
		from := max(start, 0)
		to := min(end, size)
		if from < to {
			dst = append(dst, buffer.ReadOnlyData()[from:to])
		}
		start -= size
		end -= size
	}
	return dst
}
