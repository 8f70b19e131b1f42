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
