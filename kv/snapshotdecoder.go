package kv

import (
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// SnapshotDecoder builds a View from the output of WriteSnapshot. Its checksum protects the
// content. It accepts pieces of any size and buffers one record at most. After an error, all further calls return the
// same error. Not safe for concurrent use.
type SnapshotDecoder struct {
	partial []byte // start of the next record, with its length prefix
	header  *kvv1.SnapshotHeader
	trailer *kvv1.SnapshotTrailer
	tree    tree
	records allocator
	client  sessionTable
	crc     uint32 // of the records before the current one
	err     error
}

// NewSnapshotDecoder returns a decoder for one snapshot.
func NewSnapshotDecoder() *SnapshotDecoder { return &SnapshotDecoder{tree: newTree()} }

// Write decodes the next bytes of the snapshot. It does not keep p. After an error the
// snapshot is useless, and n is 0.
func (d *SnapshotDecoder) Write(p []byte) (n int, err error) {
	if d.err == nil {
		d.err = d.write(p)
	}
	if d.err != nil {
		return 0, d.err
	}
	return len(p), nil
}

func (d *SnapshotDecoder) write(p []byte) error {
	for len(p) > 0 {
		// Decode complete records without copying them.
		for len(d.partial) == 0 {
			size, err := recordSize(p)
			if err != nil {
				return err
			}
			if size == 0 || size > len(p) {
				break
			}
			if err := d.record(p[:size]); err != nil {
				return err
			}
			if p = p[size:]; len(p) == 0 {
				return nil
			}
		}
		// Buffer the rest of the record, or the next byte of its length. The buffer grows
		// with the data that arrives, not with a length that the data claims.
		size, err := recordSize(d.partial)
		if err != nil {
			return err
		}
		take := min(max(size-len(d.partial), 1), len(p))
		d.partial = append(d.partial, p[:take]...)
		p = p[take:]
		if size, err = recordSize(d.partial); err != nil {
			return err
		}
		if size == len(d.partial) {
			if err := d.record(d.partial); err != nil {
				return err
			}
			d.partial = d.partial[:0]
			if cap(d.partial) > 4*snapshotBatchSize {
				d.partial = nil
			}
		}
	}
	return nil
}

// recordSize returns the size of the first record in b, with its length prefix. It
// returns 0 if b is too short to tell.
func recordSize(b []byte) (int, error) {
	length, n := protowire.ConsumeVarint(b)
	switch {
	case n < 0 && len(b) >= 10:
		return 0, errors.New("malformed snapshot: a length of more than 10 bytes")
	case n < 0:
		return 0, nil
	case length == 0:
		return 0, errors.New("malformed snapshot: an empty record")
	case length > maxSnapshotRecordSize:
		return 0, fmt.Errorf("record of %d bytes, at most %d: too large for a snapshot", length, maxSnapshotRecordSize)
	}
	return n + int(length), nil
}

// record decodes one complete record with its length prefix.
func (d *SnapshotDecoder) record(framed []byte) error {
	if d.trailer != nil {
		return errors.New("malformed snapshot: a record after the trailer")
	}
	_, n := protowire.ConsumeVarint(framed)
	tag := framed[n]
	body, m := protowire.ConsumeBytes(framed[n+1:])
	if m < 0 {
		return fmt.Errorf("malformed snapshot record: %w", protowire.ParseError(m))
	}
	if n+1+m != len(framed) {
		return errors.New("malformed snapshot record: more than one field")
	}
	if (d.header == nil) != (tag == tagRecordHeader) {
		return errors.New("malformed snapshot: the first record, and no other, must be a header")
	}
	var err error
	switch tag {
	case tagRecordHeader:
		err = d.takeHeader(body)
	case tagRecordItems:
		err = d.takeItems(body)
	case tagRecordSession:
		err = d.takeSession(body)
	case tagRecordTrailer:
		err = d.takeTrailer(body)
	default:
		// Skipping the record could lose data. A program that adds a kind must raise the
		// format version.
		err = errors.New("malformed snapshot: unknown kind of record")
	}
	d.crc = crc32.Update(d.crc, castagnoli, framed)
	return err
}

func (d *SnapshotDecoder) takeHeader(body []byte) error {
	h := &kvv1.SnapshotHeader{}
	if err := proto.Unmarshal(body, h); err != nil {
		return fmt.Errorf("malformed snapshot header: %w", err)
	}
	if h.GetFormat() != snapshotFormat {
		return fmt.Errorf("snapshot: unknown format version %d, this program knows %d", h.GetFormat(), snapshotFormat)
	}
	if h.Membership == nil {
		h.Membership = &kvv1.Membership{}
	}
	d.header = h
	d.client.clock, d.client.last = int64(h.GetClockNanos()), h.GetLastSessionId()
	return nil
}

func (d *SnapshotDecoder) takeItems(body []byte) error {
	m := &kvv1.SnapshotItems{}
	if err := proto.Unmarshal(body, m); err != nil {
		return fmt.Errorf("malformed snapshot items: %w", err)
	}
	for _, item := range m.GetItems() {
		r := d.records.record(item.Key, item.Value, notShared)
		r.createRevision, r.modRevision, r.version = item.CreateRevision, item.ModRevision, item.Version
		d.tree.load(r)
	}
	return nil
}

func (d *SnapshotDecoder) takeSession(body []byte) error {
	m := &kvv1.Session{}
	if err := proto.Unmarshal(body, m); err != nil {
		return fmt.Errorf("malformed snapshot session: %w", err)
	}
	d.client.byID.Load(m.GetId(), sessionFromProto(m))
	return nil
}

func (d *SnapshotDecoder) takeTrailer(body []byte) error {
	t := &kvv1.SnapshotTrailer{}
	if err := proto.Unmarshal(body, t); err != nil {
		return fmt.Errorf("malformed snapshot trailer: %w", err)
	}
	if t.GetCrc32C() != d.crc {
		return fmt.Errorf("snapshot checksum mismatch: trailer says %08x, bytes have %08x", t.GetCrc32C(), d.crc)
	}
	d.trailer = t
	return nil
}

// Finish returns the view if the snapshot is complete and consistent. The decoder can't
// be used again.
func (d *SnapshotDecoder) Finish() (*View, error) {
	if d.err != nil {
		return nil, d.err
	}
	if d.trailer == nil {
		d.err = fmt.Errorf("snapshot is truncated: it ends after %d keys", d.tree.size())
		return nil, d.err
	}
	if len(d.partial) > 0 {
		d.err = fmt.Errorf("malformed snapshot: %d bytes after the trailer", len(d.partial))
		return nil, d.err
	}
	v := &View{
		tree:       d.tree,
		sessions:   d.client,
		membership: d.header.GetMembership(),
		state: State{
			Revision: d.header.GetRevision(), Index: d.header.GetIndex(), Term: d.header.GetTerm(), Keys: d.header.GetKeys(),
		},
	}
	d.err = errDecoderFinished
	return v, nil
}

var errDecoderFinished = errors.New("snapshot decoder is finished")
