package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var (
	errDecoderFinished = errors.New("snapshot decoder has already finished")
	errMalformedItem   = errors.New("malformed snapshot item: a field is unknown or truncated")
)

// maxReusedBufferSize is the capacity in bytes up to which the decoder reuses the buffer of a
// record. A larger buffer becomes the memory of the value in it.
const maxReusedBufferSize = minSharedValueSize

// SnapshotDecoder rebuilds a [View] from the output of [WriteSnapshot]. Write the snapshot to it in
// chunks of any size, and then call [SnapshotDecoder.Finish].
//
// The decoder buffers at most one record and verifies the snapshot's checksum. The memory that it
// allocates is proportional to the bytes it has received, whatever lengths and counts they announce.
// Errors are sticky: after one, every call returns the same error. A SnapshotDecoder is not safe for
// concurrent use.
type SnapshotDecoder struct {
	partial    []byte // the beginning of the next record, including its length prefix
	received   int    // bytes passed to Write so far
	lastKey    []byte // the key of the latest item
	keys       uint64 // the number of items so far
	discard    bool   // see DiscardItems
	header     *kvv1.SnapshotHeader
	trailer    *kvv1.SnapshotTrailer
	tree       *tree
	allocator  allocator
	sessions   sessionTable
	unfinished unfinishedCommands
	crc        uint32 // checksum of the records before the current one
	err        error
}

// NewSnapshotDecoder returns a decoder for a single snapshot.
func NewSnapshotDecoder() *SnapshotDecoder { return &SnapshotDecoder{tree: newTree()} }

// Write decodes the next chunk of the snapshot. It implements [io.Writer] and does not retain p.
//
// Write fails if the snapshot is malformed, has an unknown format version or does not match its
// checksum. Keys that are not strictly ascending, or not as many as the header says, count as
// malformed. Write then returns n == 0, and the snapshot must be discarded.
func (d *SnapshotDecoder) Write(p []byte) (n int, err error) {
	if d.err == nil {
		d.received += len(p)
		d.err = d.write(p)
	}
	if d.err != nil {
		return 0, d.err
	}
	return len(p), nil
}

// DiscardItems frees the items that have been decoded so far, and makes the decoder keep no further
// ones. It still verifies the whole snapshot. Finish then returns a view whose state is Unloaded, and
// which has a log position and a membership but no items.
func (d *SnapshotDecoder) DiscardItems() {
	if d.discard {
		return
	}
	d.discard = true
	d.tree = newTree()
	d.allocator = allocator{}
	d.lastKey = bytes.Clone(d.lastKey) // it pointed into a record, and is now a buffer
}

func (d *SnapshotDecoder) write(p []byte) error {
	for len(p) > 0 {
		// Decode complete records directly from p.
		for len(d.partial) == 0 {
			size, err := peekRecordSize(p)
			if err != nil {
				return err
			}
			if size == 0 || size > len(p) {
				break
			}
			if err := d.decodeRecord(p[:size], neverShare); err != nil {
				return err
			}
			p = p[size:]
			if len(p) == 0 {
				return nil
			}
		}

		// Buffer the rest of the record or, while its size is unknown, one more byte of its length
		// prefix.
		size, err := peekRecordSize(d.partial)
		if err != nil {
			return err
		}
		n := min(max(size-len(d.partial), 1), len(p))
		d.growPartial(n, size)
		d.partial = append(d.partial, p[:n]...)
		p = p[n:]

		size, err = peekRecordSize(d.partial)
		if err != nil {
			return err
		}
		if size == len(d.partial) {
			if err := d.decodePartial(); err != nil {
				return err
			}
		}
	}
	return nil
}

// growPartial makes room for n more bytes of a record of the given size. It allocates the whole
// record at once if the sender has already sent half as many bytes, so that most large values are
// copied only once and yet a forged length cannot cause a huge allocation.
func (d *SnapshotDecoder) growPartial(n, recordSize int) {
	needed := len(d.partial) + n
	if needed > cap(d.partial) {
		capacity := max(needed, min(recordSize, 2*d.received))
		buf := make([]byte, capacity)
		if capacity > maxReusedBufferSize {
			prefault(buf)
		}
		d.partial = append(buf[:0], d.partial...)
	}
}

