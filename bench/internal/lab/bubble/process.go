package bubble

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"raftlab/internal/gcpolicy"
)

// process implements simcpu.Process for a child. It collects garbage before the runtime would, and takes
// the page faults of a growing heap in advance, because a node that has run for a while has none.
type process struct {
	nodes int64 // that share the heap
	goal  int64 // size of the heap in bytes at which the next collection is due
}

func (*process) CPUTime() time.Duration { return cpuTime() }

func (*process) Time(work func()) time.Duration {
	start := cpuTime()
	work()
	return cpuTime() - start
}

func (p *process) Collect() time.Duration {
	if readMetric("/memory/classes/heap/objects:bytes") < p.goal {
		return 0
	}
	collection := p.Time(runtime.GC)

	live := readMetric("/gc/heap/live:bytes")
	garbage := p.nodes * gcpolicy.MaxGarbage(live/p.nodes, readMetric("/gc/scan/total:bytes")/p.nodes)
	// Half of the room is left to the runtime, which would otherwise collect to keep the memory limit.
	garbage = min(garbage, max(readMetric("/gc/gomemlimit:bytes")-live, live/8)/2)
	p.goal = live + garbage
	// The runtime's own collections remain for work that never lets an instant end.
	debug.SetGCPercent(int(300 * garbage / live))
	if readMetric("/memory/classes/heap/free:bytes") < garbage {
		touchPages(garbage + garbage/4) // with a reserve, so that this is not needed after each collection
	}
	return collection
}

// touchPages leaves at least size bytes of free memory in the heap that cause no page faults.
func touchPages(size int64) {
	const blockSize = 1 << 20
	blocks := make([][]byte, size/blockSize+1)
	for i := range blocks {
		blocks[i] = make([]byte, blockSize)
		for offset := 0; offset < blockSize; offset += os.Getpagesize() {
			blocks[i][offset] = 1
		}
	}
	clear(blocks)
	runtime.GC()
}

func readMetric(name string) int64 {
	samples := []metrics.Sample{{Name: name}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}

// cpuTime avoids CLOCK_PROCESS_CPUTIME_ID, which Linux advances only with the scheduler's ticks while the
// process has a CPU timer or a CPU limit; see findings/pprof-cpu-clock.sh.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
