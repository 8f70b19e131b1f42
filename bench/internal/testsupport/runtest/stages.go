package runtest

import (
	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
)

// Breakdown is the mean time of a write in each stage, in nanoseconds.
type Breakdown [5]float64

// Indexes into a Breakdown.
const (
	InQueue = iota
	InDisk
	InApply
	InRespond
	Outside
)

// SetStages gives the first trials of a variant one breakdown each, in a closed loop. The
// slowest 1% of the writes take ten times the mean.
func SetStages(run *results.Run, id string, breakdowns ...Breakdown) {
	const count = 80000
	for i, b := range breakdowns {
		inside := b[:Outside]
		total := floats.Sum(b[:])
		client := results.ClientTime{Count: count, MeanNs: total, SlowestNs: 10 * total}
		TrialsOf(run, id)[i].Stages = &results.Stages{
			Writes: &results.Breakdown{
				Count:    count,
				Stages:   []string{"queue", "disk", "apply", "respond"},
				Mean:     inside,
				Slowest:  Scaled(10, inside),
				Response: client,
				Service:  client,
			},
		}
	}
}