// decodePartial decodes the buffered record, which is complete, and empties the buffer.
func (d *SnapshotDecoder) decodePartial() error {
	framed := d.partial
	if cap(framed) > maxReusedBufferSize && !d.discard {
		d.partial = nil
		return d.decodeRecord(framed, cap(framed))
	}
	d.partial = framed[:0]
	return d.decodeRecord(framed, neverShare)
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

// decodeRecord decodes one complete record, which starts with its length prefix. bufferSize is the
// size of the immutable buffer that holds the record, or neverShare if values must be copied.
func (d *SnapshotDecoder) decodeRecord(framed []byte, bufferSize int) error {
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
		err = d.decodeItems(body, bufferSize)
	case tagRecordSession:
		err = d.decodeSession(body)
	case tagRecordChunk:
		err = d.decodeUnfinished(body)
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
	if format := header.GetFormat(); format != snapshotFormat && format != chunkSnapshotFormat {
		return fmt.Errorf("snapshot has unknown format version %d; this build supports versions %d and %d",
			format, snapshotFormat, chunkSnapshotFormat)
	}
	if header.Membership == nil {
		header.Membership = &kvv1.Membership{}
	}
	d.header = header
	d.sessions.clock = int64(header.GetClockNanos())
	d.sessions.lastID = header.GetLastSessionId()
	return nil
}

// decodeItems adds the items of a SnapshotItems message to the tree. It parses them by hand, because
// the generated code would allocate three objects for each.
func (d *SnapshotDecoder) decodeItems(body []byte, bufferSize int) error {
	for len(body) > 0 {
		encoded, n := protowire.ConsumeBytes(body[1:])
		if body[0] != tagItem || n < 0 {
			return errMalformedItem
		}
		body = body[1+n:]

		var item Item
		if err := decodeItem(encoded, &item); err != nil {
			return err
		}
		d.keys++
		if d.keys > 1 && bytes.Compare(d.lastKey, item.Key) >= 0 {
			return fmt.Errorf("malformed snapshot: key %d is not greater than the previous one", d.keys)
		}
		if item.ModRevision > d.header.GetRevision() {
			// The store would take the record for one that no view refers to, and overwrite it in place.
			return fmt.Errorf("malformed snapshot: key %d has revision %d, but the snapshot has revision %d",
				d.keys, item.ModRevision, d.header.GetRevision())
		}
		if d.discard {
			d.lastKey = append(d.lastKey[:0], item.Key...)
			continue
		}

		r := d.allocator.newRecord(item.Key, item.Value, bufferSize)
		r.createRevision = item.CreateRevision
		r.modRevision = item.ModRevision
		r.version = item.Version
		d.tree.load(r)
		d.lastKey = r.inline
	}
	return nil
}

// decodeItem decodes a KeyValue message into item, whose slices then point into encoded.
func decodeItem(encoded []byte, item *Item) error {
	for len(encoded) > 0 {
		n := -1
		switch field := encoded[1:]; encoded[0] {
		case tagItemKey:
			item.Key, n = protowire.ConsumeBytes(field)
		case tagItemValue:
			item.Value, n = protowire.ConsumeBytes(field)
		case tagItemVersion:
			item.Version, n = protowire.ConsumeVarint(field)
		case tagItemCreateRevision:
			item.CreateRevision, n = protowire.ConsumeVarint(field)
		case tagItemModRevision:
			item.ModRevision, n = protowire.ConsumeVarint(field)
		}
		if n < 0 {
			return errMalformedItem
		}
		encoded = encoded[1+n:]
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

func (d *SnapshotDecoder) decodeUnfinished(body []byte) error {
	chunk, err := decodeChunk(body)
	switch {
	case err != nil:
		return err
	case d.header.GetFormat() != chunkSnapshotFormat:
		return errors.New("malformed snapshot: its format version allows no unfinished commands")
	case chunk.Offset+uint64(len(chunk.Data)) == chunk.Size:
		return fmt.Errorf("malformed snapshot: command %d is not unfinished", chunk.ID)
	}
	_, err = d.unfinished.add(chunk, 0) // the announced size must not cause an allocation
	return err
}

func (d *SnapshotDecoder) decodeTrailer(body []byte) error {
	trailer := &kvv1.SnapshotTrailer{}
	if err := proto.Unmarshal(body, trailer); err != nil {
		return fmt.Errorf("malformed snapshot trailer: %w", err)
	}
	if trailer.GetCrc32C() != d.crc {
		return fmt.Errorf("snapshot checksum mismatch: expected %08x, computed %08x", trailer.GetCrc32C(), d.crc)
	}
	if d.keys != d.header.GetKeys() {
		return fmt.Errorf("malformed snapshot: it has %d keys, but its header says %d", d.keys, d.header.GetKeys())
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
		d.err = fmt.Errorf("snapshot is truncated after %d keys", d.keys)
		return nil, d.err
	}
	if len(d.partial) > 0 {
		d.err = fmt.Errorf("malformed snapshot: %d bytes after the trailer", len(d.partial))
		return nil, d.err
	}

	d.err = errDecoderFinished
	d.tree.finishLoad()
	return &View{
		tree:        d.tree,
		sessions:    d.sessions,
		unfinished:  d.unfinished,
		membership:  d.header.GetMembership(),
		openRecords: d.allocator.openRecords(),
		state: State{
			Revision: d.header.GetRevision(),
			Index:    d.header.GetIndex(),
			Term:     d.header.GetTerm(),
			Keys:     d.header.GetKeys(),
			Unloaded: d.discard,
		},
	}, nil
}
