package kv

import (
	"fmt"
	"hash/crc32"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	snapshotFormat = 1 // SnapshotHeader.format in proto/raftlab/kv/v1/command.proto

	// snapshotBatchSize is the target size of a record with several items, in bytes. It is
	// large enough to amortize the cost of a record, and small enough to buffer.
	snapshotBatchSize = 64 << 10

	// MaxItemSize is the maximum size of a key with its value in a snapshot, in bytes.
	// The caller must refuse larger writes, or the store can't be sent to another node.
	MaxItemSize = 64 << 20

	// A record has one item of any size, or several items of up to snapshotBatchSize. The
	// rest is room for tags, lengths, revisions and the membership in the header.
	maxSnapshotRecordSize = MaxItemSize + snapshotBatchSize
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Tags of SnapshotRecord.
const (
	tagRecordHeader  = 1<<3 | byte(protowire.BytesType)
	tagRecordItems   = 2<<3 | byte(protowire.BytesType)
	tagRecordTrailer = 3<<3 | byte(protowire.BytesType)
	tagRecordSession = 4<<3 | byte(protowire.BytesType)
)

// WriteSnapshot writes v as length-delimited SnapshotRecords: a header, the items by key
// in records of about 64 KiB, the sessions by id, and a trailer. Equal views give equal
// bytes. It buffers one record at a time.
func WriteSnapshot(w io.Writer, v *View) error {
	s := snapshotWriter{w: w}
	if err := s.message(&kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Header{Header: &kvv1.SnapshotHeader{
		Format: snapshotFormat, Index: v.state.Index, Term: v.state.Term, Revision: v.state.Revision,
		Keys: v.state.Keys, Membership: v.membership,
		ClockNanos: uint64(v.sessions.clock), LastSessionId: v.sessions.last,
	}}}); err != nil {
		return fmt.Errorf("snapshot header: %w", err)
	}
	if err := s.content(v); err != nil {
		return err
	}
	if err := s.message(&kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Trailer{Trailer: &kvv1.SnapshotTrailer{
		Crc32C: s.crc,
	}}}); err != nil {
		return fmt.Errorf("snapshot trailer: %w", err)
	}
	return nil
}

type snapshotWriter struct {
	w   io.Writer
	crc uint32 // of all bytes written
}

func (s *snapshotWriter) message(m *kvv1.SnapshotRecord) error {
	size := proto.Size(m)
	if size > maxSnapshotRecordSize {
		return fmt.Errorf("record of %d bytes, at most %d: too large for a snapshot", size, maxSnapshotRecordSize)
	}
	data, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(protowire.AppendVarint(nil, uint64(size)), m)
	if err != nil {
		return err
	}
	s.crc = crc32.Update(s.crc, castagnoli, data)
	_, err = s.w.Write(data)
	return err
}

// content writes the items and sessions of a view.
func (s *snapshotWriter) content(v *View) error {
	var items []*kvv1.KeyValue
	size := 0
	flush := func() error {
		if len(items) == 0 {
			return nil
		}
		err := s.message(&kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Items{Items: &kvv1.SnapshotItems{Items: items}}})
		items, size = items[:0], 0
		return err
	}
	var err error
	v.tree.scan(func(r *record) bool {
		item := &kvv1.KeyValue{Key: r.inline, Value: r.value(), Version: r.version, CreateRevision: r.createRevision, ModRevision: r.modRevision}
		n := len(item.Key) + len(item.Value)
		if n > MaxItemSize {
			err = fmt.Errorf("item of %d bytes, at most %d: too large for a snapshot", n, MaxItemSize)
			return false
		}
		if n = protowire.SizeBytes(proto.Size(item)) + 1; size+n > snapshotBatchSize {
			err = flush()
		}
		items, size = append(items, item), size+n
		return err == nil
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return fmt.Errorf("snapshot items: %w", err)
	}
	for session := range v.sessions.all() {
		record := &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Session{Session: session.toProto()}}
		if err := s.message(record); err != nil {
			return fmt.Errorf("snapshot session %d: %w", session.id, err)
		}
	}
	return nil
}
