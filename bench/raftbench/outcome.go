package raftbench

import (
	"cmp"
	"errors"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/humanize"
)

// finish saves the report of a run, and returns it with the error that determines the exit code.
// runErr is the reason why the run ended early, if it did. The report is nil if nothing is known.
func finish(dir string, run *results.Run, verify bool, runErr error) (*report.Report, error) {
	var r *report.Report
	var saveErr error
	if run.TrialsCompleted > 0 || run.Experiment.Explanation.HasFindings() {
		r = all.NewReport(dir, run)
		saveErr = page.Save(r)
	}
	err := errors.Join(runErr, saveErr)

	// A violation takes precedence over everything else, even if the run did not complete.
	if violation := checkViolations(run); violation != nil {
		return r, errors.Join(violation, err)
	}
	if err != nil {
		return r, err
	}
	return r, checkOutcome(cmp.Or(r, &report.Report{Run: run}), verify)
}

// checkViolations returns an error if any recorded trial has a consistency violation.
func checkViolations(run *results.Run) error {
	violations := run.Violations()
	if len(violations) == 0 {
		return nil
	}
	count := humanize.Plural(len(violations), "consistency violation")
	return study.Exitf(exitFailed, "found %s; the first: %s", count, violations[0])
}

// checkOutcome returns an error unless a run that has ended normally achieved the purpose of its study.
// With verify, it must also have a history, have checked all of them, and have compared the replicas in each trial
// that has any and has not failed.
func checkOutcome(r *report.Report, verify bool) error {
	trials := r.Run.TrialsOf("", results.TrialMeasured)
	hasOperations := func(t *results.Trial) bool { return t.Operations > 0 }
	hasHistory := func(t *results.Trial) bool { return t.Histories != nil && t.Histories.Keys > 0 }
	if verify && slices.ContainsFunc(trials, hasOperations) && !slices.ContainsFunc(trials, hasHistory) {
		return study.Exitf(study.ExitInconclusive,
			"--verify could not check any history, because no sampled key had two operations; use fewer --keys")
	}
	if err := all.For(r.Run).Outcome(r); err != nil {
		return err
	}
	for _, t := range trials {
		if h := t.Histories; h != nil && h.Inconclusive > 0 {
			return study.Exitf(study.ExitInconclusive, "%s: --verify could not check %d of %d histories; "+
				"the report has the details", r.Run.TrialName(t), h.Inconclusive, h.Keys)
		}
		if t.Replicas.IsInconclusive() && t.Outcome != results.OutcomeFailed {
			return study.Exitf(study.ExitInconclusive,
				"%s: --verify could not compare any two replicas; the report has the details", r.Run.TrialName(t))
		}
	}
	return nil
}
