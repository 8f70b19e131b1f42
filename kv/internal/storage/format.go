package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// FormatVersion is the version of the on-disk format. It covers the layout of the data directory,
// all files in it, and the encoding of the Raft entries in those files.
const FormatVersion = 3

// Constants of the WAL format, which the package comment describes.
const (
	segmentPrefix     = "journal-"
	segmentMagic      = "raftlogj"
	segmentHeaderSize = 40
	recordHeaderSize  = 24
	recordAlignment   = 8

	kindMessage = 1 // the payload is a raftpb.Message; see appendMessage
	kindEnd     = 2 // there is no payload

	// maxPayloadSize is the largest payload whose padded length fits into the length field.
	maxPayloadSize = math.MaxUint32 &^ (recordAlignment - 1)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func segmentName(number uint64) string { return fmt.Sprintf("%s%010d", segmentPrefix, number) }

// A segmentHeader is the decoded header of a segment.
type segmentHeader struct {
	magic       string
	version     uint32
	crc         uint32
	incarnation uint64
	number      uint64
	prevSize    int64
}

func appendSegmentHeader(b []byte, incarnation, number uint64, prevSize int64) []byte {
	start := len(b)
	b = append(b, segmentMagic...)
	b = binary.LittleEndian.AppendUint32(b, FormatVersion)
	b = binary.LittleEndian.AppendUint32(b, 0) // the CRC, which is filled in below
	b = binary.LittleEndian.AppendUint64(b, incarnation)
	b = binary.LittleEndian.AppendUint64(b, number)
	b = binary.LittleEndian.AppendUint64(b, uint64(prevSize))
	binary.LittleEndian.PutUint32(b[start+12:], segmentHeaderCRC(b[start:]))
	return b
}

func decodeSegmentHeader(b []byte) segmentHeader {
	return segmentHeader{
		magic:       string(b[:8]),
		version:     binary.LittleEndian.Uint32(b[8:]),
		crc:         binary.LittleEndian.Uint32(b[12:]),
		incarnation: binary.LittleEndian.Uint64(b[16:]),
		number:      binary.LittleEndian.Uint64(b[24:]),
		prevSize:    int64(binary.LittleEndian.Uint64(b[32:])),
	}
}

// segmentHeaderCRC returns the checksum of an encoded segment header, skipping its CRC field.
func segmentHeaderCRC(header []byte) uint32 {
	return crc32.Update(crc32.Checksum(header[:12], castagnoli), castagnoli, header[16:segmentHeaderSize])
}

// A recordHeader is the decoded header of a record.
type recordHeader struct {
	crc        uint32
	length     uint32
	syncedSize uint64
	payloadCRC uint32
	kind       byte
}

// appendRecord appends a record for m, or an end record if m is nil. The record must be written at
// offset in the segment whose header has the checksum seed. syncedSize is the segment's current
// durable size.
func appendRecord(b []byte, seed uint32, offset, syncedSize int64, m *raftpb.Message) ([]byte, error) {
	start := len(b)
	var zeros [recordHeaderSize]byte
	b = append(b, zeros[:]...)

	kind := byte(kindEnd)
	if m != nil {
		kind = kindMessage
		var err error
		if b, err = appendMessage(b, m); err != nil {
			return b[:start], err
		}
	}
	length := len(b) - start - recordHeaderSize
	if length > maxPayloadSize {
		return b[:start], fmt.Errorf("message of %d bytes exceeds the limit of %d bytes for a WAL record",
			length, uint32(maxPayloadSize))
	}
	b = append(b, zeros[:paddedSize(length)-length]...)

	record := b[start:]
	binary.LittleEndian.PutUint32(record[4:], uint32(length))
	binary.LittleEndian.PutUint64(record[8:], uint64(syncedSize))
	binary.LittleEndian.PutUint32(record[16:], crc32.Checksum(record[recordHeaderSize:], castagnoli))
	record[20] = kind
	binary.LittleEndian.PutUint32(record, recordHeaderCRC(seed, offset, record))
	return b, nil
}

func decodeRecordHeader(b []byte) recordHeader {
	return recordHeader{
		crc:        binary.LittleEndian.Uint32(b),
		length:     binary.LittleEndian.Uint32(b[4:]),
		syncedSize: binary.LittleEndian.Uint64(b[8:]),
		payloadCRC: binary.LittleEndian.Uint32(b[16:]),
		kind:       b[20],
	}
}

// recordHeaderCRC returns the checksum of an encoded record header. It depends on the segment's
// seed and the record's offset, so that a record is valid only in its original place.
func recordHeaderCRC(seed uint32, offset int64, header []byte) uint32 {
	return crc32.Update(seed^uint32(offset/recordAlignment), castagnoli, header[4:recordHeaderSize])
}

// paddedSize rounds a payload length up to a multiple of recordAlignment.
func paddedSize(length int) int { return (length + recordAlignment - 1) &^ (recordAlignment - 1) }

// appendMessage encodes the parts of m that must be durable: the term, vote and commit index, the
// entries, and the snapshot metadata. In the first record of a segment, Index and LogTerm identify
// the last entry before the segment.
func appendMessage(b []byte, m *raftpb.Message) ([]byte, error) {
	durable := &raftpb.Message{
		Term:    m.Term,
		Vote:    m.Vote,
		Commit:  m.Commit,
		Index:   m.Index,
		LogTerm: m.LogTerm,
		Entries: m.GetEntries(),
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		durable.Snapshot = &raftpb.Snapshot{Metadata: meta}
	}
	return proto.MarshalOptions{}.MarshalAppend(b, durable)
}
