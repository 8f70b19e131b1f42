package cluster_test

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
)

// timer.ShortenTimeSlices applies to all threads of this process, including later ones, but not to
// its child processes.
func TestShortTimeSlices(t *testing.T) {
	testutil.SkipWithoutProc(t)
	baseline := timeSlice(t, 0)
	if !setTimeSlices(t, 2*baseline) || timeSlice(t, 0) != 2*baseline {
		t.Skip("this kernel does not support custom time slices")
	}
	setTimeSlices(t, baseline)
	t.Cleanup(func() { setTimeSlices(t, baseline) })
	restore := timer.ShortenTimeSlices()
	const short = 100 * time.Microsecond
	var locked, checked sync.WaitGroup
	locked.Add(20)
	for range 20 { // LockOSThread gives each goroutine its own thread
		checked.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			s := timeSlice(t, 0)
			assert.Equal(t, short, s, "time slice of a new thread")
		})
	}
	checked.Wait()
	ctx := testutil.Context(t)
	c, err := cluster.Start(ctx, cluster.Config{Topology: cluster.MultiProcess, Nodes: 1, ServerBin: serverBin})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, c.Close())
	}()
	s := timeSlice(t, c.Node(1).PID)
	assert.Equal(t, baseline, s, "time slice of a node")
	for _, thread := range threadIDs(t) {
		if s := timeSlice(t, thread); s != short && s != 0 {
			t.Errorf("after starting a node, thread %d has a time slice of %v, want %v", thread, s, short)
		}
	}
	restore()
	for _, thread := range threadIDs(t) {
		if s := timeSlice(t, thread); s != baseline && s != 0 {
			t.Errorf("after restoring, thread %d has a time slice of %v, want %v", thread, s, baseline)
		}
	}
}

// timeSlice returns the scheduler's time slice for a thread, or 0 if the thread has exited.
func timeSlice(t *testing.T, thread int) time.Duration {
	attr, err := unix.SchedGetAttr(thread, 0)
	if errors.Is(err, unix.ESRCH) {
		return 0
	}
	if err != nil {
		t.Errorf("time slice of thread %d: %v", thread, err)
		return 0
	}
	return time.Duration(attr.Runtime)
}

func setTimeSlices(t *testing.T, s time.Duration) bool {
	for range 2 {
		for _, thread := range threadIDs(t) {
			err := unix.SchedSetAttr(thread, &unix.SchedAttr{Policy: unix.SCHED_NORMAL, Runtime: uint64(s)}, 0)
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return false
			}
		}
	}
	return true
}

func threadIDs(t *testing.T) (ids []int) {
	entries, err := os.ReadDir("/proc/self/task")
	assert.NoError(t, err)
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		assert.NoError(t, err)
		ids = append(ids, id)
	}
	return ids
}
