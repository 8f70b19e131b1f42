package storage

import (
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// lowSpaceSegmentDivisor is the factor by which segments shrink while disk space is low.
const lowSpaceSegmentDivisor = 8

// A segment describes one file of the WAL.
type segment struct {
	number   uint64
	size     int64 // offset of the end of the last record
	fileSize int64 // at least size; includes preallocated and stale bytes

	// maxIndex decides when the segment can be released.
	//
	// Invariant: no entry of the segment that is still part of the log has a higher index. It is only
	// an upper bound, and may exceed that of a later segment that has replaced some of the entries.
	maxIndex uint64

	// provenSize is the size up to which the segment's own records prove that it is durable. It is
	// only set during recovery.
	provenSize int64
}

func (w *wal) path(number uint64) string { return filepath.Join(w.dir, segmentName(number)) }

// tempPath returns the path that a segment has while it is being created or is a spare.
func (w *wal) tempPath(number uint64) string { return w.path(number) + tempSuffix }

// current returns the segment that is open for writing.
func (w *wal) current() *segment { return &w.segments[len(w.segments)-1] }

// rotateIfFull starts a new segment if the current one has reached its size limit.
func (w *wal) rotateIfFull() error {
	if !w.isCurrentFull() {
		return nil
	}
	return w.rotate()
}

// isCurrentFull reports whether the current segment has reached its size limit. While space is low, the
// limit is lower, and also applies to the stale bytes of a recycled file.
func (w *wal) isCurrentFull() bool {
	size := w.current().size + int64(len(w.buf))
	if w.lowSpace {
		return max(size, w.current().fileSize-pageSize) >= w.segmentSize/lowSpaceSegmentDivisor
	}
	return size >= w.segmentSize
}

// rotate syncs the current segment and starts a new one.
func (w *wal) rotate() error {
	seg := w.current()
	if err := w.sync(); err != nil {
		return err
	}

	endRecord, err := appendRecord(nil, w.seed, seg.size, w.syncedSize, nil)
	if err != nil {
		return err
	}
	oldFile := w.file
	oldPath := w.path(seg.number)
	oldSize := seg.size
	seg.fileSize = max(seg.fileSize, oldSize+int64(len(endRecord)))
	if err := w.createSegment(seg.number+1, oldSize); err != nil {
		return err
	}

	// The end record only helps to detect a missing segment, so it is not worth an fsync.
	err = w.writeAt(oldFile, endRecord, oldSize)
	if err := errors.Join(err, oldFile.Close()); err != nil {
		return fmt.Errorf("write end record to %s: %w", oldPath, err)
	}
	return nil
}

// createSegment starts a new current segment, recycling a spare if there is one. The file is synced
// before it gets its final name, so after a crash the segment is either complete or absent.
// SyncNever gives no such guarantee.
func (w *wal) createSegment(number uint64, prevSize int64) error {
	preamble, err := w.encodePreamble(number, prevSize)
	if err != nil {
		return err
	}
	seg := segment{number: number, size: int64(len(preamble)), fileSize: int64(len(preamble))}

	tempPath := w.tempPath(number)
	var file File
	if spare, ok := w.spares.pop(); ok {
		tempPath = w.tempPath(spare.number)
		seg.fileSize = spare.fileSize
		file, err = w.fs.Open(tempPath)
	} else {
		err = w.retryWhileFull(func() (err error) {
			file, err = w.fs.Create(tempPath)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("create WAL segment: %w", err)
	}
	if err := w.publishSegment(file, preamble, tempPath, w.path(number)); err != nil {
		return errors.Join(err, file.Close())
	}

	w.file = file
	w.seed = segmentHeaderCRC(preamble)
	w.syncedSize = 0
	if w.syncPolicy != SyncNever {
		w.syncedSize = seg.size
	}
	w.segments = append(w.segments, seg)
	w.bytesWritten.Add(uint64(seg.size))
	return nil
}

// encodePreamble returns the bytes that a new segment starts with: its header, and a first record
// with the current hard state and the position of the last entry.
func (w *wal) encodePreamble(number uint64, prevSize int64) ([]byte, error) {
	m := &raftpb.Message{Index: new(w.lastIndex), LogTerm: new(w.lastTerm)}
	if w.term != 0 || w.vote != 0 || w.commit != 0 {
		m.Term = new(w.term)
		m.Vote = new(w.vote)
		m.Commit = new(w.commit)
	}
	header := appendSegmentHeader(nil, w.incarnation, number, prevSize)
	return appendRecord(header, segmentHeaderCRC(header), segmentHeaderSize, 0, m)
}

// publishSegment writes the preamble to file, syncs it, and renames it from tempPath to path.
func (w *wal) publishSegment(file File, preamble []byte, tempPath, path string) error {
	if err := w.writeAt(file, preamble, 0); err != nil {
		return fmt.Errorf("write to %s: %w", tempPath, err)
	}
	if w.syncPolicy != SyncNever {
		if err := w.fsync(file, tempPath); err != nil {
			return err
		}
	}
	if err := w.retryWhileFull(func() error { return w.fs.Rename(tempPath, path) }); err != nil {
		return fmt.Errorf("create WAL segment: %w", err)
	}
	return w.syncDir()
}

// writeAt writes data to a file, waiting for space if the disk is full.
func (w *wal) writeAt(file File, data []byte, offset int64) error {
	return w.retryWhileFull(func() error {
		_, err := file.WriteAt(data, offset)
		return err
	})
}
