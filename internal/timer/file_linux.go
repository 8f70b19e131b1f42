package timer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// newFile returns a file that becomes readable after the duration passed to set, or nil if
// the kernel provides none.
func newFile() (file *os.File, set func(time.Duration) error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, nil
	}
	return os.NewFile(uintptr(fd), "timer"), func(d time.Duration) error {
		return unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
	}
}
