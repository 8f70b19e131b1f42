package raftbench

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// finish saves the report of a run, and returns it with the error that determines the exit code.
// runErr is the reason why the run ended early, if it did. The report is nil if no trial completed.
func finish(
	dir string, run *results.Run, targets *driver.Registry, verify bool, runErr error,
) (*report.Report, error) {
	var r *report.Report
	var saveErr error
	if run.TrialsCompleted > 0 {
		if r, saveErr = report.Load(dir, targets); saveErr == nil {
			saveErr = r.Save()
		}
	}
	err := errors.Join(runErr, saveErr)

	// A violation takes precedence over everything else, even if the run did not complete.
	if violations := run.Violations(); len(violations) > 0 {
		count := humanize.Plural(len(violations), "consistency violation")
		return r, errors.Join(exitErrorf(exitFailed, "found %s; the first: %s", count, violations[0]), err)
	}
	if err != nil {
		return r, err
	}
	return r, checkOutcome(run, verify)
}

// checkOutcome returns an error unless a completed run has a usable result that also meets its SLO
// or passes its regression gate.
func checkOutcome(run *results.Run, verify bool) error {
	if err := checkUsable(run, verify); err != nil {
		return err
	}
	if run.SLO == nil {
		if err := checkHasResult(run); err != nil {
			return err
		}
	}
	return checkGate(run)
}

// checkUsable returns an error if the trials of a completed run allow no conclusion, or if its rate
// search did not succeed.
func checkUsable(run *results.Run, verify bool) error {
	if err := checkSearch(run); err != nil {
		return err
	}
	totals := sumTrials(run)
	switch {
	case verify && totals.operations > 0 && totals.checkedHistories == 0:
		return exitErrorf(exitInconclusive, "--verify could not check any history: the check timed out, "+
			"or no operation used a sampled key; the report has the details")
	case run.SLO != nil:
		return nil
	}
	return totals.check()
}

// checkSearch returns an error if the run searched for a rate and did not find one for every
// variant.
func checkSearch(run *results.Run) error {
	switch run.SearchOutcome() {
	case results.SearchFailed:
		return errors.New("a variant cannot handle the workload; see the report for the reason")
	case results.SearchMissed:
		return exitErrorf(exitMissed, "the SLO is missed even at the lowest rate")
	case results.SearchInconclusive:
		return exitErrorf(exitInconclusive, "the search is inconclusive")
	default:
		return nil
	}
}

// checkGate returns an error if the run is a regression gate and did not pass.
func checkGate(run *results.Run) error {
	gate := analysis.EvaluateGate(run)
	if gate == nil {
		return nil
	}
	switch gate.Status {
	case analysis.GatePassed:
		return nil
	case analysis.GateRegression:
		return exitErrorf(exitMissed, "%s", report.FormatGate(gate))
	case analysis.GateInconclusive:
		return exitErrorf(exitInconclusive, "%s", report.FormatGate(gate))
	default:
		return exitErrorf(exitFailed, "%s", report.FormatGate(gate))
	}
}

// trialTotals summarizes the measured trials of a run, except those of its ceilings.
type trialTotals struct {
	operations       uint64
	outcomes         map[results.Outcome]int
	checkedHistories int
	firstProblem     string
}

func sumTrials(run *results.Run) trialTotals {
	totals := trialTotals{outcomes: map[results.Outcome]int{}}
	for _, t := range run.TrialsOf("", results.TrialMeasured) {
		if isCeiling(run, t.Variant) {
			continue
		}
		totals.operations += t.Operations
		totals.outcomes[t.Outcome]++
		totals.firstProblem = cmp.Or(totals.firstProblem, t.Problem)
		if t.Histories != nil {
			totals.checkedHistories += t.Histories.Keys - t.Histories.Inconclusive
		}
	}
	return totals
}

// check returns an error unless at least one trial is valid.
func (t trialTotals) check() error {
	allFailed := len(t.outcomes) == 1 && t.outcomes[results.OutcomeFailed] > 0
	switch {
	case t.operations == 0:
		return fmt.Errorf("nothing was measured: %s", cmp.Or(t.firstProblem, "no operation was acknowledged"))
	case allFailed:
		return fmt.Errorf("every trial failed; the first: %s", t.firstProblem)
	case t.outcomes[results.OutcomeOK] == 0:
		return exitErrorf(exitInvalid, "no trial is valid; the first: %s", t.firstProblem)
	}
	return nil
}

// checkMeasured returns an error if a recorded run, which may be incomplete, has nothing to report.
func checkMeasured(run *results.Run) error {
	hasOperations := func(t results.Trial) bool { return t.Operations > 0 && !isCeiling(run, t.Variant) }
	switch {
	case run.Tuning != nil && len(run.Tuning.Stages) > 0: // its trials are only those of the confirmation
		return nil
	case run.Complete && run.SLO == nil:
		return checkHasResult(run)
	case !slices.ContainsFunc(run.Trials, hasOperations):
		return errors.New("nothing was measured: no completed trial has an acknowledged operation")
	}
	return nil
}

// checkHasResult returns an error if no variant has a value for the primary metric. That can happen
// despite valid trials, for example if a variant works at first and then fails permanently.
func checkHasResult(run *results.Run) error {
	hasData := func(r analysis.Result) bool { return r.Kind != analysis.NoData }
	if slices.ContainsFunc(analysis.Summarize(run).Results, hasData) {
		return nil
	}
	failed := run.FailedVariants()
	for _, v := range run.MeasuredVariants() {
		if problem, ok := failed[v.ID]; ok {
			return fmt.Errorf("nothing was measured: %s", problem)
		}
	}
	return exitErrorf(exitInvalid, "no variant has a value for the primary metric")
}

// isCeiling reports whether a variant is an echo server or the plain-TCP reference, whose success
// says nothing about the cluster.
func isCeiling(run *results.Run, variantID string) bool {
	return slices.ContainsFunc(run.Variants, func(v results.Variant) bool {
		return v.ID == variantID && v.IsCeiling()
	})
}

// exitErrorf formats an error that makes the program exit with the given code.
func exitErrorf(code int, format string, args ...any) error {
	return &cli.ExitError{Code: code, Err: fmt.Errorf(format, args...)}
}
