package kv

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// MaxItemSize is the maximum combined size of a key and its value, in bytes. The store does not
// enforce this limit. The caller must reject larger writes before proposing them, because
// [WriteSnapshot] fails for a store that contains such an item.
const MaxItemSize = 64 << 20

// MaxKeySize is the maximum size of a key that a node accepts from its clients, in bytes.
const MaxKeySize = 64 << 10

const (
	// snapshotFormat is the value of SnapshotHeader.format in proto/raftlab/kv/v1/command.proto.
	snapshotFormat = 1
	// chunkSnapshotFormat replaces it if there are unfinished commands.
	chunkSnapshotFormat = 2

	// snapshotBatchSize is the target size of a record that holds several items, in bytes. It is large
	// enough to amortize the per-record overhead and small enough to buffer.
	snapshotBatchSize = 64 << 10

	// maxSnapshotRecordSize is the size limit for any record. A record holds either a single item of
	// up to MaxItemSize or several items of up to snapshotBatchSize in total. The slack is for tags,
	// lengths, revisions and the membership in the header.
	maxSnapshotRecordSize = MaxItemSize + snapshotBatchSize
)

// Upper bounds, in bytes, on what a snapshot holds besides items, cached results, chunks and the membership.
const (
	// maxNumberSize is the size of the largest varint with its tag.
	maxNumberSize = 1 + binary.MaxVarintLen64
	// maxRecordOverhead is enough for the length, the tag and all numbers of any one record. The header
	// has the most.
	maxRecordOverhead = 10 * maxNumberSize
)

// maxSnapshotSizeLocked returns an upper bound on the size in bytes of a snapshot of the store.
func (s *Store) maxSnapshotSizeLocked() int64 {
	size := s.usage.bytes + int64(s.membershipSize+s.sessions.resultBytes)
	for i := range s.unfinished {
		size += int64(len(s.unfinished[i].Data))
	}
	// Of two consecutive records of items or of one command, at least one is half full.
	const headerTrailerAndLastItems = 3
	records := 2*size/snapshotBatchSize + int64(headerTrailerAndLastItems+s.sessions.size()+len(s.unfinished))
	return size + records*maxRecordOverhead
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Protobuf tags of the fields of SnapshotRecord.
const (
	tagRecordHeader  = 1<<3 | byte(protowire.BytesType)
	tagRecordItems   = 2<<3 | byte(protowire.BytesType)
	tagRecordTrailer = 3<<3 | byte(protowire.BytesType)
	tagRecordSession = 4<<3 | byte(protowire.BytesType)
	tagRecordChunk   = 5<<3 | byte(protowire.BytesType)
)

// Protobuf tags of the field of SnapshotItems and the fields of KeyValue.
const (
	tagItem = 1<<3 | byte(protowire.BytesType)

	tagItemKey            = 1<<3 | byte(protowire.BytesType)
	tagItemValue          = 2<<3 | byte(protowire.BytesType)
	tagItemVersion        = 3<<3 | byte(protowire.VarintType)
	tagItemCreateRevision = 4<<3 | byte(protowire.VarintType)
	tagItemModRevision    = 5<<3 | byte(protowire.VarintType)
)

// WriteSnapshot serializes v to w. Use a [SnapshotDecoder] to read it back.
//
// A snapshot is a sequence of length-delimited SnapshotRecord messages: a header, the items in key
// order in records of about 64 KiB, the sessions in order of ID, the unfinished commands, and a
// trailer with a CRC-32C checksum. The encoding is deterministic, so equal views produce identical
// bytes on every node.
//
// WriteSnapshot buffers one record at a time, except that it passes large values to w straight from
// the view. It does not block writes to the store. It stops at the first error from w and returns it
// wrapped. It also fails if an item is larger than [MaxItemSize]. In both cases w has received an
// incomplete snapshot.
func WriteSnapshot(w io.Writer, v *View) error {
	s := snapshotWriter{w: w}

	header := &kvv1.SnapshotHeader{
		Format:        snapshotFormat,
		Index:         v.state.Index,
		Term:          v.state.Term,
		Revision:      v.state.Revision,
		Keys:          v.state.Keys,
		Membership:    v.membership,
		ClockNanos:    uint64(v.sessions.clock),
		LastSessionId: v.sessions.lastID,
	}
	if len(v.unfinished) > 0 {
		header.Format = chunkSnapshotFormat
	}
	if err := s.writeRecord(&kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Header{Header: header}}); err != nil {
		return fmt.Errorf("write snapshot header: %w", err)
	}

	if err := s.writeContent(v); err != nil {
		return err
	}

	trailer := &kvv1.SnapshotTrailer{Crc32C: s.crc}
	if err := s.writeRecord(&kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Trailer{Trailer: trailer}}); err != nil {
		return fmt.Errorf("write snapshot trailer: %w", err)
	}
	return nil
}

