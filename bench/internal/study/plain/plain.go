// Package plain is the study of a run with a single variant. It sends one load to one cluster, as wrk or
// ghz would, and reports what it measured without comparing or advising anything.
package plain

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/profile"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Study measures the only variant of an experiment.
type Study struct{ compare.Study }

// Analyze implements [study.Study]. It salvages the figures of a load that has no valid trial.
func (s Study) Analyze(run *results.Run) (answer.Summary, answer.Answer) {
	summary, answer := s.Study.Analyze(run)
	if len(summary.Variants) > 0 && summary.Variants[0].Trials == 0 {
		summary.Salvaged = analysis.Salvage(run)
	}
	return summary, answer
}

// Outcome implements [study.Study]. A load that misses its rate has failed, even if it has a value for
// its metric, such as a downtime. Outcome does not repeat a reason that the report has just given.
func (s Study) Outcome(r *report.Report) error {
	if trials := r.Run.Trials; len(trials) == 1 && trials[0].Operations > 0 && r.Summary.Variants[0].Failed {
		return errors.New("the load failed")
	}
	return cmp.Or(s.Study.Outcome(r), compare.CheckRates(r), checkAllSent(r.Run))
}

// checkAllSent returns an error if the load has left operations unsent, and has no events that explain it.
func checkAllSent(run *results.Run) error {
	if slices.ContainsFunc(run.Trials, func(t results.Trial) bool { return t.Backlog > 0 && len(t.Events) == 0 }) {
		return errors.New("the load ended with unsent operations; use a lower --rate")
	}
	return nil
}

// Schedule implements [study.Study].
func (Study) Schedule(runner *study.Runner) study.Schedule {
	s := schedule{Repetitions: study.NewRepetitions(runner)}
	s.Policy = lab.Policy{Pacing: lab.TolerateLag, Samples: lab.SamplesForP999, Ending: lab.Interruptible}
	return s
}

// schedule has only the trials that the user has asked for: no retries and no profile trials.
type schedule struct{ *study.Repetitions }

// Plan implements [study.Schedule].
func (s schedule) Plan() study.Plan {
	plan := study.Plan{Options: s.Options}
	for n := 1; n <= s.Options.Repetitions; n++ {
		plan.Batches = append(plan.Batches, s.batch(n))
	}
	return plan
}

// batch returns the batch of a repetition. The first one takes the profiles, unless the servers are
// simulated, or external and their debug ports therefore unknown.
func (s schedule) batch(repetition int) lab.Batch {
	b := s.Batches(repetition)[0]
	j := &b.Jobs[0]
	canProfile := !j.Variant.IsSimulated() && !j.Variant.Spec().IsExternal()
	if repetition == 1 && s.Options.ProfileDuration > 0 && canProfile {
		j.Profile = &profile.Options{Dir: "pprof", Kind: s.Options.ProfileKind, Window: b.Window}
	}
	return b
}

// Run implements [study.Schedule].
func (s schedule) Run(ctx context.Context) error {
	for n := 1; n <= s.Options.Repetitions; n++ {
		if err := s.Runner.Measure(ctx, s.batch(n), nil); err != nil {
			return err
		}
	}
	return nil
}

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings { return findings.OfLoad(r) }
