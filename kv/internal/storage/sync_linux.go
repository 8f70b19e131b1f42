package storage

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Sync uses fdatasync, which persists the size of the file but, unlike fsync, not its timestamps.
func (f osFile) Sync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// WriteBack uses sync_file_range, which unlike fdatasync neither commits the journal of the file
// system nor flushes the cache of the device.
func (f osFile) WriteBack() error {
	const flags = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	for {
		err := unix.SyncFileRange(int(f.Fd()), 0, 0, flags) // a length of 0 means the whole file
		if errors.Is(err, errors.ErrUnsupported) {
			return f.Sync()
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// StartWriteBack blocks only while the queue of the device is full. If writing a page fails later, the
// next WriteBack or Sync reports that.
func (f osFile) StartWriteBack() error {
	err := unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EINTR) {
		return nil
	}
	return err
}
