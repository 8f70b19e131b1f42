package replica

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"raftlab/internal/metric"
	"raftlab/kv"
)

const (
	// saveRetryInterval is the time between attempts to save a snapshot during a shortage.
	saveRetryInterval = 5 * time.Second
	// maxWriteAmplification is how many bytes a snapshot may write for each byte that it frees on a disk that
	// is low on space, without having to wait for saveRetryInterval.
	maxWriteAmplification = 8
)

// isShortage reports whether a snapshot could not be written for lack of disk space or of file
// descriptors. That says nothing about the content of the disk, so a later attempt may succeed.
func isShortage(err error) bool {
	return errors.Is(err, ErrFull) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// savedSnapshots tracks the snapshots that are saved to disk.
type savedSnapshots struct {
	lock       chan struct{} // held (full) while a local snapshot is written or any is committed
	index      atomic.Uint64 // index of the latest snapshot
	size       atomic.Int64  // kv.Store.Size at that index
	time       atomic.Int64  // when it was saved, in nanoseconds since core.startTime
	count      atomic.Uint64 // number of snapshots saved since the start
	inProgress atomic.Bool   // whether a local snapshot is queued, being written or waiting for a retry

	walBytes        atomic.Int64 // bytes recovered from the WAL or written to it since the start
	coveredWALBytes atomic.Int64 // the part of walBytes that the latest snapshot covers
	recoveredCommit uint64       // the commit index at the start

	attempts  metric.SpanLog // to write a local snapshot
	noRoomLog rate.Sometimes // see Replica.maybeSaveSnapshot
}

// SnapshotSaves returns the live log of the recent attempts to write a snapshot of the store to disk.
func (r *Replica) SnapshotSaves() *metric.SpanLog { return &r.saved.attempts }

// maybeSaveSnapshot starts to save a snapshot if one is due. It is called on every tick as well as
// after every write to the WAL, because a snapshot may become due, or become possible, after the
// last write.
func (r *Replica) maybeSaveSnapshot() {
	if r.cfg.WAL == nil || r.saved.inProgress.Load() || !r.isSnapshotDue() && !r.needsDiskSpace() {
		return
	}
	size := r.store.Size()
	if r.cfg.WAL.HasRoomForSnapshot(size) {
		r.SaveSnapshot()
		return
	}
	r.saved.noRoomLog.Do(func() {
		r.cfg.Logger.Warn("postponed a snapshot, because it would not fit on the disk; delete keys or add disk space",
			"snapshot_bytes", size)
	})
}

// needsDiskSpace reports whether the disk is low on space, and a snapshot should free some now.
//
// A snapshot that frees enough starts at once, so that it can be complete before the node has to reject
// writes. A smaller gain, such as that from a few deletes, has to wait, or each write to a nearly full
// disk would cause a snapshot. If there is no gain, as when the disk is full of live keys, none starts.
func (r *Replica) needsDiskSpace() bool {
	released, isLow := r.cfg.WAL.Reclaimable(r.applied.Load())
	if !isLow {
		return false
	}
	size := r.store.Size()
	gain := released + r.saved.size.Load() - size
	sinceSaved := time.Since(r.core.startTime) - time.Duration(r.saved.time.Load())
	return gain > size/maxWriteAmplification || gain > 0 && sinceSaved >= saveRetryInterval
}

// isSnapshotDue reports whether a new snapshot would make enough of the data directory obsolete: the
// WAL since the latest snapshot, and the part of that snapshot by which the store has shrunk.
//
// Scaling the threshold with the size of the store bounds write amplification. But recovery holds
// both the snapshot and the WAL in memory, so the threshold only grows as far as there is room.
func (r *Replica) isSnapshotDue() bool {
	savedSize := r.saved.size.Load()
	keptSize := min(savedSize, r.store.Size())
	obsolete := r.saved.walBytes.Load() - r.saved.coveredWALBytes.Load() + savedSize - keptSize
	return obsolete >= max(r.cfg.SnapshotThreshold, min(keptSize, r.cfg.Memory.Available()))
}

// SaveSnapshot starts to save a snapshot in the background, after which the WAL is truncated. It
// returns false if one is already being saved, or if nothing has been applied since the last one.
// The replica must have a WAL.
//
// It also returns false while the WAL is being replayed. A snapshot would then release little of the WAL,
// but postpone the next one as if it had released all.
func (r *Replica) SaveSnapshot() bool {
	applied := r.applied.Load()
	if applied <= r.saved.index.Load() || applied < r.saved.recoveredCommit ||
		!r.saved.inProgress.CompareAndSwap(false, true) {
		return false
	}
	r.enqueueApplyTasks(&applyTask{saveSnapshot: true})
	return true
}

// HasUnsavedEntries reports whether the latest saved snapshot lacks entries that have been applied or
// are being replayed, so that another would release more of the WAL. It is safe for concurrent use.
func (r *Replica) HasUnsavedEntries() bool {
	return max(r.applied.Load(), r.saved.recoveredCommit) > r.saved.index.Load()
}

// saveInBackground saves the current state while the store keeps applying entries. Stopping the
// replica aborts the save, which loses nothing, because only a saved snapshot truncates the WAL.
//
// The state may be ahead of the WAL; see earlyApply. The entries that reach the WAL later count toward the next
// snapshot, which releases their segments.
func (r *Replica) saveInBackground() {
	view := r.store.View()
	size := r.store.Size()
	walBytes := r.saved.walBytes.Load()
	r.wg.Go(func() {
		mayRetry, err := r.saveView(view, size, walBytes)
		if mayRetry {
			r.cfg.Logger.Warn("postponed a snapshot", "error", err)
			time.AfterFunc(saveRetryInterval, func() { r.saved.inProgress.Store(false) })
			return
		}
		if err != nil && !errors.Is(err, ErrStopped) {
			r.fail(err)
		}
		r.saved.inProgress.Store(false)
	})
}

// saveView writes a view to disk, unless a snapshot at least as recent has already been saved. size
// and walBytes are as of the time at which the view was taken. An error is fatal unless mayRetry is
// true, which it never is once the commit has begun.
func (r *Replica) saveView(view *kv.View, size, walBytes int64) (mayRetry bool, err error) {
	r.saved.lock <- struct{}{}
	defer func() { <-r.saved.lock }()
	index := view.State().Index
	if index <= r.saved.index.Load() {
		return false, nil
	}

	start := r.saved.attempts.Begin()
	defer r.saved.attempts.End(start)
	file, err := r.cfg.WAL.CreateSnapshot()
	if err == nil {
		defer file.Discard()
		err = kv.WriteSnapshot(abortableWriter{w: file, abort: &r.stopping}, view)
	}
	if err == nil {
		err = file.Flush()
	}
	if err != nil {
		return isShortage(err), fmt.Errorf("writing a snapshot at index %d: %w", index, err)
	}
	r.saved.size.Store(size)
	return false, r.commitSnapshot(file, index, walBytes)
}

// commitSnapshot makes a complete file the latest snapshot and truncates the WAL, of which it covers
// walBytes. The caller must hold r.saved.lock.
func (r *Replica) commitSnapshot(file SnapshotFile, index uint64, walBytes int64) error {
	if err := file.Commit(index); err != nil {
		return fmt.Errorf("saving a snapshot at index %d: %w", index, err)
	}
	r.saved.coveredWALBytes.Store(walBytes)
	r.saved.index.Store(index)
	r.saved.time.Store(int64(time.Since(r.core.startTime)))
	r.saved.count.Add(1)

	if err := r.cfg.WAL.Release(index); err != nil {
		return fmt.Errorf("truncating the WAL: %w", err)
	}
	return nil
}

// abortableWriter fails with ErrStopped once abort is set.
type abortableWriter struct {
	w     io.Writer
	abort *atomic.Bool
}

func (a abortableWriter) Write(p []byte) (int, error) {
	if a.abort.Load() {
		return 0, ErrStopped
	}
	return a.w.Write(p)
}
