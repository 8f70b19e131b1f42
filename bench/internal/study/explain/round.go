package explain

import (
	"context"
	"errors"
	"time"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/child"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/internal/xslices"
)

// briefWindow is the planned window of a trial that only has to rank throughputs. The lab extends it for slow
// operations, snapshots and losses.
const briefWindow = 250 * time.Millisecond

// round is the study of one round of a screening. It gives one trial to each variant that has none.
type round struct {
	Study

	afterTrial func(*results.Variant)
	skip       func(*results.Variant, error)
}

// Schedule implements [study.Study].
func (rd round) Schedule(runner *study.Runner) study.Schedule {
	r := newRepetitions(runner)
	r.NoRecordings = true
	r.Options.Repetitions = 1
	shorten(r)
	batches := xslices.Filter(r.Batches(1), func(b lab.Batch) bool { // a simulated batch has one job
		return len(runner.Run.TrialsOf(b.Jobs[0].Variant.ID, results.TrialMeasured)) == 0
	})
	plan := study.Plan{Options: r.Options, Batches: batches}
	return roundSchedule{runner: runner, plan: plan, afterTrial: rd.afterTrial, skip: rd.skip}
}

// shorten makes the trials of a schedule as brief as their load allows.
func shorten(r *study.Repetitions) {
	r.Policy.Lengths = lab.BriefLengths
	r.Policy.Ending = lab.BriefReadBack
	if suitsBriefWindow(r.Runner) {
		r.Options.Duration = min(r.Options.Duration, briefWindow)
		r.Policy.Samples = lab.SamplesForMean
	}
}

// suitsBriefWindow reports whether a brief window can rank the changes of a load. It cannot if they
// are judged by a tail or by events, or if a queue or the lag of a slower node has to build up first.
func suitsBriefWindow(runner *study.Runner) bool {
	s := runner.Matrix.Variants[0].Spec()
	isSteady := s.Load.Rate == 0 && len(s.Events) == 0 && len(s.Cluster.PerNode) == 0
	return isSteady && results.IsThroughput(runner.Matrix.Design.Groups[0].Goal.Metric)
}

type roundSchedule struct {
	runner     *study.Runner
	plan       study.Plan
	afterTrial func(*results.Variant)
	skip       func(*results.Variant, error)
}

// Plan implements [study.Schedule].
func (s roundSchedule) Plan() study.Plan { return s.plan }

// Run implements [study.Schedule]. It skips a change that runs out of memory, because the others may still fit.
func (s roundSchedule) Run(ctx context.Context) error {
	for _, b := range s.plan.Batches {
		v := &b.Jobs[0].Variant.Variant
		switch err := s.runner.Measure(ctx, b, nil); {
		case errors.Is(err, child.ErrOutOfMemory) && !v.Baseline:
			s.skip(v, err)
		case err != nil:
			return err
		default:
			s.afterTrial(v)
		}
	}
	return nil
}
