package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/metric"
)

// Errors that a caller can act on. The returned errors add the path and advice.
var (
	ErrLocked  = errors.New("locked by another process")         // or by another Disk of this process
	ErrNoSpace = errors.New("no space left for the data folder") // or the quota is reached
	ErrCorrupt = errors.New("damaged")
	ErrClosed  = errors.New("data folder is closed")
)

// Values of Options.Sync.
const (
	SyncBatched = "batched" // one fsync per Write
	SyncNever   = "never"   // no fsync: data survives the death of the process, but not of the machine
)

// defaultSegmentSize balances two costs. New files, each with two fsyncs, should be rare,
// and released space should be free soon.
const defaultSegmentSize = 64 << 20

// Options are the settings of a Disk.
type Options struct {
	Dir         string // created if missing, with its parents
	FS          FS     // nil means the operating system's file system
	Sync        string // SyncBatched (default) or SyncNever
	SegmentSize int64  // size at which the journal starts a new file, in bytes; 0 means 64 MiB
	Node        uint64 // id of the folder's owner; not 0
	// Load restores the state machine from the newest snapshot, if there is one, and returns what the
	// snapshot describes.
	Load   func(data io.Reader) (*raftpb.SnapshotMetadata, error)
	Logger *slog.Logger
}

func (o *Options) validate() error {
	if o.FS == nil {
		o.FS = osFS{}
	}
	if o.Sync == "" {
		o.Sync = SyncBatched
	}
	if o.SegmentSize == 0 {
		o.SegmentSize = defaultSegmentSize
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	switch {
	case o.Dir == "":
		return errors.New("data folder: no path")
	case o.Node == 0:
		return errors.New("data folder: node 0")
	case o.Sync != SyncBatched && o.Sync != SyncNever:
		return fmt.Errorf("sync %q: neither batched nor never", o.Sync)
	case o.SegmentSize < 0:
		return fmt.Errorf("segment size %d is negative", o.SegmentSize)
	}
	return nil
}

// Counters are totals since Open, unless their tag says otherwise.
type Counters struct {
	Bytes       uint64 `counter:"wal_written_bytes" usage:"bytes written to the journal, with headers, without padding"`
	Fsyncs      uint64 `counter:"wal_fsyncs" usage:"fsyncs of the journal's files"`
	Free        uint64 `gauge:"disk_free_bytes" usage:"free space of the data folder's file system, with what the journal keeps for itself and a snapshot being written"`
	Reserve     uint64 `gauge:"disk_reserve_bytes" usage:"free space below which the leader refuses writes; it is for deletes and the next snapshot"`
	RecentFsync uint64 `gauge:"wal_recent_fsync_nanos" usage:"median duration of the last five fsyncs of the journal's files; 0 before the first"`
	// All copies share the live histogram.
	FsyncDuration *metric.Histogram `histogram:"wal_fsync_duration_nanos" usage:"duration of an fsync of the journal's files"`
}

// Disk is the data folder of a node. It holds the node's identity, its journal and its
// snapshots.
//
// Raft reads its log from a Memory, which Open restores from the journal. The order of
// writes determines the state after a crash:
//
//   - A snapshot is durable when SaveSnapshot returns. Only then may the log
//     restart at it (Write of a message with a Snapshot) or drop the entries that it
//     covers (Release).
//   - Each message is one record. After a crash, a prefix of the records remains, which
//     includes all synced ones. So the log matches a prefix of the messages.
//   - Recovery combines the newest good snapshot with the log of the journal. If the log
//     has an entry at the snapshot's index with the same term, the log continues after
//     it. Otherwise the crash came after Commit and before the journal recorded the
//     restart, so the log is too short or has a different history. A snapshot contains
//     committed state only, so recovery restarts the log there and raises the hard state
//     to match. Raft was about to do the same, so answers sent before the crash remain
//     valid.
//
// A node with damaged files is refused, and replaced: the others have the data. A write of the
// journal to a full disk waits for space. Any other failed write or fsync of the journal is
// fatal, and so is a failed fsync or rename of a snapshot. All later calls return the same
// error, because the content of the disk is unknown. A second fsync would prove nothing: the
// kernel marks pages as clean even if it could not write them.
type Disk struct {
	o        Options
	lock     io.Closer
	identity identity // mu guards its cluster id and lease promise
	log      *Memory
	patient  context.Context // ends the wait for space
	hurry    context.CancelFunc

	free, reserve   atomic.Int64 // see Space
	scarce, stalled atomic.Bool
	ballast         atomic.Bool // see journalRoom

	write   turn // held by Write, Release and Close; guards the journal
	journal *wal

	measured int64 // journal bytes at the last measurement

	mu       sync.Mutex   // guards the fields below; acquired after write
	err      error        // fatal error, or ErrClosed
	snapshot snapshotInfo // the newest; index 0 if there is none
	partial  int64        // size in bytes of the snapshot being written
	covered  int64        // journal bytes that the snapshot covers, or less
}

// A turn is a mutex that is held for long, during disk operations. Unlike a sync.Mutex it lets the virtual time of
// tests go on while others wait.
type turn chan struct{}

func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

func (t turn) TryLock() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

// Open opens or creates a data folder and recovers its state. It does not change a folder
// that it refuses. The error names the path, the cause and the remedy.
func Open(o Options) (*Disk, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("data folder %s can't be created: %w: let this user write there, or choose another folder",
			o.Dir, noSpace(err))
	}
	lock, err := o.FS.Lock(filepath.Join(o.Dir, lockName))
	if errors.Is(err, ErrLocked) {
		return nil, fmt.Errorf("data folder %s is %w: stop the other node, or choose another folder", o.Dir, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("data folder %s is not writable: %w: let this user write there, or choose another folder",
			o.Dir, noSpace(err))
	}
	d := &Disk{o: o, lock: lock, write: make(turn, 1)}
	d.patient, d.hurry = context.WithCancel(context.Background())
	if err := d.recover(); err != nil {
		d.hurry()
		if d.journal != nil {
			err = errors.Join(err, d.journal.close())
		}
		return nil, errors.Join(noSpace(err), lock.Close())
	}
	for _, s := range d.journal.segments {
		d.covered -= s.size
	}
	d.checkSpace()
	d.journal.await = d.awaitSpace
	return d, nil
}

// makeDir creates a folder and its parents durably.
func makeDir(fsys FS, dir string) error {
	err := fsys.Mkdir(dir)
	parent := filepath.Dir(dir)
	if errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := makeDir(fsys, parent); err != nil {
			return err
		}
		err = fsys.Mkdir(dir)
	}
	if errors.Is(err, fs.ErrExist) {
		// An earlier Open may have failed before the SyncDir below, so sync again. The
		// lock file will show whether dir is a folder. If the parent can't be opened,
		// another user created it.
		if err := fsys.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}

// Incarnation returns the random number that the folder got when it was created.
func (d *Disk) Incarnation() uint64 { return d.identity.Incarnation }

// ClusterID returns the id of the folder's cluster, or 0 before SetClusterID.
func (d *Disk) ClusterID() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.Cluster
}

