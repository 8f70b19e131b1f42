package storage

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// A snapshot is a file named after its index, such as snapshot-00000000000000000123. It holds the
// output of the state machine, which has checksums of its own.
const (
	snapshotPrefix = "snapshot-"
	snapshotBuffer = 256 << 10 // bytes to collect before a write
)

func snapshotName(index uint64) string { return fmt.Sprintf("%s%020d", snapshotPrefix, index) }

type snapshotInfo struct {
	index uint64
	path  string
	size  int64
}

// SaveSnapshot stores the output of write as the state at meta, whose index must be at least that of
// the newest snapshot. When it returns, the snapshot survives a crash, and the one before is
// removed. An error, such as a full disk, affects this snapshot only; a failed fsync or rename is
// fatal to the Disk. Calls must not overlap, but may overlap those of other methods.
func (d *Disk) SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error {
	if meta.GetIndex() == 0 {
		return errors.New("snapshot at index 0")
	}
	if err := d.failed(); err != nil {
		return err
	}
	if newest := d.newest().index; newest > meta.GetIndex() {
		return fmt.Errorf("snapshot of index %d is older than the newest, of index %d", meta.GetIndex(), newest)
	}
	before := int64(d.journal.bytes.Load())
	path := filepath.Join(d.o.Dir, snapshotName(meta.GetIndex()))
	f, err := d.o.FS.Create(path + tempSuffix)
	if err != nil {
		return fmt.Errorf("new snapshot: %w", noSpace(err))
	}
	s := &snapshotWriter{d: d, f: f}
	out := bufio.NewWriterSize(s, snapshotBuffer)
	if err = write(out); err == nil {
		err = cmp.Or(out.Flush(), d.failed())
	}
	if err == nil {
		if err = d.publish(f, snapshotInfo{meta.GetIndex(), path, s.size}, before); err != nil {
			err = d.fail(err)
		}
	}
	if err != nil {
		err = errors.Join(err, f.Close(), d.o.FS.Remove(path+tempSuffix))
		d.mu.Lock()
		defer d.mu.Unlock()
		d.partial = 0
		return err
	}
	if err := f.Close(); err != nil {
		// The data is durable. At worst a file descriptor leaks.
		d.o.Logger.Warn("snapshot was written but not closed", "file", path, "error", err)
	}
	return nil
}

// snapshotWriter writes to the file of a snapshot.
type snapshotWriter struct {
	d    *Disk
	f    File
	size int64 // bytes written
}

// Write keeps a snapshot that doesn't fit from blocking the journal.
func (s *snapshotWriter) Write(p []byte) (int, error) {
	var n int
	free, err := s.d.unused()
	if err == nil && free < journalRoom*3/2 && s.size >= journalRoom {
		err = fmt.Errorf("%w: %d bytes are left for the journal", ErrNoSpace, free)
	} else {
		n, err = s.f.WriteAt(p, s.size)
	}
	if err != nil {
		return n, fmt.Errorf("write to a snapshot at offset %d: %w", s.size, noSpace(err))
	}
	s.size += int64(n)
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.d.partial = s.size
	return n, nil
}

// publish makes a complete snapshot durable and removes the one before. before is the number of
// journal bytes that it covers.
func (d *Disk) publish(f File, info snapshotInfo, before int64) error {
	if err := f.Sync(); err != nil {
		return &syncError{info.path + tempSuffix, err}
	}
	if err := d.o.FS.Rename(info.path+tempSuffix, info.path); err != nil {
		return err
	}
	if err := d.o.FS.SyncDir(d.o.Dir); err != nil {
		return &syncError{d.o.Dir, err}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.partial, d.covered = 0, before
	if old := d.snapshot; old.index != 0 && old.index != info.index {
		d.discard(old.path)
	}
	d.snapshot = info
	return nil
}

// discard removes a superfluous file. It does no harm if the file survives or
// reappears after a power cut.
func (d *Disk) discard(path string) {
	if err := d.o.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.o.Logger.Warn("superfluous file can't be removed", "file", path, "error", err)
	}
}

func (d *Disk) newest() snapshotInfo {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.snapshot
}