type snapshotWriter struct {
	w     io.Writer
	crc   uint32 // checksum of all bytes written so far
	batch []byte // the encoded items of the next record
}

// write adds parts to the checksum and writes them.
func (s *snapshotWriter) write(parts ...[]byte) error {
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		s.crc = crc32.Update(s.crc, castagnoli, part)
		if _, err := s.w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// writeRecord writes one record with its length prefix.
func (s *snapshotWriter) writeRecord(m *kvv1.SnapshotRecord) error {
	size := proto.Size(m)
	if size > maxSnapshotRecordSize {
		return tooLargeError("record", uint64(size), maxSnapshotRecordSize)
	}
	prefix := protowire.AppendVarint(nil, uint64(size))
	data, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(prefix, m)
	if err != nil {
		return err
	}
	return s.write(data)
}

// writeContent writes the items, the sessions and the unfinished commands of a view.
func (s *snapshotWriter) writeContent(v *View) error {
	if err := s.writeItems(v.tree); err != nil {
		return fmt.Errorf("write snapshot items: %w", err)
	}
	for sess := range v.sessions.all() {
		m := &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Session{Session: sess.toProto()}}
		if err := s.writeRecord(m); err != nil {
			return fmt.Errorf("write snapshot session %d: %w", sess.id, err)
		}
	}
	for _, command := range v.unfinished {
		if err := s.writeUnfinished(command); err != nil {
			return fmt.Errorf("write unfinished command %d to snapshot: %w", command.ID, err)
		}
	}
	return nil
}

// writeUnfinished writes the beginning of a command, in records of about snapshotBatchSize.
func (s *snapshotWriter) writeUnfinished(command Chunk) error {
	var record []byte
	chunk := command
	for chunk.Data = range slices.Chunk(command.Data, snapshotBatchSize) {
		record = appendChunk(record[:0], tagRecordChunk, chunk)
		if err := s.write(protowire.AppendVarint(nil, uint64(len(record))), record); err != nil {
			return err
		}
		chunk.Offset += uint64(len(chunk.Data))
	}
	return nil
}

// writeItems writes all items of a tree, in records of about snapshotBatchSize.
func (s *snapshotWriter) writeItems(t *tree) error {
	var err error
	t.scan(func(r *record) bool {
		err = s.writeItem(r)
		return err == nil
	})
	if err != nil {
		return err
	}
	return s.flushBatch(nil, nil)
}

// writeItem adds a KeyValue to the batch, in the encoding of proto.Marshal.
func (s *snapshotWriter) writeItem(r *record) error {
	value := r.value()
	if size := len(r.inline) + len(value); size > MaxItemSize {
		return tooLargeError("item", uint64(size), MaxItemSize)
	}
	size := r.encodedSize()
	if len(s.batch)+1+protowire.SizeBytes(size) > snapshotBatchSize {
		if err := s.flushBatch(nil, nil); err != nil {
			return err
		}
	}

	batch := protowire.AppendVarint(append(s.batch, tagItem), uint64(size))
	batch = appendBytesField(batch, tagItemKey, r.inline)
	if len(value) < snapshotBatchSize {
		s.batch = appendRevisions(appendBytesField(batch, tagItemValue, value), r)
		return nil
	}
	// The item has a record to itself, so its value does not have to be copied.
	s.batch = protowire.AppendVarint(append(batch, tagItemValue), uint64(len(value)))
	return s.flushBatch(value, appendRevisions(nil, r))
}

func appendRevisions(dst []byte, r *record) []byte {
	dst = appendVarintField(dst, tagItemVersion, r.version)
	dst = appendVarintField(dst, tagItemCreateRevision, r.createRevision)
	return appendVarintField(dst, tagItemModRevision, r.modRevision)
}

// flushBatch writes the batch as a record, unless it is empty. If the batch ends in the middle of
// an item, value and revisions are the rest of that item.
func (s *snapshotWriter) flushBatch(value, revisions []byte) error {
	batch := s.batch
	if len(batch) == 0 {
		return nil
	}
	s.batch = batch[:0]
	size := len(batch) + len(value) + len(revisions)
	prefix := protowire.AppendVarint(nil, uint64(1+protowire.SizeBytes(size)))
	prefix = protowire.AppendVarint(append(prefix, tagRecordItems), uint64(size))
	return s.write(prefix, batch, value, revisions)
}

func tooLargeError(what string, size, limit uint64) error {
	return fmt.Errorf("%s of %d bytes is too large for a snapshot: the limit is %d bytes", what, size, limit)
}