// Log returns the recovered log, hard state and configuration. The log starts after the
// snapshot. It belongs to the caller.
func (d *Disk) Log() *Memory { return d.log }

// Stats returns the counters. Safe for concurrent use.
func (d *Disk) Stats() Counters {
	return Counters{
		Bytes: d.journal.bytes.Load(), Fsyncs: d.journal.fsyncs.Snapshot().Count(), FsyncDuration: &d.journal.fsyncs,
		RecentFsync: uint64(d.journal.recentFsyncs.median.Load()),
		Free:        uint64(d.free.Load()), Reserve: uint64(d.reserve.Load()),
	}
}

// Write makes messages durable in order, as Options.Sync demands. It stores three parts
// of a message. Entries replace the log from the index of the first one. The hard state
// is stored if Term is set. The metadata of a committed snapshot restarts the log there,
// before the entries are appended. A new commit index alone needs no fsync, because raft
// can recompute it.
//
// An impossible message, such as one with a gap or a lower term, is a fatal error. Calls
// must not overlap. Write does not keep the messages.
func (d *Disk) Write(messages []*raftpb.Message) error {
	d.write.Lock()
	defer d.write.Unlock()
	if err := d.failed(); err != nil {
		return err
	}
	for _, m := range messages {
		// A newer one may be there: the leader can send two before the log restarts at the first.
		if index := m.GetSnapshot().GetMetadata().GetIndex(); index > d.newest().index {
			return d.fail(fmt.Errorf("%s: log can't restart at index %d: it has no committed snapshot", d.o.Dir, index))
		}
	}
	err := d.journal.write(messages)
	if err != nil {
		return d.fail(err)
	}
	d.stalled.Store(false)
	if int64(d.journal.bytes.Load())-d.measured >= measureAfter {
		d.checkSpace()
	}
	return d.failed()
}

// Release drops the entries up to index, which a committed snapshot must cover. It reuses
// or removes journal files that only hold such entries. Only a failed fsync is fatal.
func (d *Disk) Release(index uint64) error {
	d.write.Lock()
	defer d.write.Unlock()
	if err := d.failed(); err != nil {
		return err
	}
	return d.release(index)
}

// release is Release for callers that hold d.write.
func (d *Disk) release(index uint64) error {
	err := d.journal.release(min(index, d.newest().index))
	if _, fatal := errors.AsType[*syncError](err); fatal {
		return d.fail(err)
	}
	return noSpace(err)
}

// StopWaitingForSpace makes calls fail, instead of waiting, when no space is free.
// Safe for concurrent use.
func (d *Disk) StopWaitingForSpace() { d.hurry() }

// Close syncs the journal (unless Sync is SyncNever), trims it and unlocks the folder. It
// returns the fatal error, if any. Later calls return ErrClosed.
func (d *Disk) Close() error {
	d.hurry()
	d.write.Lock()
	defer d.write.Unlock()
	err := d.failed()
	if errors.Is(err, ErrClosed) {
		return err
	}
	if err == nil {
		err = d.journal.finish()
	}
	d.mu.Lock()
	d.err = ErrClosed
	d.mu.Unlock()
	return errors.Join(noSpace(err), d.journal.close(), d.lock.Close())
}

func (d *Disk) failed() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// fail records a fatal error, which all later calls return.
func (d *Disk) fail(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil {
		d.err = noSpace(err)
		d.o.Logger.Error("data folder has failed", "dir", d.o.Dir, "error", err)
	}
	return d.err
}

// A syncError is a failed fsync. The content of the disk is unknown after it.
type syncError struct {
	path string
	err  error
}

func (e *syncError) Error() string { return "fsync of " + e.path + ": " + e.err.Error() }
func (e *syncError) Unwrap() error { return e.err }

// noSpace adds ErrNoSpace to the error if the file system is full.
func noSpace(err error) error {
	if errors.Is(err, ErrNoSpace) || !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNoSpace, err)
}
