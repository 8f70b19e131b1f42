package study

import (
	"fmt"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// Study is one kind of run, such as a curve of rates or a regression gate. A new study embeds
// compare.Study, and replaces the methods in which it differs.
//
// The methods that take a run depend only on what the run has recorded, so a recorded run can
// be evaluated again. They do not modify the run.
type Study interface {
	// Schedule returns the schedule of a run. It must not modify the experiment.
	Schedule(r *Runner) Schedule

	// Analyze estimates the metrics of a run, which may be incomplete, and answers its question.
	Analyze(run *results.Run) (answer.Summary, answer.Answer)
	// Findings puts the analysis into words. Every field of r but Findings is set.
	Findings(r *report.Report) report.Findings

	// Outcome returns an error unless a run that has ended normally achieved its purpose. The error
	// comes from [Exitf] if it calls for an exit code other than that of a failure.
	Outcome(r *report.Report) error
}

// The exit codes of a run that worked, but did not achieve its purpose.
const (
	ExitRegression   = 3 // a regression was found
	ExitInconclusive = 4 // the measurements allow no decision
	ExitInvalid      = 5 // no trial is valid
)

// Exitf formats an error that makes the program exit with the given code.
func Exitf(code int, format string, args ...any) error {
	return &cli.ExitError{Code: code, Err: fmt.Errorf(format, args...)}
}
