package storage

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Sync implements File with fdatasync, which writes the length of the file but not its
// timestamps.
func (f osFile) Sync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
