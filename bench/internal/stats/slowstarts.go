package stats

import (
	"fmt"
	"math"
	"slices"
)

// OutlierCounts counts the blocks in which one side was much slower than usual beside the other. Medians and signed ranks
// overlook a build that is half as fast in one start of ten.
type OutlierCounts struct{ Variant, Baseline, Repetitions int }

const (
	// muchSlower is a factor, and deviations are times the median one: more than noise.
	muchSlower, deviations = 1.2, 6
	// sureOfStarts is in standard errors.
	sureOfStarts = 2.8
)

// CountOutliers compares throughputs by block.
func CountOutliers(variant, baseline []float64) OutlierCounts {
	logs := logRatios(variant, baseline)
	if len(logs) == 0 {
		return OutlierCounts{}
	}
	middle := slices.Sorted(slices.Values(logs))[len(logs)/2]
	var off []float64
	for _, l := range logs {
		off = append(off, math.Abs(l-middle))
	}
	slices.Sort(off)
	limit := max(math.Log(muchSlower), deviations*off[len(off)/2])
	s := OutlierCounts{Repetitions: len(logs)}
	for _, l := range logs {
		if l < middle-limit {
			s.Variant++
		} else if l > middle+limit {
			s.Baseline++
		}
	}
	return s
}

// String describes the counts of the variant, "it", and of the baseline.
func (s *OutlierCounts) String() string {
	return fmt.Sprintf("it was much slower in %d of %d starts, the baseline in %d", s.Variant, s.Repetitions, s.Baseline)
}

// Add adds the counts of another load.
func (s *OutlierCounts) Add(other OutlierCounts) {
	s.Variant, s.Baseline, s.Repetitions = s.Variant+other.Variant, s.Baseline+other.Baseline, s.Repetitions+other.Repetitions
}

// ExcessRate returns sure bounds of the share of its starts in which the variant is slow, less that of the baseline. Without
// any it takes 32 starts to rule out one in ten.
func (s *OutlierCounts) ExcessRate() (lo, hi float64) {
	more, n := float64(s.Variant-s.Baseline), float64(max(s.Repetitions, 1))
	sure := sureOfStarts * math.Sqrt(float64(s.Variant+s.Baseline)+1.3)
	return (more - sure) / n, (more + sure) / n
}
