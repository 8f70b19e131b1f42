package timer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// newTimerFD returns a file that becomes readable once the duration passed to arm has elapsed. It
// returns nil if the kernel cannot create one.
func newTimerFD() (file *os.File, arm func(time.Duration) error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, nil
	}
	arm = func(d time.Duration) error {
		return unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
	}
	return os.NewFile(uintptr(fd), "timer"), arm
}
