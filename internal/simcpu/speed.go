package simcpu

import (
	"slices"
	"time"
)

const (
	// standardTime is how long a run of the reference work takes on a standard core. It was chosen once, as the
	// median on a shared virtual machine with a 2.0 GHz Xeon of the Skylake generation.
	standardTime = 50 * time.Microsecond

	// The speed of a shared core changes within tens of milliseconds, so only the latest timings count.
	recentTimings = 16
	// trimmedTimings is how many of them are ignored at either end. An interrupt lengthens a timing, and the
	// kernel shortens one when it deducts the time that the hypervisor has taken.
	trimmedTimings = 2
)

// speedometer follows the speed of the core on which a process runs.
type speedometer struct {
	process Process
	work    *referenceWork
	timings [recentTimings]time.Duration // a ring
	oldest  int                          // index in timings
	speed   float64                      // in standard cores
}

func newSpeedometer(process Process) *speedometer {
	s := &speedometer{process: process, work: newReferenceWork(), speed: 1}
	for range recentTimings {
		s.update()
	}
	return s
}

// update times the reference work once more.
func (s *speedometer) update() {
	s.work.warmUp()
	s.timings[s.oldest] = s.process.Time(s.work.run)
	s.oldest = (s.oldest + 1) % recentTimings

	sorted := s.timings
	slices.Sort(sorted[:])
	kept := sorted[trimmedTimings : recentTimings-trimmedTimings]
	if kept[0] == 0 { // the CPU clock is too coarse to tell
		return
	}
	var total time.Duration
	for _, timing := range kept {
		total += timing
	}
	s.speed = float64(standardTime) * float64(len(kept)) / float64(total)
}
