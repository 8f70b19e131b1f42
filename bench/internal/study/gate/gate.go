// Package gate is the study of --max-regression. It tests whether a change, typically a new build,
// loses more than a limit under any load.
package gate

import (
	"errors"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Study is a regression gate.
type Study struct{ compare.Study }

// Analyze implements [study.Study].
func (s Study) Analyze(run *results.Run) (answer.Summary, answer.Answer) {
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
	case answer.GatePassed:
		return nil
	case answer.GateRegression:
		return study.Exitf(study.ExitRegression, "%s", findings.GateVerdict(g))
	case answer.GateInconclusive:
		return study.Exitf(study.ExitInconclusive, "%s", findings.GateVerdict(g))
	default:
		return errors.New(findings.GateVerdict(g))
	}
}

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings { return findings.OfGate(r) }
