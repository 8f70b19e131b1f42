// Package gate is the study of --max-regression. It tests whether a change, typically a new build,
// loses more than a limit under any load.
package gate

import (
	"errors"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Study is a regression gate.
type Study struct{ compare.Study }

// Analyze implements [study.Study].
func (s Study) Analyze(run *results.Run) (analysis.Summary, judge.Answer) {
	e := newEvaluator(run)
	g := e.evaluate()
	if g == nil {
		return s.Study.Analyze(run)
	}
	return e.analyzer.Summarize(), judge.AnswerOfGate(e.analyzer, g, e.level)
}

// Outcome implements [study.Study]. A gate succeeds if it passes.
func (s Study) Outcome(r *report.Report) error {
	g := r.Answer.Gate
	if err := s.Study.Outcome(r); err != nil || g == nil {
		return err
	}
	switch g.Status {
	case judge.GatePassed:
		return nil
	case judge.GateRegression:
		return study.Exitf(study.ExitRegression, "%s", formatVerdict(g))
	case judge.GateInconclusive:
		return study.Exitf(study.ExitInconclusive, "%s", formatVerdict(g))
	default:
		return errors.New(formatVerdict(g))
	}
}
