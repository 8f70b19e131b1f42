package storage

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A replay restores the log and the state of the journal from its segments.
type replay struct {
	journal *wal
	log     *Memory

	// The log starts after a released segment. Later entries may replace some of that
	// segment's entries. They restart the log at a base with an unknown term, which is
	// safe: the snapshot that allowed the release follows later in the journal.
	released bool

	reason string // why the last segment ends where it does
}

// A segmentFile is an open segment during recovery.
type segmentFile struct {
	segment
	File
	path     string
	seed     uint32
	previous int64
}

func (r *replay) read(numbers []uint64) (err error) {
	j := r.journal
	if len(numbers) == 0 {
		return fmt.Errorf("%s is %w: it has no journal: %s", j.dir, ErrCorrupt, giveUp)
	}
	for i, n := range numbers {
		if want := numbers[0] + uint64(i); n != want {
			return missing(j.path(want))
		}
	}
	files := make([]*segmentFile, 0, len(numbers))
	defer func() {
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
	}()
	for _, n := range numbers {
		f, err := j.openForRead(n)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	for i, f := range files {
		var next *segmentFile
		if i+1 < len(files) {
			next = files[i+1]
		}
		if err := r.segment(f, next, i == 0); err != nil {
			return err
		}
	}
	if j.term != 0 || j.commit != 0 {
		return r.log.Append(nil, &raftpb.HardState{Term: new(j.term), Vote: new(j.vote), Commit: new(j.commit)})
	}
	return nil
}

func missing(path string) error {
	return fmt.Errorf("%s is missing: %w: %s", path, ErrCorrupt, giveUp)
}

func damaged(path string, offset int64, reason string) error {
	return fmt.Errorf("%s is %w at offset %d: %s: %s", path, ErrCorrupt, offset, reason, giveUp)
}

func (j *wal) openForRead(number uint64) (*segmentFile, error) {
	path := j.path(number)
	f, err := j.fs.Open(path)
	if err != nil {
		return nil, err
	}
	s := &segmentFile{segment: segment{number: number}, File: f, path: path}
	if err := s.readHeader(j.incarnation); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func (s *segmentFile) readHeader(incarnation uint64) error {
	var err error
	if s.length, err = s.Size(); err != nil {
		return err
	}
	if s.length < segmentHeaderSize {
		return damaged(s.path, 0, fmt.Sprintf("its header is cut off after %d bytes", s.length))
	}
	var h [segmentHeaderSize]byte
	if _, err := s.ReadAt(h[:], 0); err != nil {
		return err
	}
	s.seed = segmentHeaderCRC(h[:])
	s.previous = int64(binary.LittleEndian.Uint64(h[32:]))
	switch {
	case string(h[:8]) != segmentMagic:
		return damaged(s.path, 0, "its header is not a journal's")
	case binary.LittleEndian.Uint32(h[12:]) != s.seed:
		return damaged(s.path, 0, "checksum mismatch of its header")
	case binary.LittleEndian.Uint32(h[8:]) != FormatVersion:
		return fmt.Errorf("%s: format %d, this program knows only %d: use a newer program", s.path,
			binary.LittleEndian.Uint32(h[8:]), FormatVersion)
	case binary.LittleEndian.Uint64(h[16:]) != incarnation:
		return fmt.Errorf("%s: it belongs to another data folder: give each node a folder of its own", s.path)
	case binary.LittleEndian.Uint64(h[24:]) != s.number:
		return fmt.Errorf("%s: its header says segment %d: %s", s.path, binary.LittleEndian.Uint64(h[24:]), giveUp)
	}
	return nil
}

// segment replays one file. Its content was durable before the next file was created.
func (r *replay) segment(f, next *segmentFile, first bool) error {
	end := f.length
	if next != nil {
		end = next.previous
		if f.length < end || end < segmentHeaderSize {
			return damaged(f.path, f.length, fmt.Sprintf("the file has %d bytes, but the next segment says %d", f.length, end))
		}
	}
	r.journal.segments = append(r.journal.segments, f.segment)
	r.journal.seed = f.seed
	s := scan(f, f.seed, end, func(m *raftpb.Message, at int64) error { return r.apply(m, at, first) })
	r.journal.current().size, r.journal.current().known = s.offset, s.synced
	switch {
	case s.err != nil:
		return fmt.Errorf("%s: %w", f.path, s.err)
	case s.offset == segmentHeaderSize && s.reason == "":
		return damaged(f.path, s.offset, "its first record is missing")
	case s.ended && next == nil:
		return missing(r.journal.path(f.number + 1))
	case s.ended:
		return damaged(f.path, s.offset, fmt.Sprintf("the segment ends here, but the next one says that it has %d bytes",
			end))
	case s.reason == "":
	case s.refused:
		return damaged(f.path, s.offset, s.reason)
	case next != nil:
		return damaged(f.path, s.offset, s.reason+", but a segment follows")
	case s.offset == segmentHeaderSize:
		return damaged(f.path, s.offset, s.reason)
	default:
		claim, err := evidence(f, f.seed, s.offset, f.length)
		if err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		if claim > 0 {
			return damaged(f.path, s.offset, fmt.Sprintf("%s, but a record at %d says it was durable", s.reason, claim))
		}
		r.reason = s.reason
	}
	return nil
}

// apply replays the record at an offset.
func (r *replay) apply(m *raftpb.Message, at int64, first bool) error {
	j := r.journal
	if at == segmentHeaderSize {
		if first {
			j.baseIndex, j.lastIndex, j.lastTerm = m.GetIndex(), m.GetIndex(), m.GetLogTerm()
			r.log.base, r.log.term = m.GetIndex(), m.GetLogTerm()
			r.released = m.GetIndex() > 0
		}
		if m.GetIndex() != j.lastIndex || m.GetLogTerm() != j.lastTerm {
			return fmt.Errorf("the segment continues from index %d term %d, but the log ends at index %d term %d",
				m.GetIndex(), m.GetLogTerm(), j.lastIndex, j.lastTerm)
		}
	}
	if es := m.GetEntries(); r.released && m.GetSnapshot() == nil && len(es) > 0 && es[0].GetIndex() <= j.baseIndex {
		j.baseIndex, j.lastIndex = es[0].GetIndex()-1, es[0].GetIndex()-1
		r.log.entries, r.log.bytes, r.log.base, r.log.term = nil, 0, j.baseIndex, 0
	}
	if err := j.validate(m); err != nil {
		return err
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		r.released = false
		r.log.Restore(meta)
	}
	if err := r.log.Append(m.GetEntries(), nil); err != nil {
		return err
	}
	j.adopt(m)
	return nil
}

func reader(file io.ReaderAt, from, to int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(file, from, to-from), int(min(to-from, 256<<10)))
}

// zeros is the usual reason: unused space after the last record.
const zeros = "zeros"

// scanned describes the valid part of a segment.
type scanned struct {
	offset  int64  // where it ends
	synced  int64  // durable size according to its last record
	ended   bool   // an end record follows
	reason  string // why it ends early; empty if it does not
	refused bool   // the next record is intact, but its content is invalid
	err     error  // read error
}

// scan calls f with each message of a segment and its offset. It allocates no more memory
// than the size of the file.
func scan(file io.ReaderAt, seed uint32, end int64, f func(*raftpb.Message, int64) error) scanned {
	s := scanned{offset: segmentHeaderSize}
	in := reader(file, segmentHeaderSize, end)
	var payload []byte
	for left := end - s.offset; left > 0; left = end - s.offset {
		var head [recordHeaderSize]byte
		if _, s.err = io.ReadFull(in, head[:min(left, recordHeaderSize)]); s.err != nil {
			return s
		}
		h := parseHead(head[:])
		size := int64(align(int(h.length)))
		switch {
		case head == [recordHeaderSize]byte{}:
			s.reason = zeros
		case left < recordHeaderSize:
			s.reason = fmt.Sprintf("%d bytes, less than the head of a record", left)
		case h.crc != recordCRC(seed, s.offset, head[:]):
			s.reason = "checksum mismatch of a record's head"
		case size > left-recordHeaderSize:
			s.reason = fmt.Sprintf("a record of %d bytes, but only %d are left", size, left-recordHeaderSize)
		}
		if s.reason != "" {
			return s
		}
		payload = slices.Grow(payload[:0], int(size))[:size]
		if _, s.err = io.ReadFull(in, payload); s.err != nil {
			return s
		}
		if crc32.Checksum(payload, castagnoli) != h.payload {
			s.reason = "checksum mismatch of a record"
			return s
		}
		if h.kind == kindEnd {
			s.ended = true
			return s
		}
		if err := deliver(h, payload, s.offset, f); err != nil {
			s.reason, s.refused = err.Error(), true
			return s
		}
		s.offset += recordHeaderSize + size
		s.synced = int64(h.synced)
	}
	return s
}

func deliver(h head, payload []byte, offset int64, f func(*raftpb.Message, int64) error) error {
	if h.kind != kindMessage || int64(h.synced) > offset {
		return fmt.Errorf("a record of kind %d, durable up to %d", h.kind, h.synced)
	}
	m := &raftpb.Message{}
	if err := proto.Unmarshal(payload[:h.length], m); err != nil {
		return fmt.Errorf("a record that can't be decoded: %w", err)
	}
	return f(m, offset)
}

// evidence returns the offset of a record that proves that the segment was durable beyond
// offset, or 0.
func evidence(file io.ReaderAt, seed uint32, offset, end int64) (int64, error) {
	in := reader(file, offset, end)
	for at := offset; at+recordHeaderSize <= end; at += recordAlign {
		b, err := in.Peek(recordHeaderSize)
		if err != nil {
			return 0, err
		}
		h := parseHead(b)
		if h.synced > uint64(offset) && h.synced <= uint64(at) && h.crc == recordCRC(seed, at, b) {
			return at, nil
		}
		if _, err := in.Discard(recordAlign); err != nil {
			return 0, err
		}
	}
	return 0, nil
}
