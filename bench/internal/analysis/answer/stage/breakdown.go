package stage

import (
	"math"
	"slices"
)

// Time is the mean time that requests spend in a stage.
type Time struct {
	Stage  Stage
	MeanNs float64
}

// Breakdown divides the mean latency of some requests among their stages.
type Breakdown struct {
	// Parts are in the order of the path.
	Parts []Time
	// TotalNs is the latency that the clients see, or the sum of Parts if ServerOnly is set.
	TotalNs float64
	// ServerOnly reports that the clients did not time these requests, because all of them were parts
	// of read-modify-writes.
	ServerOnly bool
}

// Of returns the time in a stage in nanoseconds, or 0 if there is no such stage. b may be nil.
func (b *Breakdown) Of(stage Stage) float64 {
	if b == nil {
		return 0
	}
	if i := slices.IndexFunc(b.Parts, func(p Time) bool { return p.Stage == stage }); i >= 0 {
		return b.Parts[i].MeanNs
	}
	return 0
}

// NewBreakdown returns the parts that take any time. totalNs is 0 if it is unknown. It returns nil if
// they do not add up to it: a node may have timed a slow
// request that its client has given up on, or that ended outside the window.
func NewBreakdown(parts []Time, totalNs float64) *Breakdown {
	const tolerance = 0.05
	b := &Breakdown{TotalNs: totalNs, ServerOnly: totalNs == 0}
	sum := 0.0
	for _, part := range parts {
		if part.MeanNs > 0 {
			b.Parts = append(b.Parts, part)
			sum += part.MeanNs
		}
	}
	if b.ServerOnly {
		b.TotalNs = sum
	}
	if sum == 0 || math.Abs(sum/b.TotalNs-1) > tolerance {
		return nil
	}
	return b
}
