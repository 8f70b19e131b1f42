package runtest

import (
	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// Breakdown is the mean time of a write in each stage, in nanoseconds.
type Breakdown [5]float64

// Indexes into a Breakdown.
const (
	InQueue = iota
	InCommit
	InApply
	InRespond
	Outside
)

// SetStages gives the first trials of a variant one breakdown each. The p99 is ten times the mean.
func SetStages(run *results.Run, id string, breakdowns ...Breakdown) {
	for i, b := range breakdowns {
		t := TrialsOf(run, id)[i]
		inside := b[:Outside]
		t.Stages = &results.Stages{
			Writes: &results.Breakdown{
				Count:  80000,
				Stages: []string{"queue", "commit", "apply", "respond"},
				Mean:   inside,
				P50:    inside,
				P99:    Scaled(10, inside),
			},
			OnLeader: map[string]results.Distribution{
				analysis.StepLeaderAppend.Name(): {Count: 10, Mean: b[InCommit] / 10, P50: 1, P99: 2},
			},
			OnFollowers: map[string]results.Distribution{
				analysis.StepFollowerAppend.Name(): {Count: 10, Mean: 0.6 * b[InCommit], P50: 3, P99: 4},
			},
		}
		total := floats.Sum(b[:])
		t.Service = map[string]results.Latency{
			"put": {MeanNs: total, P50Ns: int64(total), P99Ns: int64(10 * total), MaxNs: int64(20 * total)},
		}
	}
}
