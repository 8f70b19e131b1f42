package storage

import (
	"errors"
	"math"
	"time"
)

const (
	// minSpaceMargin is the space in bytes that is set aside for deletes, votes and other small
	// writes. The margin also includes an eighth of the latest snapshot's size. With a smaller margin,
	// a node on a nearly full disk would save snapshots continuously.
	minSpaceMargin = 16 << 20

	// ballastSize is the size of the ballast file. While space is low, this file keeps other programs
	// from taking the last free bytes. It is removed when the WAL finds the disk full.
	ballastSize = 8 << 20

	// ballastNumber gives the ballast file the name of a spare segment, so that recovery removes it.
	ballastNumber = 9_999_999_999

	// snapshotHeadroom is the free space that a snapshot larger than ballastSize must leave for the
	// WAL.
	snapshotHeadroom = ballastSize * 3 / 2

	// measureIntervalBytes is how much the WAL writes between two measurements of the free space.
	measureIntervalBytes = 1 << 20

	// spacePollInterval is how often a stalled write is retried.
	spacePollInterval = 100 * time.Millisecond
)

// Space is a measurement of the free space and of what it is needed for, in bytes.
type Space struct {
	// Free includes the ballast file and partially written snapshots.
	Free int64
	// NextSnapshot is the size of a snapshot of the state machine, or that of the latest snapshot if it
	// is larger, because a received one is saved before the state machine has it.
	NextSnapshot int64
	// Unapplied is the size of the entries that are in the WAL but not in the state machine yet. The next
	// snapshot grows by about as much if they all add keys.
	Unapplied int64
	// Margin is set aside for deletes, votes and other small writes.
	Margin int64
}

// Reserve returns the free space in bytes below which no more data should be stored. "Disk size" in
// docs/operating.md derives from it how large a disk must be.
func (s Space) Reserve() int64 { return s.NextSnapshot + s.Unapplied + s.Margin }

// Space returns the last measurement of the free space, and what it is needed for now. It is safe for
// concurrent use.
func (d *Disk) Space() Space {
	space := *d.space.Load()
	applied, unapplied := d.opts.StateSize()
	space.NextSnapshot = max(space.NextSnapshot, applied)
	space.Unapplied = unapplied
	return space
}

// Stalled reports whether a write to the WAL is waiting for free space. It is safe for concurrent
// use.
func (d *Disk) Stalled() bool { return d.stalled.Load() }

// StopWaiting makes current and future writes fail with [ErrNoSpace] if the disk is full, instead
// of waiting, and ends all current and future [Faults] and waits for [Options.Bandwidth]. It lets a
// node shut down while it is stalled. It is safe for concurrent use.
func (d *Disk) StopWaiting() { d.cancelWaits() }

// CheckSpace measures the free space. If it is low, CheckSpace reclaims the spare segments and all
// segments that the latest snapshot covers. It reports whether space is still low, in which case
// only a new snapshot can free more. It is safe for concurrent use.
func (d *Disk) CheckSpace() (isLow bool) {
	if !d.writeMu.TryLock() {
		return d.lowSpace.Load() // Write takes its own measurements
	}
	defer d.writeMu.Unlock()
	if d.fatalError() == nil {
		d.checkSpaceLocked()
	}
	return d.lowSpace.Load()
}

// checkSpaceLocked is CheckSpace for callers that hold d.writeMu.
func (d *Disk) checkSpaceLocked() {
	d.measureSpaceLocked()
	if !d.lowSpace.Load() {
		d.removeBallast()
		return
	}

	if err := d.reclaim(d.retireLocked(math.MaxUint64)); err != nil {
		d.opts.Logger.Warn("failed to reclaim disk space", "dir", d.opts.Dir, "error", err)
	}
	d.measureSpaceLocked()
	if !d.hasBallast.Load() && !d.Stalled() && d.Space().Free >= 2*ballastSize {
		d.createBallast()
	}
}

// MakeRoom returns how many more bytes must be free to write a snapshot of the given size, or 0 if it
// fits. If necessary, it first removes the spare segments and all segments that the latest snapshot
// covers, unless a write is in flight. It reserves nothing. It is safe for concurrent use.
func (d *Disk) MakeRoom(size int64) (missing int64) {
	if d.missingSpace(size) > 0 && d.writeMu.TryLock() {
		defer d.writeMu.Unlock()
		if err := d.shrinkWALLocked(); err != nil {
			d.opts.Logger.Warn("failed to reclaim disk space", "dir", d.opts.Dir, "error", err)
		}
	}
	return d.missingSpace(size)
}

