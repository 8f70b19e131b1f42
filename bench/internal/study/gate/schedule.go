package gate

import (
	"context"
	"slices"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
)

// schedule is a group sequential test. It evaluates the gate only after the repetitions that
// stats.InterimAnalyses prescribes, at confidence levels that account for the repeated testing, and
// stops as soon as the result is conclusive.
type schedule struct{ *study.Repetitions }

// Schedule implements study.Study.
func (Study) Schedule(runner *study.Runner) study.Schedule {
	r := study.NewRepetitions(runner)
	r.NoShortSlices = true // a gate has statistics of its own
	r.KeepsTrying = true   // it must distinguish a flaky start from a regression
	r.NoRecordings = true  // nothing but the change may affect its verdict
	// Lag shrinks the ratio of two latencies, and nobody reads the warnings of a gate that passes.
	r.Policy.Pacing = lab.StrictlyOnSchedule
	r.Policy.Lengths = lab.EqualLengths // a build that is slow after its start must not get more time for it
	// Its limit is a few percent, and shorter trials would only need more repetitions to resolve that.
	r.Policy.Samples = lab.SamplesForP999
	return schedule{Repetitions: r}
}

// Plan implements study.Schedule.
func (s schedule) Plan() study.Plan {
	plan := s.Repetitions.Plan()
	plan.Note = "checking for a regression; the run finishes as soon as the result is conclusive"
	return plan
}

// Run implements study.Schedule.
func (s schedule) Run(ctx context.Context) error {
	planned := s.Options.Repetitions
	for n := 1; n <= planned; n++ {
		if err := s.Measure(ctx, n); err != nil {
			return err
		}
		if isConclusive(s.Runner.Run, n, planned) {
			break
		}
	}
	return s.Profile(ctx)
}

// isConclusive reports whether a gate can stop after the given number of repetitions. It records the
// confidence level of an interim analysis in the run, and the repetitions if the gate stops.
func isConclusive(run *results.Run, repetitions, planned int) bool {
	analyses := stats.InterimAnalyses(planned)
	i := slices.IndexFunc(analyses, func(a stats.InterimAnalysis) bool { return a.Repetitions == repetitions })
	if i < 0 {
		return false
	}

	// Evaluate the gate as if the run ended here.
	info := &run.Experiment
	info.Repetitions = repetitions
	info.Confidence = analyses[i].Confidence
	if result := Evaluate(run); result != nil && !result.NeedsRepetitions() {
		return true
	}
	info.Repetitions = planned
	return false
}
