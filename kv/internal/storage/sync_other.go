//go:build !linux

package storage

import (
	"errors"
	"syscall"
)

// Sync implements File.
func (f osFile) Sync() error { return f.File.Sync() }

// WriteBack implements File. It avoids os.File.Sync, which on macOS also flushes the cache of the
// device.
func (f osFile) WriteBack() error {
	for {
		err := syscall.Fsync(int(f.Fd()))
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// StartWriteBack implements File. It does nothing, because only Linux has a system call for it.
func (osFile) StartWriteBack() error { return nil }
