package storage

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// A replayer restores the log and the state of the WAL from the segments. It does not modify them.
type replayer struct {
	wal *wal
	log *Memory

	// startsAfterRelease is true while the log begins where a released segment ended. A later record
	// may then replace entries from that segment, which resets the log to a base whose term is
	// unknown. That is safe, because the snapshot that allowed the release comes later in the WAL.
	startsAfterRelease bool

	// tail describes what follows the last valid record of the last segment.
	tail invalidRecord
}

// A segmentFile is a segment that is open for replay.
type segmentFile struct {
	segment
	File

	path     string
	seed     uint32 // checksum of the header
	prevSize int64  // size of the previous segment, according to the header
}

// replay reads the segments with the given numbers, which must be sorted.
func (r *replayer) replay(numbers []uint64) (err error) {
	w := r.wal
	if len(numbers) == 0 {
		return corruptf(w.dir, "it contains no WAL segments")
	}
	for i, number := range numbers {
		if want := numbers[0] + uint64(i); number != want {
			return w.missingSegmentError(want)
		}
	}

	files := make([]*segmentFile, 0, len(numbers))
	defer func() {
		for _, file := range files {
			err = errors.Join(err, file.Close())
		}
	}()
	for _, number := range numbers {
		file, err := w.openForReplay(number)
		if err != nil {
			return err
		}
		files = append(files, file)
	}

	for i, file := range files {
		var next *segmentFile
		if i+1 < len(files) {
			next = files[i+1]
		}
		if err := r.replaySegment(file, next, i == 0); err != nil {
			return err
		}
	}

	if w.term != 0 || w.commit != 0 {
		return r.log.Append(nil, &raftpb.HardState{Term: new(w.term), Vote: new(w.vote), Commit: new(w.commit)})
	}
	return nil
}

func (w *wal) missingSegmentError(number uint64) error {
	return corruptf(w.dir, "WAL segment %s is missing", segmentName(number))
}

// openForReplay opens a segment and verifies its header.
func (w *wal) openForReplay(number uint64) (*segmentFile, error) {
	path := w.path(number)
	file, err := w.fs.Open(path)
	if err != nil {
		return nil, err
	}
	f := &segmentFile{segment: segment{number: number}, File: file, path: path}
	if err := f.readHeader(w.incarnation); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return f, nil
}

func (f *segmentFile) readHeader(incarnation uint64) error {
	var err error
	if f.fileSize, err = f.Size(); err != nil {
		return err
	}
	if f.fileSize < segmentHeaderSize {
		return corruptAt(f.path, 0, fmt.Sprintf("segment header is truncated after %d bytes", f.fileSize))
	}
	var encoded [segmentHeaderSize]byte
	if _, err := f.ReadAt(encoded[:], 0); err != nil {
		return err
	}

	header := decodeSegmentHeader(encoded[:])
	f.seed = segmentHeaderCRC(encoded[:])
	f.prevSize = header.prevSize
	switch {
	case header.magic != segmentMagic:
		return corruptAt(f.path, 0, "segment header has the wrong magic number")
	case header.crc != f.seed:
		return corruptAt(f.path, 0, "segment header checksum mismatch")
	case header.version != FormatVersion:
		return fmt.Errorf("%s has format version %d, but this build supports only version %d; use a newer build",
			f.path, header.version, FormatVersion)
	case header.incarnation != incarnation:
		return fmt.Errorf("%s belongs to another data directory; give each node its own directory", f.path)
	case header.number != f.number:
		return fmt.Errorf("%s has the header of segment %d; %s", f.path, header.number, replaceNodeAdvice)
	}
	return nil
}

// replaySegment replays the records of f. next is the following segment, or nil if f is the last.
func (r *replayer) replaySegment(f, next *segmentFile, isFirst bool) error {
	end := f.fileSize
	if next != nil {
		end = next.prevSize
		if f.fileSize < end {
			reason := fmt.Sprintf("file has %d bytes, but the next segment expects %d", f.fileSize, end)
			return corruptAt(f.path, f.fileSize, reason)
		}
	}

	r.wal.segments = append(r.wal.segments, f.segment)
	r.wal.seed = f.seed
	scan, err := scanRecords(f, f.seed, end, func(m *raftpb.Message, offset int64) error {
		return r.replayMessage(m, offset, isFirst)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	r.wal.current().size = scan.validSize
	r.wal.current().provenSize = scan.provenSize

	isEmpty := scan.validSize == segmentHeaderSize
	switch {
	case isEmpty && scan.invalid == nil:
		return corruptAt(f.path, scan.validSize, "first record is missing")
	case scan.hasEndRecord && next == nil:
		return r.wal.missingSegmentError(f.number + 1)
	case scan.hasEndRecord:
		reason := fmt.Sprintf("segment ends here, but the next segment expects %d bytes", end)
		return corruptAt(f.path, scan.validSize, reason)
	case scan.invalid == nil:
		return nil
	case scan.invalid.isIntact:
		return corruptAt(f.path, scan.validSize, scan.invalid.reason)
	case next != nil:
		return corruptAt(f.path, scan.validSize, scan.invalid.reason+", and this is not the last segment")
	case isEmpty: // the first record is synced before the segment gets its name
		return corruptAt(f.path, scan.validSize, scan.invalid.reason)
	}

	// The invalid record is a torn write, unless a later record proves that it had been synced.
	proof, err := findSyncProof(f, f.seed, scan.validSize, f.fileSize)
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	if proof > 0 {
		reason := fmt.Sprintf("%s, but the record at offset %d shows that it was synced", scan.invalid.reason, proof)
		return corruptAt(f.path, scan.validSize, reason)
	}
	r.tail = *scan.invalid
	return nil
}

// replayMessage applies the message of the record at offset to the log and to the state of the WAL.
func (r *replayer) replayMessage(m *raftpb.Message, offset int64, isFirstSegment bool) error {
	w := r.wal
	if offset == segmentHeaderSize { // the first record says where the previous segment left off
		if isFirstSegment {
			r.resetLog(m.GetIndex(), m.GetLogTerm())
			w.lastTerm = m.GetLogTerm()
			r.startsAfterRelease = m.GetIndex() > 0
		}
		if m.GetIndex() != w.lastIndex || m.GetLogTerm() != w.lastTerm {
			return fmt.Errorf("segment continues from index %d, term %d, but the log ends at index %d, term %d",
				m.GetIndex(), m.GetLogTerm(), w.lastIndex, w.lastTerm)
		}
	}

	entries := m.GetEntries()
	startsBeforeLog := len(entries) > 0 && entries[0].GetIndex() <= w.baseIndex
	if r.startsAfterRelease && startsBeforeLog {
		r.resetLog(entries[0].GetIndex()-1, 0)
	}

	if err := w.validate(m); err != nil {
		return err
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		r.startsAfterRelease = false
		r.log.Restore(meta)
	}
	if err := r.log.Append(entries, nil); err != nil {
		return err
	}
	w.updateState(m)
	return nil
}

// resetLog empties the log and makes it start after the given index.
func (r *replayer) resetLog(baseIndex, baseTerm uint64) {
	r.wal.baseIndex = baseIndex
	r.wal.lastIndex = baseIndex
	r.log.entries = nil
	r.log.bytes = 0
	r.log.baseIndex = baseIndex
	r.log.baseTerm = baseTerm
}
