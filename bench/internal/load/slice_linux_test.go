package load

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// timeSliceTarget is a target that notes the time slice of the thread that calls it.
type timeSliceTarget struct{ slice time.Duration }

func (s *timeSliceTarget) Open(context.Context, int) (Sender, error) { return s.Do, nil }
func (s *timeSliceTarget) Do(context.Context, *Op) Result {
	attr, err := unix.SchedGetAttr(0, 0)
	s.slice = time.Duration(attr.Runtime)
	return Result{Err: err}
}

// Short slices serve clients that have a time to keep. In a closed loop they would only interrupt
// the nodes, which then do fewer operations.
func TestOnlyOpenLoopShortensSchedulerSlices(t *testing.T) {
	slice := func(rate float64) time.Duration {
		c := testConfig()
		c.Clients, c.Rate, c.Warmup, c.Duration = 1, rate, 0, 20*time.Millisecond
		var s timeSliceTarget
		r, err := Run(t.Context(), c, &s, nil)
		require.NoError(t, err, "rate %v", rate)
		require.NotEqualValues(t, 0, r.Operations, "rate %v: %+v", rate, r)
		return s.slice
	}
	usual := slice(0)
	if usual == 0 {
		t.Skip("skipped: this kernel has no slices")
	}
	short := slice(1000)
	assert.Less(t, short, usual, "an open loop has slices of %v, usual are %v", short, usual)
	again := slice(0)
	assert.Equal(t, usual, again, "after an open loop, a closed loop has slices of %v, usual are %v", again, usual)
}
