package explain

import (
	"context"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/internal/xslices"
)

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
	batches := xslices.Filter(r.Batches(1), func(b lab.Batch) bool { // a simulated batch has one job
		return len(runner.Run.TrialsOf(b.Jobs[0].Variant.ID, results.TrialMeasured)) == 0
	})
	plan := study.Plan{Options: r.Options, Batches: batches}
	return roundSchedule{runner: runner, plan: plan, afterTrial: rd.afterTrial}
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
