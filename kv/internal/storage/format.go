package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A journal consists of segments: the files journal-0000000001 and so on. New records go
// to the last one. A file without a durable header and first record has the suffix .tmp.
// This includes spares, which are released files that will be overwritten.
//
// A segment is a header followed by records. Numbers are little endian, and checksums are
// CRC-32C:
//
//	header: magic "raftlogj" | format u32 | crc u32 | incarnation u64 | number u64 | previous u64
//	record: crc u32 | length u32 | synced u64 | payload crc u32 | kind u8 | 0 0 0 | payload | zeros up to 8 bytes
//
// The crc of the header covers its other fields. The crc of a record covers the rest of
// its head. Its seed is the crc of the segment header and the offset of the record, so a
// record is valid only in its original place. The payload crc includes the zeros.
//
// synced is the durable size of the segment when the record was written. It distinguishes
// a power cut from later damage. A power cut may damage a record and leave a later one
// intact, if both belong to an fsync that never finished; recovery then drops both. If a
// later record says that the damaged one was durable, the disk has lost data, and
// recovery refuses the journal. Pebble's WAL sync format uses the same idea.
//
// previous is the final, durable size of the previous segment. An end record may follow
// there; it proves that this segment existed. The space after the last record contains
// zeros or the old content of a spare.
const (
	segmentMagic      = "raftlogj"
	segmentHeaderSize = 40
	recordHeaderSize  = 24
	recordAlign       = 8

	kindMessage = 1 // the payload is a raftpb.Message: see appendMessage
	kindEnd     = 2 // no payload

	// maxPayload is the maximum length of an aligned payload.
	maxPayload = math.MaxUint32 &^ (recordAlign - 1)
)

const segmentPrefix = "journal-"

func segmentName(number uint64) string { return fmt.Sprintf("%s%010d", segmentPrefix, number) }

func appendSegmentHeader(b []byte, incarnation, number uint64, previous int64) []byte {
	start := len(b)
	b = append(b, segmentMagic...)
	b = binary.LittleEndian.AppendUint32(b, FormatVersion)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = binary.LittleEndian.AppendUint64(b, incarnation)
	b = binary.LittleEndian.AppendUint64(b, number)
	b = binary.LittleEndian.AppendUint64(b, uint64(previous))
	binary.LittleEndian.PutUint32(b[start+12:], segmentHeaderCRC(b[start:]))
	return b
}

func segmentHeaderCRC(h []byte) uint32 {
	return crc32.Update(crc32.Checksum(h[:12], castagnoli), castagnoli, h[16:segmentHeaderSize])
}

// recordCRC returns the checksum of a record's head. It differs for any other seed or
// offset.
func recordCRC(seed uint32, offset int64, head []byte) uint32 {
	return crc32.Update(seed^uint32(offset/recordAlign), castagnoli, head[4:recordHeaderSize])
}

func align(n int) int { return (n + recordAlign - 1) &^ (recordAlign - 1) }

// appendRecord appends the record of a message at an offset. A nil message makes an end
// record.
func appendRecord(b []byte, seed uint32, offset, synced int64, m *raftpb.Message) ([]byte, error) {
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
	if length > maxPayload {
		return b[:start], fmt.Errorf("message of %d bytes exceeds the %d of a journal record", length, uint32(maxPayload))
	}
	b = append(b, zeros[:align(length)-length]...)
	head := b[start:]
	binary.LittleEndian.PutUint32(head[4:], uint32(length))
	binary.LittleEndian.PutUint64(head[8:], uint64(synced))
	binary.LittleEndian.PutUint32(head[16:], crc32.Checksum(head[recordHeaderSize:], castagnoli))
	head[20] = kind
	binary.LittleEndian.PutUint32(head, recordCRC(seed, offset, head))
	return b, nil
}

// appendMessage encodes the durable parts of a raftpb.Message: term, vote, commit,
// entries, and snapshot metadata. In the first record of a segment, Index and LogTerm
// identify the last entry before it.
func appendMessage(b []byte, m *raftpb.Message) ([]byte, error) {
	durable := &raftpb.Message{
		Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Entries: m.GetEntries(), Commit: m.Commit,
		Vote: m.Vote,
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		durable.Snapshot = &raftpb.Snapshot{Metadata: meta}
	}
	return proto.MarshalOptions{}.MarshalAppend(b, durable)
}

// head is the decoded head of a record.
type head struct {
	crc, length, payload uint32
	synced               uint64
	kind                 byte
}

func parseHead(b []byte) head {
	return head{
		crc: binary.LittleEndian.Uint32(b), length: binary.LittleEndian.Uint32(b[4:]),
		synced: binary.LittleEndian.Uint64(b[8:]), payload: binary.LittleEndian.Uint32(b[16:]), kind: b[20],
	}
}
