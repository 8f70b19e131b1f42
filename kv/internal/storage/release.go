package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
)

// Release reclaims the WAL segments that hold no entries after index, by recycling or removing
// them. It never releases entries beyond the latest snapshot. Of its errors, only a failed fsync is
// fatal. Writes continue while it waits for the file system.
func (d *Disk) Release(index uint64) error {
	d.writeMu.Lock()
	maxSpares := d.retireLocked(index)
	d.writeMu.Unlock()
	if err := d.reclaim(maxSpares); err != nil || !d.isLowOnSpace() {
		return err
	}

	// The node may be rejecting writes, in which case none of them would measure the space that is free now.
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	d.measureSpaceLocked()
	return nil
}

// retireLocked takes the oldest segments out of the WAL as long as they have no entries after index,
// without touching their files. It returns how many spares the WAL can use before the next release.
// The caller must hold d.writeMu.
func (d *Disk) retireLocked(index uint64) (maxSpares int) {
	w := d.wal
	snapshot := d.latestSnapshot()
	for len(w.segments) > 1 && w.segments[0].maxIndex <= min(index, snapshot.index) {
		w.retired.push(w.segments[0])
		w.segments = w.segments[1:]
	}
	if w.syncPolicy == SyncNever || w.lowSpace {
		return 0
	}
	nextBytes := max(snapshot.size, d.opts.SnapshotThreshold)
	return int((nextBytes + w.segmentSize - 1) / w.segmentSize)
}

// reclaim turns the retired segments into at most maxSpares spares and removes the rest. The caller
// may hold d.writeMu, but does not have to.
func (d *Disk) reclaim(maxSpares int) error {
	d.reclaimMu.Lock()
	defer d.reclaimMu.Unlock()
	if err := d.fatalError(); err != nil {
		return err
	}
	err := d.wal.reclaim(maxSpares)
	if IsSyncError(err) {
		return d.fail(err)
	}
	return wrapNoSpace(err)
}

// reclaim implements [Disk.reclaim]. It may overlap a write, but not itself.
//
// The invariants of wal.retired and wal.spares require a sync of the directory after each segment.
func (w *wal) reclaim(maxSpares int) error {
	if err := w.trimSpares(maxSpares); err != nil {
		return err
	}

	// Spares that the WAL takes in the meantime count too, because they hold bytes of the next period.
	missingSpares := maxSpares - w.spares.len()
	for {
		seg, ok := w.retired.pop()
		if !ok {
			return nil
		}
		path := w.path(seg.number)
		recycle := missingSpares > 0
		var err error
		if recycle {
			err = w.fs.Rename(path, w.tempPath(seg.number))
		} else {
			err = w.fs.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			w.retired.putBack(seg)
			return fmt.Errorf("release WAL segment: %w", err)
		}

		if err := w.syncDir(); err != nil {
			return err
		}
		if recycle && err == nil {
			w.spares.push(seg)
			missingSpares--
		}
	}
}

// trimSpares removes spares until at most keep are left.
func (w *wal) trimSpares(keep int) error {
	for w.spares.len() > keep {
		spare, ok := w.spares.pop()
		if !ok {
			break // a write has just taken the last one
		}
		if err := w.fs.Remove(w.tempPath(spare.number)); err != nil {
			w.spares.putBack(spare)
			return err
		}
	}
	return nil
}

// A segmentQueue is a FIFO queue of segments. It is safe for concurrent use.
type segmentQueue struct {
	mu       sync.Mutex
	segments []segment
}

func (q *segmentQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.segments)
}

func (q *segmentQueue) push(seg segment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.segments = append(q.segments, seg)
}

func (q *segmentQueue) pop() (seg segment, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.segments) == 0 {
		return segment{}, false
	}
	seg = q.segments[0]
	q.segments = q.segments[1:]
	return seg, true
}

// putBack undoes a pop.
func (q *segmentQueue) putBack(seg segment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.segments = append([]segment{seg}, q.segments...)
}
