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

const (
	// minTimeSlice is the shortest time slice that Linux accepts.
	minTimeSlice = 100 * time.Microsecond
	// defaultTimeSlice lets the kernel choose.
	defaultTimeSlice = 0
	// callingThread is the thread ID that stands for the caller.
	callingThread = 0
)

// ShortenTimeSlices requests the shortest scheduler time slice for all current and future threads
// of this process, until restore is called. The threads keep their share of the CPU and run sooner
// after a wakeup, but they preempt other processes more often.
//
// It uses sched_setattr and needs Linux 6.12 or later. It does nothing if the kernel rejects the
// request. The setting is process-wide, so there must be only one caller at a time.
func ShortenTimeSlices() (restore func()) {
	if setProcessTimeSlice(minTimeSlice) != nil {
		return func() {}
	}
	return func() { _ = setProcessTimeSlice(defaultTimeSlice) } // the same call succeeded above
}

// WithDefaultTimeSlice calls f on a thread that has the kernel's default time slice, and returns
// f's error. Use it to start a child process, which would otherwise inherit a shortened slice.
func WithDefaultTimeSlice(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	previous, err := setThreadTimeSlice(callingThread, defaultTimeSlice)
	if err == nil {
		defer setThreadTimeSlice(callingThread, previous) //nolint:errcheck // the same call succeeded above
	}
	return f()
}

// setProcessTimeSlice sets the time slice of all threads.
func setProcessTimeSlice(slice time.Duration) error {
	// The second pass catches threads that were started by a thread the first had not yet reached.
	for range 2 {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err != nil {
				return err
			}
			_, err = setThreadTimeSlice(id, slice)
			if err != nil && !errors.Is(err, syscall.ESRCH) { // ESRCH: the thread has exited
				return err
			}
		}
	}
	return nil
}

// setThreadTimeSlice sets the time slice of one thread and returns the previous one. It does
// nothing unless the thread has the normal scheduling policy.
func setThreadTimeSlice(threadID int, slice time.Duration) (previous time.Duration, err error) {
	attr, err := unix.SchedGetAttr(threadID, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL {
		return 0, err
	}
	previous = time.Duration(attr.Runtime)
	attr.Runtime = uint64(slice)
	return previous, unix.SchedSetAttr(threadID, attr, 0)
}
