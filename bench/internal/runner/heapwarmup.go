package runner

import (
	"context"
	"slices"
	"syscall"
	"time"

	"raftlab/bench/internal/experiment"
)

// A fresh node takes a page fault for every page of its heap that it touches for the first time.
// With values of 4 MiB that costs more than a third of the throughput, and it lasts for a certain
// amount of work rather than for a certain time. So after their warm-up by time, clusters keep
// writing until their heaps have reached their full size.

// maxHeapWarmup is how long filling the heap of a group's typical cluster may take. If it takes
// longer, as with small values or a slow link, the page faults are spread too thinly to matter.
const maxHeapWarmup = 3 * time.Second

// maxGarbage is about the most garbage that a node accumulates between two collections, however
// high its memory limit is. It mirrors maxHeadroom in package memlimit. A heap of large values gets
// less, but not in older builds, which server-bin must compare just as warm.
const maxGarbage = 256 << 20

// heapWarmupOperations returns the number of operations after which a variant's nodes have touched
// their whole heap. It returns 0 if that is unknown, or if the load doesn't grow the heap.
func heapWarmupOperations(s *experiment.Settings) uint64 {
	if d := s.Driver(); !d.RunsNodes || d.CallsInProcess || s.Op != "put" {
		return 0
	}
	heapSize := s.StableMemoryLimit()
	if s.Node.MemoryLimit > 0 {
		heapSize = min(s.Node.MemoryLimit, heapSize+maxGarbage)
	}
	return uint64(heapSize) / uint64(max(1, s.MeanValueSize()))
}

// remainingHeapWarmup returns how long the trial still has to run, at its current speed, until its
// heaps have reached their full size.
func (t *interleavedTrial) remainingHeapWarmup() time.Duration {
	s := &t.variant.Settings
	needed := heapWarmupOperations(s)
	remaining := needed - min(needed, t.warmupOperations)
	return time.Duration(remaining) * t.meanLatency / time.Duration(s.Load.Clients)
}

// needsHeapWarmup reports whether a group's clusters are warmed up until their heaps have reached
// their full size. The decision holds for the whole group, so that no variant is measured colder
// than another by chance. A warm-up that the user chose is never extended.
func (r *runner) needsHeapWarmup(trials []*interleavedTrial) bool {
	var remaining []time.Duration
	for _, t := range trials {
		remaining = append(remaining, t.remainingHeapWarmup())
	}
	remaining = slices.DeleteFunc(remaining, func(d time.Duration) bool { return d == 0 })
	return !r.Experiment.Measure.FixedWarmup && len(remaining) > 0 && median(remaining) <= maxHeapWarmup
}

// warmUpHeap runs the load until the heaps have reached their full size, for at most maxHeapWarmup.
// A cluster that needs longer is so slow that its page faults hardly matter.
func (t *interleavedTrial) warmUpHeap(ctx context.Context) error {
	deadline := time.Now().Add(maxHeapWarmup)
	for {
		duration := min(t.remainingHeapWarmup(), time.Until(deadline))
		if duration <= 0 {
			return nil
		}
		if err := t.signal(syscall.SIGCONT); err != nil {
			return err
		}
		// The cluster speeds up as it gets warm, so the remaining time is an overestimate.
		if err := t.runWarmup(ctx, max(duration*2/3, minSliceLength)); err != nil {
			return err
		}
	}
}
