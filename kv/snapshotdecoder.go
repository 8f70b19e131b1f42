package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var errDecoderFinished = errors.New("snapshot decoder has already finished")

// SnapshotDecoder rebuilds a [View] from the output of [WriteSnapshot]. Write the snapshot to it in
// chunks of any size, and then call [SnapshotDecoder.Finish].
//
// The decoder buffers at most one record and verifies the snapshot's checksum. Errors are sticky:
// after one, every call returns the same error. A SnapshotDecoder is not safe for concurrent use.
type SnapshotDecoder struct {
	partial   []byte // the beginning of the next record, including its length prefix
	header    *kvv1.SnapshotHeader
	trailer   *kvv1.SnapshotTrailer
	tree      tree
	allocator allocator
	sessions  sessionTable
	crc       uint32 // checksum of the records before the current one
	err       error
}

// NewSnapshotDecoder returns a decoder for a single snapshot.
func NewSnapshotDecoder() *SnapshotDecoder { return &SnapshotDecoder{tree: newTree()} }

// Write decodes the next chunk of the snapshot. It implements [io.Writer] and does not retain p.
//
// Write fails if the snapshot is malformed, has an unknown format version or does not match its
// checksum. It then returns n == 0, and the snapshot must be discarded.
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
		// Fast path: decode complete records directly from p.
		for len(d.partial) == 0 {
			size, err := peekRecordSize(p)
			if err != nil {
				return err
			}
			if size == 0 || size > len(p) {
				break
			}
			if err := d.decodeRecord(p[:size]); err != nil {
				return err
			}
			p = p[size:]
			if len(p) == 0 {
				return nil
			}
		}

		// Buffer the rest of the record or, while its size is unknown, one more byte of its length
		// prefix. The buffer only grows as data arrives, so a forged length cannot cause a huge
		// allocation.
		size, err := peekRecordSize(d.partial)
		if err != nil {
			return err
		}
		n := min(max(size-len(d.partial), 1), len(p))
		d.partial = append(d.partial, p[:n]...)
		p = p[n:]

		size, err = peekRecordSize(d.partial)
		if err != nil {
			return err
		}
		if size == len(d.partial) {
			if err := d.decodeRecord(d.partial); err != nil {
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

// peekRecordSize returns the size of the first record in b, including its length prefix. It returns
// 0 if b does not yet contain the whole prefix.
func peekRecordSize(b []byte) (int, error) {
	length, n := protowire.ConsumeVarint(b)
	switch {
	case n < 0 && len(b) >= binary.MaxVarintLen64:
		return 0, errors.New("malformed snapshot: length prefix is longer than 10 bytes")
	case n < 0:
		return 0, nil
	case length == 0:
		return 0, errors.New("malformed snapshot: empty record")
	case length > maxSnapshotRecordSize:
		return 0, tooLargeError("record", length, maxSnapshotRecordSize)
	}
	return n + int(length), nil
}

// decodeRecord decodes one complete record, which starts with its length prefix.
func (d *SnapshotDecoder) decodeRecord(framed []byte) error {
	if d.trailer != nil {
		return errors.New("malformed snapshot: record after the trailer")
	}
	_, prefixSize := protowire.ConsumeVarint(framed)
	tag := framed[prefixSize]
	body, fieldSize := protowire.ConsumeBytes(framed[prefixSize+1:])
	if fieldSize < 0 {
		return fmt.Errorf("malformed snapshot record: %w", protowire.ParseError(fieldSize))
	}
	if prefixSize+1+fieldSize != len(framed) {
		return errors.New("malformed snapshot record: more than one field")
	}
	if isFirst := d.header == nil; isFirst != (tag == tagRecordHeader) {
		return errors.New("malformed snapshot: it must start with a header and contain only one")
	}

	var err error
	switch tag {
	case tagRecordHeader:
		err = d.decodeHeader(body)
	case tagRecordItems:
		err = d.decodeItems(body)
	case tagRecordSession:
		err = d.decodeSession(body)
	case tagRecordTrailer:
		err = d.decodeTrailer(body)
	default:
		// Skipping the record could lose data. Adding a kind of record requires a new format version.
		err = errors.New("malformed snapshot: unknown kind of record")
	}
	d.crc = crc32.Update(d.crc, castagnoli, framed)
	return err
}

func (d *SnapshotDecoder) decodeHeader(body []byte) error {
	header := &kvv1.SnapshotHeader{}
	if err := proto.Unmarshal(body, header); err != nil {
		return fmt.Errorf("malformed snapshot header: %w", err)
	}
	if format := header.GetFormat(); format != snapshotFormat {
		return fmt.Errorf("snapshot has unknown format version %d; this build supports version %d", format, snapshotFormat)
	}
	if header.Membership == nil {
		header.Membership = &kvv1.Membership{}
	}
	d.header = header
	d.sessions.clock = int64(header.GetClockNanos())
	d.sessions.lastID = header.GetLastSessionId()
	return nil
}

func (d *SnapshotDecoder) decodeItems(body []byte) error {
	m := &kvv1.SnapshotItems{}
	if err := proto.Unmarshal(body, m); err != nil {
		return fmt.Errorf("malformed snapshot items: %w", err)
	}
	for _, item := range m.GetItems() {
		r := d.allocator.newRecord(item.Key, item.Value, neverShare)
		r.createRevision = item.CreateRevision
		r.modRevision = item.ModRevision
		r.version = item.Version
		d.tree.load(r)
	}
	return nil
}

func (d *SnapshotDecoder) decodeSession(body []byte) error {
	m := &kvv1.Session{}
	if err := proto.Unmarshal(body, m); err != nil {
		return fmt.Errorf("malformed snapshot session: %w", err)
	}
	d.sessions.byID.Load(m.GetId(), sessionFromProto(m))
	return nil
}

func (d *SnapshotDecoder) decodeTrailer(body []byte) error {
	trailer := &kvv1.SnapshotTrailer{}
	if err := proto.Unmarshal(body, trailer); err != nil {
		return fmt.Errorf("malformed snapshot trailer: %w", err)
	}
	if trailer.GetCrc32C() != d.crc {
		return fmt.Errorf("snapshot checksum mismatch: expected %08x, computed %08x", trailer.GetCrc32C(), d.crc)
	}
	d.trailer = trailer
	return nil
}

// Finish returns the decoded view. It fails if an earlier Write failed, if the snapshot is
// truncated, or if it is followed by extra bytes. The decoder cannot be used afterward.
func (d *SnapshotDecoder) Finish() (*View, error) {
	if d.err != nil {
		return nil, d.err
	}
	if d.trailer == nil {
		d.err = fmt.Errorf("snapshot is truncated after %d keys", d.tree.size())
		return nil, d.err
	}
	if len(d.partial) > 0 {
		d.err = fmt.Errorf("malformed snapshot: %d bytes after the trailer", len(d.partial))
		return nil, d.err
	}

	d.err = errDecoderFinished
	return &View{
		tree:       d.tree,
		sessions:   d.sessions,
		membership: d.header.GetMembership(),
		state: State{
			Revision: d.header.GetRevision(),
			Index:    d.header.GetIndex(),
			Term:     d.header.GetTerm(),
			Keys:     d.header.GetKeys(),
		},
	}, nil
}
