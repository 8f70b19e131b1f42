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
	// Parts are in the order of the path, and add up to TotalNs.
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

// maxMismatch is the fraction by which the stages may differ from the service time and still represent
// the same requests. It allows for the buckets of the histograms, and for a few requests at the edges of the
// window.
const maxMismatch = 0.05

// NewBreakdown returns the parts that take any time, which add up to totalNs. That is 0 if it is unknown.
//
// The nodes do not time exactly the requests that the clients count: they include those that the warm-up has
// left or that a client has given up on, and miss those that end after the window. Their stages can therefore
// exceed the service time, which is totalNs without the wait to be sent. NewBreakdown then divides that time
// in their proportions, or returns nil if they exceed it by more than maxMismatch.
func NewBreakdown(parts []Time, totalNs float64) *Breakdown {
	b := &Breakdown{TotalNs: totalNs, ServerOnly: totalNs == 0}
	var unsentNs, sentNs float64
	for _, part := range parts {
		if part.MeanNs <= 0 {
			continue
		}
		b.Parts = append(b.Parts, part)
		if part.Stage.Name() == unsent {
			unsentNs += part.MeanNs
		} else {
			sentNs += part.MeanNs
		}
	}
	if b.ServerOnly {
		b.TotalNs = unsentNs + sentNs
	}

	serviceNs := b.TotalNs - unsentNs
	if sentNs == 0 || math.Abs(sentNs-serviceNs) > maxMismatch*serviceNs {
		return nil
	}
	for i, part := range b.Parts {
		if part.Stage.Name() != unsent {
			b.Parts[i].MeanNs *= serviceNs / sentNs
		}
	}
	return b
}
