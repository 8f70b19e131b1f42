package storage

import (
	"errors"
	"math"
	"time"
)

const (
	// spaceMargin is the room for deletes, votes and other small writes, in bytes. An
	// eighth of the last snapshot comes on top. Closer to the end of the disk, the node
	// would save snapshots continuously.
	spaceMargin = 16 << 20
	// journalRoom is the room in bytes that the journal keeps while space is scarce. A file of that
	// size keeps it from other programs. Snapshots that are larger leave it and half as much again.
	journalRoom = 8 << 20
	// ballastNumber gives that file the name of a spare, so that recovery removes it.
	ballastNumber = 9_999_999_999
	// measureAfter is the number of journal bytes between two measurements.
	measureAfter = 1 << 20
)

// CheckSpace measures the free space. While it is scarce, CheckSpace frees what the node can
// do without: spare files, and the journal before the snapshot. It reports whether a new
// snapshot is the only way to free more. Safe for concurrent use.
func (d *Disk) CheckSpace() (scarce bool) {
	if !d.write.TryLock() {
		return d.scarce.Load() // Write measures, too
	}
	defer d.write.Unlock()
	if d.failed() == nil {
		d.checkSpace()
	}
	return d.scarce.Load()
}

// checkSpace is CheckSpace for callers that hold d.write.
func (d *Disk) checkSpace() {
	d.measure()
	if !d.scarce.Load() {
		d.dropBallast()
		return
	}
	if err := errors.Join(d.release(math.MaxUint64), d.journal.dropSpares()); err != nil {
		d.o.Logger.Warn("no space freed", "dir", d.o.Dir, "error", err)
	}
	if d.measure(); !d.ballast.Load() && !d.Stalled() && d.free.Load() >= 2*journalRoom {
		d.takeBallast()
	}
}

func (d *Disk) takeBallast() {
	f, err := d.o.FS.Create(d.journal.temp(ballastNumber))
	if err != nil {
		return // space is measured again soon
	}
	d.ballast.Store(true)
	for at := int64(0); at < journalRoom && err == nil; at += spill {
		_, err = f.WriteAt(make([]byte, spill), at)
	}
	if errors.Join(err, f.Close()) != nil {
		d.dropBallast()
	}
}

func (d *Disk) dropBallast() {
	if d.ballast.Swap(false) {
		d.discard(d.journal.temp(ballastNumber))
	}
}

// unused returns the free space, with what the journal keeps.
func (d *Disk) unused() (int64, error) {
	free, err := d.o.FS.Free(d.o.Dir)
	if d.ballast.Load() {
		free += journalRoom
	}
	return free, err
}

// measure compares the free space with the reserve: the largest possible size of the next
// snapshot, and a margin. The caller holds d.write.
func (d *Disk) measure() {
	free, err := d.unused()
	if err != nil {
		d.o.Logger.Warn("free space is unknown", "dir", d.o.Dir, "error", err)
		free = math.MaxInt64
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	last := d.snapshot.size
	margin := spaceMargin + last/8
	d.measured = int64(d.journal.bytes.Load())
	free += min(d.partial, math.MaxInt64-free)
	reserve := last + d.measured - d.covered + margin
	d.free.Store(free)
	d.reserve.Store(reserve)
	d.scarce.Store(free-reserve < margin)
	d.journal.scarce = d.scarce.Load()
}

// Space returns the free bytes at the last measurement, and the reserve for deletes and the
// next snapshot. What the journal keeps from other programs counts as free, and so does the space
// of a snapshot that is being written. Safe for concurrent use.
func (d *Disk) Space() (free, reserve int64) { return d.free.Load(), d.reserve.Load() }

// Stalled reports whether the journal waits for free space. Safe for concurrent use.
func (d *Disk) Stalled() bool { return d.stalled.Load() }

// awaitSpace frees space, or waits for it, if err says that the disk is full. A failed write
// has no effect, so it can be repeated. A failed fsync is fatal, whatever the cause.
func (d *Disk) awaitSpace(err error) bool {
	_, fatal := errors.AsType[*syncError](err)
	if fatal || !errors.Is(noSpace(err), ErrNoSpace) || d.patient.Err() != nil {
		return false
	}
	if !d.stalled.Swap(true) {
		d.dropBallast()
		d.checkSpace()
		d.o.Logger.Warn("the disk is full: the journal waits for space", "dir", d.o.Dir, "error", err)
		return d.failed() == nil
	}
	select {
	case <-d.patient.Done():
		return false
	case <-time.After(100 * time.Millisecond):
	}
	d.checkSpace()
	return d.failed() == nil
}
