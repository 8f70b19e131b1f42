package raftbench

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// finish saves the report and returns the run's result; err is why it ended early.
func finish(dir string, run *results.Run, verify bool, err error) (*report.Report, error) {
	var data *report.Report
	if run.TrialsCompleted > 0 {
		var unsaved error
		if data, unsaved = report.Load(dir); unsaved == nil {
			unsaved = data.Save()
		}
		err = errors.Join(err, unsaved)
	}
	if violations := run.Violations(); len(violations) > 0 { // whether or not the run was completed
		violated := fmt.Errorf("%d consistency violations; the first: %s", len(violations), violations[0])
		return data, errors.Join(&cli.ExitError{Code: exitFailed, Err: violated}, err)
	}
	if err == nil {
		err = checkUsable(run, verify)
	}
	if err == nil && run.SLO == nil {
		err = checkHasResult(run)
	}
	if err != nil {
		return data, err
	}
	r := analysis.EvaluateGate(run)
	if r == nil || r.Status == analysis.GatePassed {
		return data, nil
	}
	code := map[analysis.GateStatus]int{analysis.GateRegression: exitMissed, analysis.GateInconclusive: exitInconclusive}[r.Status]
	return data, &cli.ExitError{Code: cmp.Or(code, exitFailed), Err: errors.New(report.FormatGate(r))}
}

// checkMeasured returns an error if a recorded run, which may be incomplete, has no measurement to report.
func checkMeasured(run *results.Run) error {
	acknowledged := func(t results.Trial) bool { return t.Operations > 0 && !isEcho(run, t.Variant) }
	switch {
	case run.Complete && run.SLO == nil:
		return checkHasResult(run)
	case !slices.ContainsFunc(run.Trials, acknowledged):
		return errors.New("nothing was measured: no completed trial has an acknowledged operation")
	}
	return nil
}

// isEcho reports whether a variant is an echo server. That it works proves nothing about the cluster.
func isEcho(run *results.Run, variant string) bool {
	return slices.ContainsFunc(run.Variants, func(v results.Variant) bool {
		return v.ID == variant && v.Role == results.RoleEcho
	})
}

// checkHasResult returns an error if no variant has a value of the deciding metric, although some trials are valid. A
// variant that worked at first and then failed for good has none, for example.
func checkHasResult(run *results.Run) error {
	hasFigure := func(a analysis.Result) bool { return a.Kind != analysis.NoData }
	if slices.ContainsFunc(analysis.Summarize(run).Results, hasFigure) {
		return nil
	}
	failed := run.FailedVariants()
	for _, v := range run.MeasuredVariants() {
		if problem, ok := failed[v.ID]; ok {
			return fmt.Errorf("nothing was measured: %s", problem)
		}
	}
	return &cli.ExitError{Code: exitInvalid, Err: errors.New("no variant has a value of the deciding metric")}
}

// checkUsable returns an error if a complete run has no usable result.
func checkUsable(run *results.Run, verify bool) error {
	operations, outcomes, checked, problem := uint64(0), map[results.Outcome]int{}, 0, ""
	for _, t := range run.TrialsOf("", results.TrialMeasured) {
		if isEcho(run, t.Variant) {
			continue
		}
		operations += t.Operations
		outcomes[t.Outcome]++
		if h := t.Histories; h != nil {
			checked += h.Keys - h.Inconclusive
		}
		if problem == "" {
			problem = t.Problem
		}
	}
	searched := run.SearchOutcome()
	switch {
	case searched == results.SearchFailed:
		return errors.New("a variant cannot do the work; the report says why")
	case searched == results.SearchMissed:
		return &cli.ExitError{Code: exitMissed, Err: errors.New("the objective is missed at the lowest rate")}
	case searched == results.SearchInconclusive:
		return &cli.ExitError{Code: exitInconclusive, Err: errors.New("the search is inconclusive")}
	case verify && operations > 0 && checked == 0:
		return &cli.ExitError{Code: exitInconclusive, Err: errors.New("--verify could not check any history")}
	case run.SLO != nil:
		return nil
	case operations == 0:
		return fmt.Errorf("nothing was measured: %s", cmp.Or(problem, "no operation was acknowledged"))
	case len(outcomes) == 1 && outcomes[results.OutcomeFailed] > 0:
		return fmt.Errorf("nothing could do the work: %s", problem)
	case outcomes[results.OutcomeOK] == 0:
		return &cli.ExitError{Code: exitInvalid, Err: fmt.Errorf("no measurement is valid; the first: %s", problem)}
	}
	return nil
}
