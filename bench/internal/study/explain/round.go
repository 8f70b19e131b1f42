package explain

import (
	"context"
	"time"

	"raftlab/bench/internal/lab"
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
}

// Schedule implements [study.Study].
func (rd round) Schedule(runner *study.Runner) study.Schedule {
	r := newRepetitions(runner)
	r.NoRecordings = true
	r.Options.Repetitions = 1
	r.Policy.Lengths = lab.BriefLengths
	r.Policy.Ending = lab.BriefReadBack
	if isDecidedSoon(runner) {
		r.Options.Duration = min(r.Options.Duration, briefWindow)
		r.Policy.Samples = lab.SamplesForMean
	}
	batches := xslices.Filter(r.Batches(1), func(b lab.Batch) bool { // a simulated batch has one job
		return len(runner.Run.TrialsOf(b.Jobs[0].Variant.ID, results.TrialMeasured)) == 0
	})
	plan := study.Plan{Options: r.Options, Batches: batches}
	return roundSchedule{runner: runner, plan: plan, afterTrial: rd.afterTrial}
}

// isDecidedSoon reports whether a brief window can rank the changes of a load. It cannot if they are judged by a
// tail or by events, or if a queue or the lag of a slower node has to build up first.
func isDecidedSoon(runner *study.Runner) bool {
	s := runner.Matrix.Variants[0].Spec()
	isSteady := s.Load.Rate == 0 && len(s.Events) == 0 && len(s.Cluster.PerNode) == 0
	return isSteady && results.IsThroughput(runner.Matrix.Design.Groups[0].Goal.Metric)
}

type roundSchedule struct {
	runner     *study.Runner
	plan       study.Plan
	afterTrial func(*results.Variant)
}

// Plan implements [study.Schedule].
func (s roundSchedule) Plan() study.Plan { return s.plan }

// Run implements [study.Schedule].
func (s roundSchedule) Run(ctx context.Context) error {
	for _, b := range s.plan.Batches {
		if err := s.runner.Measure(ctx, b, nil); err != nil {
			return err
		}
		s.afterTrial(&b.Jobs[0].Variant.Variant)
	}
	return nil
}