// missingSpace applies the rule of snapshotWriter.writeBlock to a whole snapshot. Partially written
// snapshots count as free, as in [Space].
func (d *Disk) missingSpace(size int64) int64 {
	free, err := d.freeIncludingBallast()
	if err != nil {
		return 0 // measureSpaceLocked logs this
	}
	if size > ballastSize {
		size += min(snapshotHeadroom, math.MaxInt64-size)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, size-min(size, free)-d.partialSnapshotBytes)
}

// shrinkWALLocked removes the spares and the segments that the latest snapshot covers, including the
// current one. The caller must hold d.writeMu.
func (d *Disk) shrinkWALLocked() error {
	d.retireLocked(math.MaxUint64)
	if err := d.reclaim(0); err != nil {
		return err
	}

	maxIndex := d.wal.current().maxIndex
	isCovered := maxIndex > 0 && maxIndex <= d.latestSnapshot().index
	mayStall := d.missingSpace(ballastSize) > 0
	if !isCovered || mayStall {
		return nil
	}
	if err := d.wal.rotate(); err != nil {
		return d.fail(err)
	}
	d.stalled.Store(false)
	d.retireLocked(math.MaxUint64)
	return d.reclaim(0)
}

// measureSpaceLocked updates the result of [Disk.Space]. The caller must hold d.writeMu.
func (d *Disk) measureSpaceLocked() {
	free, err := d.freeIncludingBallast()
	if err != nil {
		d.opts.Logger.Warn("failed to measure free disk space", "dir", d.opts.Dir, "error", err)
		free = math.MaxInt64
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.walBytesAtMeasure = int64(d.wal.bytesWritten.Load())
	d.space.Store(&Space{
		Free:         free + min(d.partialSnapshotBytes, math.MaxInt64-free),
		NextSnapshot: d.snapshot.size,
		Margin:       minSpaceMargin + d.snapshot.size/8,
	})

	space := d.Space()
	isLow := space.Free-space.Reserve() < space.Margin
	d.lowSpace.Store(isLow)
	d.wal.lowSpace = isLow
}

// freeIncludingBallast returns the free space that there would be without the ballast file.
func (d *Disk) freeIncludingBallast() (int64, error) {
	free, err := d.opts.FS.Free(d.opts.Dir)
	if d.hasBallast.Load() {
		free += ballastSize
	}
	return free, err
}

func (d *Disk) createBallast() {
	file, err := d.opts.FS.Create(d.wal.tempPath(ballastNumber))
	if err != nil {
		return // the next measurement tries again
	}
	d.hasBallast.Store(true)

	const chunkSize = 1 << 20
	for offset := int64(0); offset < ballastSize && err == nil; offset += chunkSize {
		_, err = file.WriteAt(make([]byte, chunkSize), offset)
	}
	if errors.Join(err, file.Close()) != nil {
		d.removeBallast()
	}
}

func (d *Disk) removeBallast() {
	if d.hasBallast.Swap(false) {
		d.removeObsolete(d.wal.tempPath(ballastNumber))
	}
}

// waitForSpace handles an error from a WAL operation and reports whether to retry the operation. If
// the disk is full, the first call frees what it can and later calls sleep briefly. Retrying a
// write is safe because it overwrites the same range, but a failed fsync is fatal whatever its
// cause. The caller must hold d.writeMu.
func (d *Disk) waitForSpace(err error) (retry bool) {
	isFull := errors.Is(wrapNoSpace(err), ErrNoSpace)
	if !isFull || IsSyncError(err) || d.waitCtx.Err() != nil {
		return false
	}

	if wasStalled := d.stalled.Swap(true); !wasStalled {
		d.removeBallast()
		d.checkSpaceLocked()
		d.opts.Logger.Warn("disk is full; the WAL is waiting for space", "dir", d.opts.Dir, "error", err)
		return d.fatalError() == nil
	}

	select {
	case <-d.waitCtx.Done():
		return false
	case <-time.After(spacePollInterval):
	}
	d.checkSpaceLocked()
	return d.fatalError() == nil
}
