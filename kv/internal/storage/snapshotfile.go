package storage

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// A snapshot file holds exactly the bytes that the state machine wrote. This package adds no
// framing, because the state machine's format has its own checksum.
const (
	snapshotPrefix     = "snapshot-"
	snapshotBufferSize = 256 << 10
)

func snapshotName(index uint64) string { return fmt.Sprintf("%s%020d", snapshotPrefix, index) }

// snapshotInfo describes a snapshot file.
type snapshotInfo struct {
	index uint64
	path  string
	size  int64
}

// SaveSnapshot stores the output of write as the snapshot that meta describes. Its index must not
// be lower than that of the latest snapshot. When SaveSnapshot returns nil, the new snapshot is
// durable and has replaced the previous one.
//
// Most errors, such as one from write or [ErrNoSpace], affect only this snapshot. A failed fsync or
// rename is fatal. Calls must not overlap each other, but they may overlap calls of other methods.
func (d *Disk) SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error {
	index := meta.GetIndex()
	if index == 0 {
		return errors.New("cannot save a snapshot at index 0")
	}
	if err := d.fatalError(); err != nil {
		return err
	}
	if latest := d.latestSnapshot().index; latest > index {
		return fmt.Errorf("cannot save a snapshot at index %d: the latest snapshot is at index %d", index, latest)
	}

	walBytes := int64(d.wal.bytesWritten.Load())
	path := filepath.Join(d.opts.Dir, snapshotName(index))
	file, err := d.opts.FS.Create(path + tempSuffix)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", wrapNoSpace(err))
	}

	w := &snapshotWriter{disk: d, file: file}
	buffered := bufio.NewWriterSize(w, snapshotBufferSize)
	err = write(buffered)
	if err == nil {
		err = cmp.Or(buffered.Flush(), d.fatalError())
	}
	if err == nil {
		err = d.publishSnapshot(file, snapshotInfo{index: index, path: path, size: w.size}, walBytes)
		if err != nil {
			err = d.fail(err)
		}
	}
	if err != nil {
		err = errors.Join(err, file.Close(), d.opts.FS.Remove(path+tempSuffix))
		d.setPartialSnapshotBytes(0)
		return err
	}

	if err := file.Close(); err != nil {
		// The data is already durable, so at worst a file descriptor leaks.
		d.opts.Logger.Warn("failed to close snapshot file", "file", path, "error", err)
	}
	return nil
}

// A snapshotWriter writes a snapshot file and accounts for the disk space that it uses.
type snapshotWriter struct {
	disk *Disk
	file File
	size int64 // bytes written so far
}

// Write fails with ErrNoSpace shortly before the disk is full, so that a snapshot that does not fit
// cannot stall the WAL.
func (w *snapshotWriter) Write(p []byte) (int, error) {
	var n int
	free, err := w.disk.freeIncludingBallast()
	if err == nil && free < snapshotHeadroom && w.size >= ballastSize {
		err = fmt.Errorf("%w: the remaining %d bytes are reserved for the WAL", ErrNoSpace, free)
	} else {
		n, err = w.file.WriteAt(p, w.size)
	}
	if err != nil {
		return n, fmt.Errorf("write to snapshot at offset %d: %w", w.size, wrapNoSpace(err))
	}
	w.size += int64(n)
	w.disk.setPartialSnapshotBytes(w.size)
	return n, nil
}

func (d *Disk) setPartialSnapshotBytes(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.partialSnapshotBytes = size
}

// publishSnapshot makes a completely written snapshot durable and removes the previous one.
// walBytes is the value that wal.bytesWritten had when the snapshot was started.
func (d *Disk) publishSnapshot(file File, info snapshotInfo, walBytes int64) error {
	if err := file.Sync(); err != nil {
		return &syncError{path: info.path + tempSuffix, err: err}
	}
	if err := d.opts.FS.Rename(info.path+tempSuffix, info.path); err != nil {
		return err
	}
	if err := d.opts.FS.SyncDir(d.opts.Dir); err != nil {
		return &syncError{path: d.opts.Dir, err: err}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.partialSnapshotBytes = 0
	d.walBytesAtSnapshot = walBytes
	if old := d.snapshot; old.index != 0 && old.index != info.index {
		d.removeObsolete(old.path)
	}
	d.snapshot = info
	return nil
}

func (d *Disk) latestSnapshot() snapshotInfo {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.snapshot
}
