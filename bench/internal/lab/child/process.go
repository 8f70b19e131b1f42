package child

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"raftlab/internal/gcpolicy"
)

const noTimeLimit = time.Duration(math.MaxInt64)

// process implements simcpu.Process for a child. It collects garbage before the runtime would, and takes
// the page faults of a growing heap in advance, because a node that has run for a while has none.
//
// By their policy, the nodes together would let hundreds of megabytes of garbage accumulate. Touching that
// much memory takes a short trial far longer than collecting more often does. So the process starts with
// the room of one node, and charges only the share of each collection that the policy would have needed.
// Each collection then buys as many pages as can be touched in the time that it took, until all nodes
// have their room. As in the ski rental problem, this balances the two costs without knowing how long the
// trial is, or how much a page fault costs.
type process struct {
	nodes int64 // that share the heap

	// These fields describe the latest collection. All sizes are in bytes.
	collection time.Duration // the CPU time that it took
	live       int64         // the heap that it left
	allowed    int64         // the garbage after which the nodes would collect again
	room       int64         // the garbage after which the process does; at most allowed
}

func (*process) CPUTime() time.Duration { return cpuTime() }

func (*process) Time(work func()) time.Duration {
	start := cpuTime()
	work()
	return cpuTime() - start
}

// Collect returns the part of the collection's time that the nodes have to pay for.
func (p *process) Collect() time.Duration {
	garbage := readMetric("/memory/classes/heap/objects:bytes") - p.live
	if garbage < p.room {
		return 0
	}
	share := min(float64(garbage)/float64(max(p.allowed, 1)), 1)
	touchPages(p.allowed-p.room, p.collection) // first, so that this collection frees them
	p.collection = p.Time(runtime.GC)

	p.live = readMetric("/gc/heap/live:bytes")
	p.allowed = p.nodes * gcpolicy.MaxGarbage(p.live/p.nodes, readMetric("/gc/scan/total:bytes")/p.nodes)
	// Half of the remaining memory is left to the runtime, which would otherwise collect to keep the limit.
	p.allowed = min(p.allowed, max(readMetric("/gc/gomemlimit:bytes")-p.live, p.live/8)/2)
	// The runtime's own collections remain for work that never lets an instant end.
	debug.SetGCPercent(int(300 * p.allowed / p.live))

	minRoom := p.allowed / p.nodes
	if room := touchedRoom(); room < minRoom {
		reserve := minRoom / 2 // so that this is not needed after each collection
		touchPages(minRoom+reserve-room, noTimeLimit)
		runtime.GC()
	}
	p.room = min(max(touchedRoom(), minRoom), p.allowed)
	return time.Duration(share * float64(p.collection))
}

// touchedRoom returns how many bytes can be allocated without page faults. It leaves a fifth of the free
// memory for gaps that are too small to use, and for what is allocated until the next call of Collect.
func touchedRoom() int64 { return readMetric("/memory/classes/heap/free:bytes") * 4 / 5 }

// touchPages adds size bytes of new pages to the heap, or as many as it can within the CPU time limit. They
// are garbage afterward. Huge pages would be no remedy: in a virtual machine that returns free memory to its
// host, they can cost five times as much.
func touchPages(size int64, limit time.Duration) {
	const (
		blockSize         = 1 << 20
		madvPopulateWrite = 23 // since Linux 5.14
	)
	start := cpuTime()
	var blocks [][]byte // kept, or a collection by the runtime could keep the heap from growing
	for goal := residentSize() + size; residentSize() < goal && cpuTime()-start < limit; {
		block := make([]byte, blockSize)
		if runtime.GOOS == "linux" { // one call costs a third less than a fault for each page
			_ = unix.Madvise(block, madvPopulateWrite)
		}
		for offset := 0; offset < blockSize; offset += os.Getpagesize() {
			block[offset] = 1
		}
		blocks = append(blocks, block)
	}
	runtime.KeepAlive(blocks)
}

// residentSize returns the bytes that the runtime has taken from the operating system.
func residentSize() int64 {
	return readMetric("/memory/classes/total:bytes") - readMetric("/memory/classes/heap/released:bytes")
}

func readMetric(name string) int64 {
	samples := []metrics.Sample{{Name: name}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}

// cpuTime avoids CLOCK_PROCESS_CPUTIME_ID, which Linux advances only with the scheduler's ticks while the
// process has a CPU timer or a CPU limit; see docs/findings/pprof-cpu-clock.sh.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
