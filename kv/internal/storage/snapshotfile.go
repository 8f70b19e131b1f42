package storage

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
)

// A snapshot file holds exactly the bytes that the state machine wrote. This package adds no
// framing, because the state machine's format has its own checksum.
const snapshotPrefix = "snapshot-"

func snapshotName(index uint64) string { return fmt.Sprintf("%s%020d", snapshotPrefix, index) }

// snapshotInfo describes a snapshot file.
type snapshotInfo struct {
	index uint64
	path  string
	size  int64
}

// A SnapshotFile is a snapshot that is being written. It has no effect on the data directory until
// it is committed. It is not safe for concurrent use, but several may exist at the same time.
type SnapshotFile struct {
	disk     *Disk
	writer   snapshotWriter
	buffered *bufio.Writer // nil once the file has been committed or discarded
}

// CreateSnapshot starts a new snapshot. The caller must eventually call [SnapshotFile.Discard]. An
// error affects only this snapshot. CreateSnapshot is safe for concurrent use.
func (d *Disk) CreateSnapshot() (*SnapshotFile, error) {
	if err := d.fatalError(); err != nil {
		return nil, err
	}
	// Two leaders may send the same snapshot, so the temporary name is not derived from its index.
	tempPath := filepath.Join(d.opts.Dir, snapshotName(d.snapshotsCreated.Add(1))+tempSuffix)
	file, err := d.opts.FS.Create(tempPath)
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", wrapNoSpace(err))
	}
	f := &SnapshotFile{
		disk:   d,
		writer: snapshotWriter{disk: d, file: file, path: tempPath, walBytes: int64(d.wal.bytesWritten.Load())},
	}
	f.buffered = bufio.NewWriterSize(&f.writer, f.writer.blockSize())
	return f, nil
}

// Write appends to the snapshot. It waits for the device from time to time, so that an fsync of the
// WAL does not have to wait for the whole snapshot. An error, such as [ErrNoSpace], affects only
// this snapshot, unless [IsSyncError] reports true for it.
func (f *SnapshotFile) Write(p []byte) (int, error) { return f.buffered.Write(p) }

// Flush writes the buffered bytes to the file without syncing it, and fails like Write. If it
// returns nil, Commit needs no more space.
func (f *SnapshotFile) Flush() error { return f.buffered.Flush() }

// Commit makes the file the snapshot at index, which must not be lower than that of the latest
// snapshot. When it returns nil, the new snapshot is durable and has replaced the previous one.
//
// A failed fsync or rename is fatal. Commits must not overlap each other, but they may overlap calls
// of other methods.
func (f *SnapshotFile) Commit(index uint64) error {
	d := f.disk
	if index == 0 {
		return errors.New("cannot save a snapshot at index 0")
	}
	if latest := d.latestSnapshot().index; latest > index {
		return fmt.Errorf("cannot save a snapshot at index %d: the latest snapshot is at index %d", index, latest)
	}
	if err := cmp.Or(f.Flush(), d.fatalError()); err != nil {
		return err
	}
	info := snapshotInfo{index: index, path: filepath.Join(d.opts.Dir, snapshotName(index)), size: f.writer.size}
	if err := f.publish(info); err != nil {
		return d.fail(err)
	}
	f.close()
	return nil
}

// Discard removes the file, unless it has already been committed or discarded.
func (f *SnapshotFile) Discard() {
	if f.buffered == nil {
		return
	}
	f.close()
	f.disk.removeObsolete(f.writer.path)
	f.disk.addPartialSnapshotBytes(-f.writer.size)
}

func (f *SnapshotFile) close() {
	f.buffered = nil
	if err := f.writer.file.Close(); err != nil {
		// The data is either durable or unwanted, so at worst a file descriptor leaks.
		f.disk.opts.Logger.Warn("failed to close snapshot file", "file", f.writer.path, "error", err)
	}
}

// ReadSnapshot calls read with the content of the latest snapshot and returns its error. It must not
// overlap a commit.
func (d *Disk) ReadSnapshot(read func(io.Reader) error) error {
	return withFile(d.opts.FS, d.latestSnapshot().path, func(file File, size int64) error {
		return read(io.NewSectionReader(file, 0, size))
	})
}

func (d *Disk) addPartialSnapshotBytes(delta int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.partialSnapshotBytes += delta
}

// publish makes a completely written snapshot durable and removes the previous one.
func (f *SnapshotFile) publish(info snapshotInfo) error {
	d := f.disk
	if err := f.writer.file.Sync(); err != nil {
		return &syncError{path: f.writer.path, err: err}
	}
	if err := d.opts.FS.Rename(f.writer.path, info.path); err != nil {
		return err
	}
	if err := d.opts.FS.SyncDir(d.opts.Dir); err != nil {
		return &syncError{path: d.opts.Dir, err: err}
	}

	// The old snapshot goes first. Until then it occupies the space that the new one counts as free.
	if old := d.latestSnapshot(); old.index != 0 && old.index != info.index {
		d.removeObsolete(old.path)
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.partialSnapshotBytes -= info.size
	d.snapshot = info
	return nil
}

func (d *Disk) latestSnapshot() snapshotInfo {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.snapshot
}
