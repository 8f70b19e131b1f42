package bubble

import (
	"io"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

var garbage []byte

func TestProcessCollectsBeforeTheRuntimeAndGrowsNoHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	live := make([]byte, 8<<20)
	p := &process{nodes: 3}
	assert.Positive(t, p.Collect())
	assert.GreaterOrEqual(t, readMetric("/memory/classes/heap/free:bytes"), int64(32<<20), "touched pages")

	automatic := readMetric("/gc/cycles/automatic:gc-cycles")
	allocated := 0
	for p.Collect() == 0 && allocated < 100<<20 {
		garbage = make([]byte, 1<<20)
		allocated += len(garbage)
	}
	assert.InDelta(t, 36<<20, allocated, 4<<20, "a small heap gets four times its size")
	assert.Equal(t, automatic, readMetric("/gc/cycles/automatic:gc-cycles"))
	garbage = live
}

// A profile arms a CPU timer, as ulimit -t does. The clock must not then advance in ticks of 1 ms or more.
func TestCPUClockStaysFineUnderACPUTimer(t *testing.T) {
	if pprof.StartCPUProfile(io.Discard) == nil { // otherwise go test has started one
		defer pprof.StopCPUProfile()
	}
	var steps []time.Duration
	for last := cpuTime(); len(steps) < 101; {
		if now := cpuTime(); now > last {
			steps = append(steps, now-last)
			last = now
		}
	}
	slices.Sort(steps)
	assert.Less(t, steps[50], 200*time.Microsecond)
}
