package storage

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const readBufferSize = 256 << 10

// A scanResult describes the valid prefix of a segment and what follows it.
type scanResult struct {
	validSize    int64          // offset of the end of the last valid message record
	provenSize   int64          // durable size of the segment, according to that record
	hasEndRecord bool           // an end record follows
	invalid      *invalidRecord // an invalid record follows; nil otherwise
}

// An invalidRecord describes the record at which a scan stopped.
type invalidRecord struct {
	reason string
	// isZeroed is true if the header consists of zeros. This is normal for the preallocated space
	// after the last record.
	isZeroed bool
	// isIntact is true if the checksums match but the content is invalid. A torn write cannot cause
	// that.
	isIntact bool
}

// A messageFunc receives a message and the offset of its record. It returns an error to reject the
// message.
type messageFunc func(m *raftpb.Message, offset int64) error

// scanRecords calls visit for each message in the first end bytes of a segment, and stops at an end
// record or at the first invalid record. It returns an error only if it cannot read the file.
//
// It never allocates a buffer larger than the file, whatever length a record claims to have.
func scanRecords(file io.ReaderAt, seed uint32, end int64, visit messageFunc) (scanResult, error) {
	result := scanResult{validSize: segmentHeaderSize}
	in := newRangeReader(file, segmentHeaderSize, end)
	var encoded [recordHeaderSize]byte // escapes to the heap, so all records share it
	var payload []byte
	for result.validSize < end {
		offset := result.validSize
		remaining := end - offset

		clear(encoded[:]) // the last header may be truncated
		if _, err := io.ReadFull(in, encoded[:min(remaining, recordHeaderSize)]); err != nil {
			return result, err
		}
		result.invalid = verifyRecordHeader(&encoded, seed, offset, remaining)
		if result.invalid != nil {
			break
		}

		header := decodeRecordHeader(encoded[:])
		size := paddedSize(int(header.length))
		payload = slices.Grow(payload[:0], size)[:size]
		if _, err := io.ReadFull(in, payload); err != nil {
			return result, err
		}
		if crc32.Checksum(payload, castagnoli) != header.payloadCRC {
			result.invalid = &invalidRecord{reason: "record payload checksum mismatch"}
			break
		}

		if header.kind == kindEnd {
			result.hasEndRecord = true
			break
		}
		if err := visitRecord(header, payload, offset, visit); err != nil {
			result.invalid = &invalidRecord{reason: err.Error(), isIntact: true}
			break
		}
		result.validSize += recordHeaderSize + int64(size)
		result.provenSize = int64(header.syncedSize)
	}
	return result, nil
}

// verifyRecordHeader returns nil if the record header at offset is valid and the whole record fits
// into the remaining bytes of the segment.
func verifyRecordHeader(encoded *[recordHeaderSize]byte, seed uint32, offset, remaining int64) *invalidRecord {
	header := decodeRecordHeader(encoded[:])
	size := int64(paddedSize(int(header.length)))
	available := remaining - recordHeaderSize
	switch {
	case *encoded == [recordHeaderSize]byte{}:
		return &invalidRecord{reason: "record header is all zeros", isZeroed: true}
	case available < 0:
		return &invalidRecord{reason: fmt.Sprintf("record header is truncated after %d bytes", remaining)}
	case header.crc != recordHeaderCRC(seed, offset, encoded[:]):
		return &invalidRecord{reason: "record header checksum mismatch"}
	case size > available:
		return &invalidRecord{reason: fmt.Sprintf("record payload is truncated after %d of %d bytes", available, size)}
	}
	return nil
}

// visitRecord decodes the message in a record whose checksums match, and passes it to visit.
func visitRecord(header recordHeader, payload []byte, offset int64, visit messageFunc) error {
	if header.kind != kindMessage || int64(header.syncedSize) > offset {
		return fmt.Errorf("invalid record with kind %d and synced size %d", header.kind, header.syncedSize)
	}
	m := &raftpb.Message{}
	if err := proto.Unmarshal(payload[:header.length], m); err != nil {
		return fmt.Errorf("cannot decode record: %w", err)
	}
	return visit(m, offset)
}

// findSyncProof searches the range [offset, end) of a segment for a record that was written after
// the segment had been synced beyond offset. It returns the offset of that record, or 0 if there is
// none. The length of the invalid record at offset cannot be trusted, so it tries every aligned
// position.
func findSyncProof(file io.ReaderAt, seed uint32, offset, end int64) (int64, error) {
	in := newRangeReader(file, offset, end)
	for position := offset; position+recordHeaderSize <= end; position += recordAlignment {
		encoded, err := in.Peek(recordHeaderSize)
		if err != nil {
			return 0, err
		}
		header := decodeRecordHeader(encoded)
		coversOffset := header.syncedSize > uint64(offset) && header.syncedSize <= uint64(position)
		if coversOffset && header.crc == recordHeaderCRC(seed, position, encoded) {
			return position, nil
		}
		if _, err := in.Discard(recordAlignment); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// newRangeReader returns a buffered reader for the range [start, end) of a file.
func newRangeReader(file io.ReaderAt, start, end int64) *bufio.Reader {
	size := end - start
	return bufio.NewReaderSize(io.NewSectionReader(file, start, size), int(min(size, readBufferSize)))
}
