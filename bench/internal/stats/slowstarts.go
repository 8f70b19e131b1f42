package stats

import (
	"fmt"
	"math"
	"slices"
)

// SlowStarts counts the blocks in which one side was much slower than usual beside the other. Medians and signed ranks
// overlook a build that is half as fast in one start of ten.
type SlowStarts struct{ Variant, Baseline, Blocks int }

const (
	// muchSlower is a factor, and deviations are times the median one: more than noise.
	muchSlower, deviations = 1.2, 6
	// sureOfStarts is in standard errors.
	sureOfStarts = 2.8
)

// CountSlowStarts compares throughputs by block.
func CountSlowStarts(variant, baseline []float64) SlowStarts {
	logs := logRatios(variant, baseline)
	if len(logs) == 0 {
		return SlowStarts{}
	}
	middle := slices.Sorted(slices.Values(logs))[len(logs)/2]
	var off []float64
	for _, l := range logs {
		off = append(off, math.Abs(l-middle))
	}
	slices.Sort(off)
	limit := max(math.Log(muchSlower), deviations*off[len(off)/2])
	s := SlowStarts{Blocks: len(logs)}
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
func (s *SlowStarts) String() string {
	return fmt.Sprintf("it was much slower in %d of %d starts, the baseline in %d", s.Variant, s.Blocks, s.Baseline)
}

// Add adds the counts of another load.
func (s *SlowStarts) Add(other SlowStarts) {
	s.Variant, s.Baseline, s.Blocks = s.Variant+other.Variant, s.Baseline+other.Baseline, s.Blocks+other.Blocks
}

// More returns sure bounds of the share of its starts in which the variant is slow, less that of the baseline. Without
// any it takes 32 starts to rule out one in ten.
func (s *SlowStarts) More() (lo, hi float64) {
	more, n := float64(s.Variant-s.Baseline), float64(max(s.Blocks, 1))
	sure := sureOfStarts * math.Sqrt(float64(s.Variant+s.Baseline)+1.3)
	return (more - sure) / n, (more + sure) / n
}
