package timer

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// shortSlice is the shortest time slice that Linux accepts.
const shortSlice = 100 * time.Microsecond

// ShortenTimeSlices gives the threads of this process, and those that they start, shorter time
// slices until restore is called (sched_setattr, Linux 6.12 or later). They run sooner after
// they wake, with the same share of the CPU, but interrupt other processes more often. It does
// nothing if the kernel refuses. Only one caller at a time may use it.
func ShortenTimeSlices() (restore func()) {
	if setSlices(shortSlice) != nil {
		return func() {}
	}
	return func() { _ = setSlices(0) } // it could be set before
}

// setSlices sets the slices of all threads.
func setSlices(slice time.Duration) error {
	for range 2 { // a thread not yet reached may have started another
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, t := range threads {
			id, err := strconv.Atoi(t.Name())
			if err != nil {
				return err
			}
			if _, err := setSlice(id, slice); err != nil && !errors.Is(err, syscall.ESRCH) { // it may have ended
				return err
			}
		}
	}
	return nil
}

// WithDefaultTimeSlice calls f, which starts a process, on a thread with the kernel's usual slices: a
// process inherits them.
func WithDefaultTimeSlice(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, err := setSlice(0, 0)
	if err == nil {
		defer setSlice(0, before) //nolint:errcheck // it could be set before
	}
	return f()
}

// setSlice sets the slice of a thread, 0 for the calling one, and returns the former. A slice
// of 0 is the kernel's choice. Only the normal scheduling policy has slices.
func setSlice(thread int, slice time.Duration) (before time.Duration, err error) {
	attr, err := unix.SchedGetAttr(thread, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL {
		return 0, err
	}
	before = time.Duration(attr.Runtime)
	attr.Runtime = uint64(slice)
	return before, unix.SchedSetAttr(thread, attr, 0)
}
