package study

import (
	"context"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
)

// Schedule decides what one run measures, and in which order.
type Schedule interface {
	// Plan returns the longest course that the run can take. It changes nothing.
	Plan() Plan
	// Run measures batches in the runner's lab and records their trials, until the study has its
	// result. It returns an error only if the run cannot continue.
	Run(ctx context.Context) error
}

// Plan is what a schedule intends to measure.
type Plan struct {
	// Options are the measurement options of the experiment, as the study has adapted them.
	Options experiment.Measure
	// Batches are all batches from the start of the run, without the trials that take profiles.
	Batches []lab.Batch
	// Profiles stand in for the trials that take profiles, whose variants and windows depend on the results.
	Profiles []lab.Batch
	// Note, if not empty, tells the user why the run may need fewer trials.
	Note string
	// Warnings say what the plan cannot show. They are recorded with the run.
	Warnings warning.List
}

// Lab is what a runner needs from a [lab.Lab], which documents the method. Package labtest has one
// that runs in virtual time.
type Lab interface {
	Measure(ctx context.Context, b lab.Batch) ([]results.Trial, error)
}

// Trials returns the number of trials, including those that take profiles.
func (p Plan) Trials() int {
	n := len(p.Profiles)
	for _, b := range p.Batches {
		n += len(b.Jobs)
	}
	return n
}
