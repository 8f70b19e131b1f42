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

// ShortenTimeSlices applies to all threads of this process, including later ones, but not to its child
// processes.
func TestShortSlices(t *testing.T) {
	usual := slice(t, 0)
	if !setSlices(t, 2*usual) || slice(t, 0) != 2*usual {
		t.Skip("skipped: this kernel sets no slices")
	}
	setSlices(t, usual)
	t.Cleanup(func() { setSlices(t, usual) })
	restore := timer.ShortenTimeSlices()
	const short = 100 * time.Microsecond
	var locked, looked sync.WaitGroup
	locked.Add(20)
	for range 20 { // LockOSThread gives each its own thread
		looked.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			s := slice(t, 0)
			assert.Equal(t, short, s, "a thread with slices of %v", s)
		})
	}
	looked.Wait()
	ctx := testutil.Context(t)
	c, err := cluster.Start(ctx, cluster.Config{Topology: cluster.Processes, Nodes: 1, ServerBin: serverBin})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, c.Close())
	}()
	s := slice(t, c.Node(1).PID)
	assert.Equal(t, usual, s, "a node has slices of %v, usual are %v", s, usual)
	for _, thread := range threads(t) {
		if s := slice(t, thread); s != short && s != 0 {
			t.Errorf("after starting a node, thread %d has slices of %v", thread, s)
		}
	}
	restore()
	for _, thread := range threads(t) {
		if s := slice(t, thread); s != usual && s != 0 {
			t.Errorf("restored, thread %d has slices of %v, usual are %v", thread, s, usual)
		}
	}
}

// slice returns the scheduler's time slice for a thread, or 0 if the thread has ended.
func slice(t *testing.T, thread int) time.Duration {
	attr, err := unix.SchedGetAttr(thread, 0)
	if errors.Is(err, unix.ESRCH) {
		return 0
	}
	if err != nil {
		t.Errorf("slice of thread %d: %v", thread, err)
		return 0
	}
	return time.Duration(attr.Runtime)
}

func setSlices(t *testing.T, s time.Duration) bool {
	for range 2 {
		for _, thread := range threads(t) {
			err := unix.SchedSetAttr(thread, &unix.SchedAttr{Policy: unix.SCHED_NORMAL, Runtime: uint64(s)}, 0)
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return false
			}
		}
	}
	return true
}

func threads(t *testing.T) (ids []int) {
	entries, err := os.ReadDir("/proc/self/task")
	assert.NoError(t, err)
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		assert.NoError(t, err)
		ids = append(ids, id)
	}
	return ids
}
