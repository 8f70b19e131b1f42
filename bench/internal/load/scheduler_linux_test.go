package load

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftlab/internal/testutil"
)

// timeSliceTarget is a target that records the scheduler time slice of the calling thread.
type timeSliceTarget struct{ slice time.Duration }

func (s *timeSliceTarget) Open(context.Context, int) (Sender, error) { return s.Do, nil }
func (s *timeSliceTarget) Do(context.Context, *Op) Result {
	attr, err := unix.SchedGetAttr(0, 0)
	s.slice = time.Duration(attr.Runtime)
	return Result{Err: err}
}

// Short scheduler slices help an open loop to keep its schedule. In a closed loop, they would only
// preempt the nodes and lower their throughput.
func TestOnlyOpenLoopShortensSchedulerSlices(t *testing.T) {
	testutil.SkipWithoutProc(t)
	slice := func(rate float64) time.Duration {
		c := testPlan()
		c.Clients = 1
		c.Rate = rate
		c.Warmup = 0
		c.Duration = 20 * time.Millisecond
		var s timeSliceTarget
		testutil.Eventually(t, "a window has an operation", func() bool { // a busy machine may stall for 20 ms
			r, err := Run(t.Context(), c, &s, Hooks{})
			require.NoError(t, err, "rate %v", rate)
			return r.Operations > 0
		})
		return s.slice
	}
	usual := slice(0)
	if usual == 0 {
		t.Skip("this kernel does not report scheduler slices")
	}
	short := slice(1000)
	assert.Less(t, short, usual, "an open loop has slices of %v, the default is %v", short, usual)
	again := slice(0)
	assert.Equal(t, usual, again, "after an open loop, a closed loop has slices of %v, the default is %v", again, usual)
}
