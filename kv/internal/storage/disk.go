package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
)

// Disk is the open data directory of a node, with its identity, WAL and latest snapshot.
//
// Raft reads its log from a [Memory], which [Open] restores from the WAL. The following rules
// determine the state after a crash:
//
//   - A snapshot is durable when [SnapshotFile.Commit] returns. Only then may the log be reset to it
//     (by a Write of a message with a Snapshot) or drop the entries that it covers (by Release).
//   - Each message is one WAL record. A crash leaves a prefix of the records that includes all
//     synced ones, so the recovered log corresponds to a prefix of the messages.
//   - Recovery reconciles the latest snapshot with the log from the WAL. If the log has an entry
//     with the snapshot's index and term, it continues after that entry. Otherwise the crash came
//     after that Commit but before the WAL recorded the reset, so the log is too short or has a
//     conflicting history. A snapshot contains only committed state, so recovery resets the log to
//     it and advances the hard state to match. Raft was about to do the same, so responses that
//     were sent before the crash remain valid.
//
// Open does not try to repair corrupt files. The other nodes have the data, so the operator
// replaces the node instead.
//
// A WAL write that finds the disk full waits for space. Any other failure to write or sync the WAL
// is fatal, and so is a failure to write back, sync or rename a snapshot. After a fatal error the
// content of the disk is unknown, and all later calls return that error. Retrying an fsync would
// prove nothing, because the kernel marks pages as clean even if it failed to write them.
type Disk struct {
	opts     Options
	device   *device
	walFS    FS // opts.FS without opts.WrapWait
	dirLock  io.Closer
	identity identity // mu guards its cluster ID, lease promise and join
	log      *Memory
	isNew    bool // Open has initialized the directory

	waitCtx     context.Context // canceled when calls must no longer wait for free space or for faults
	cancelWaits context.CancelFunc

	measured   atomic.Pointer[measurement] // the last one; never nil after Open
	stalled    atomic.Bool                 // see Stalled
	hasBallast atomic.Bool                 // see ballastSize

	snapshotsCreated atomic.Uint64 // numbers the temporary files of snapshots

	writeMu           chanMutex // serializes changes to the WAL and the identity; guards the fields below
	wal               *wal
	walBytesAtMeasure int64 // wal.bytesWritten when free space was last measured

	reclaimMu chanMutex // acquired after writeMu; serializes the recycling and removal of segments

	// Every Write acquires mu, so it must not be held across a call to the file system.
	mu                   sync.Mutex   // acquired last; guards the fields below
	err                  error        // the fatal error, or ErrClosed
	snapshot             snapshotInfo // the latest snapshot; its index is 0 if there is none
	partialSnapshotBytes int64        // total size of the snapshots that are being written
}

// Open opens or creates a data directory and recovers its state. It fails with [ErrLocked] if the
// directory is in use and with [ErrCorrupt] if it has lost data. The error names the path, the
// cause and what to do. Open does not modify a directory that it rejects.
func Open(opts Options) (*Disk, error) {
	opts.setDefaults()
	if err := opts.validate(); err != nil {
		return nil, err
	}
	dirLock, err := lockDir(opts.FS, opts.Dir)
	if err != nil {
		return nil, err
	}

	d := &Disk{opts: opts, dirLock: dirLock, writeMu: newChanMutex(), reclaimMu: newChanMutex()}
	d.waitCtx, d.cancelWaits = context.WithCancel(context.Background())
	d.device = newDevice(d.waitCtx, &opts)
	d.walFS = deviceFS{FS: opts.FS, device: d.device}
	d.opts.FS = deviceFS{FS: opts.FS, device: d.device, wrapWait: opts.WrapWait}
	if err := d.recover(); err != nil {
		d.cancelWaits()
		if d.wal != nil {
			err = errors.Join(err, d.wal.close())
		}
		return nil, errors.Join(wrapNoSpace(err), dirLock.Close())
	}

	d.checkSpaceLocked()
	d.wal.waitForSpace = d.waitForSpace
	return d, nil
}

// lockDir creates the data directory if necessary and locks it.
func lockDir(fsys FS, dir string) (io.Closer, error) {
	const advice = "give this user write access, or choose another directory"
	if err := mkdirAll(fsys, dir); err != nil {
		return nil, fmt.Errorf("cannot create data directory %s: %w; %s", dir, wrapNoSpace(err), advice)
	}
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if errors.Is(err, ErrLocked) {
		return nil, fmt.Errorf("data directory %s is %w; stop the other node, or choose another directory", dir, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("data directory %s is not writable: %w; %s", dir, wrapNoSpace(err), advice)
	}
	return lock, nil
}

// IsNew reports whether Open has created the directory, or found it empty or abandoned.
func (d *Disk) IsNew() bool { return d.isNew }

// Log returns the log, hard state and configuration that Open recovered. The log starts after the
// latest snapshot. The caller owns it; the Disk neither reads nor updates it after Open.
func (d *Disk) Log() *Memory { return d.log }

// Write appends messages to the WAL in order and syncs it according to [Options.Sync]. It persists
// three parts of each message:
//
//   - Snapshot metadata resets the log to that snapshot, which must already have been saved. This
//     happens before the message's entries are appended.
//   - Entries replace the log starting at the index of the first one.
//   - The hard state is stored if Term is set. A change of only the commit index is not synced,
//     because Raft can recover that index from the leader.
//
// Write blocks while the disk is full. All its errors are fatal, including that for a message that
// Raft cannot have produced, such as one that leaves a gap or lowers the term. Calls must not
// overlap. Write does not retain the messages.
func (d *Disk) Write(messages []*raftpb.Message) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if err := d.fatalError(); err != nil {
		return err
	}

	for _, m := range messages {
		// The saved snapshot may be newer than the message's, because the leader can send a second
		// snapshot before the log has been reset to the first.
		if index := m.GetSnapshot().GetMetadata().GetIndex(); index > d.latestSnapshot().index {
			return d.fail(fmt.Errorf("%s: cannot reset the log to index %d: no saved snapshot covers it", d.opts.Dir, index))
		}
	}
	if err := d.wal.write(messages); err != nil {
		return d.fail(err)
	}

	d.stalled.Store(false)
	if int64(d.wal.bytesWritten.Load())-d.walBytesAtMeasure >= measureIntervalBytes {
		d.checkSpaceLocked()
	}
	return d.fatalError()
}

// Close syncs the WAL according to [Options.Sync], trims its unused space and unlocks the
// directory. A Write that is waiting for space fails. Close returns the fatal error if there was
// one. All later calls return [ErrClosed].
func (d *Disk) Close() error {
	d.cancelWaits()
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	d.reclaimMu.Lock()
	defer d.reclaimMu.Unlock()

	err := d.fatalError()
	if errors.Is(err, ErrClosed) {
		return err
	}
	if err == nil {
		err = d.wal.finish()
	}

	d.mu.Lock()
	d.err = ErrClosed
	d.mu.Unlock()
	return errors.Join(wrapNoSpace(err), d.wal.close(), d.dirLock.Close())
}

// fatalError returns the error that has made the Disk unusable, or nil.
func (d *Disk) fatalError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// fail records err as the fatal error, unless there already is one, and returns the fatal error.
func (d *Disk) fail(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil {
		d.err = wrapNoSpace(err)
		d.opts.Logger.Error("fatal storage error", "dir", d.opts.Dir, "error", err)
	}
	return d.err
}
