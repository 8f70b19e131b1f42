package child

import (
	"io"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

var garbage []byte

// allocateUntilCollection returns how many bytes of garbage make p collect, and the time that it charges.
func allocateUntilCollection(p *process) (allocated int64, charged time.Duration) {
	for ; charged == 0 && allocated < 100<<20; charged = p.Collect() {
		garbage = make([]byte, 1<<20)
		allocated += int64(len(garbage))
	}
	return allocated, charged
}

func TestProcessCollectsBeforeTheRuntimeAndGrowsNoHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	live := make([]byte, 8<<20)
	defer runtime.KeepAlive(live)
	debug.FreeOSMemory()
	p := &process{nodes: 3}
	assert.Positive(t, p.Collect())
	assert.InDelta(t, 36<<20, p.allowed, 4<<20, "a small heap gets four times its size")
	assert.GreaterOrEqual(t, readMetric("/memory/classes/heap/free:bytes"), p.room, "touched pages")

	automatic := readMetric("/gc/cycles/automatic:gc-cycles")
	allowed := p.allowed
	p.collection = noTimeLimit // it buys all the pages that are missing
	allocated, charged := allocateUntilCollection(p)
	assert.GreaterOrEqual(t, allocated, allowed/3, "a short trial has the room of one node")
	assert.Less(t, allocated, allowed*2/3, "a short trial does not touch the room of all nodes")
	share := float64(charged) / float64(p.collection)
	assert.InDelta(t, float64(allocated)/float64(allowed), share, 0.05, "the nodes pay for their own policy")

	p.collection = noTimeLimit
	allocateUntilCollection(p)
	allowed = p.allowed
	allocated, charged = allocateUntilCollection(p)
	assert.InEpsilon(t, allowed, allocated, 0.15, "a long trial has the room of all nodes")
	assert.InEpsilon(t, p.collection, charged, 0.15)
	assert.Equal(t, automatic, readMetric("/gc/cycles/automatic:gc-cycles"))
}

func TestTouchingEndsAtItsSizeOrItsTime(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	debug.FreeOSMemory()
	before := residentSize()
	touchPages(8<<20, 0)
	assert.InDelta(t, before, residentSize(), 1<<20)
	touchPages(8<<20, noTimeLimit)
	assert.InDelta(t, before+8<<20, residentSize(), 2<<20)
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
