// Package gate is the study of --max-regression. It tests whether a change, typically a new build,
// loses more than a limit under any load.
package gate

import (
	"errors"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Study is a regression gate. The comparison that it embeds provides the result of each load.
type Study struct{ compare.Study }

// Gated is the kind of the result of each load. It has no advice, which could contradict the gate's
// own limit.
const Gated analysis.ResultKind = "gated"

// Summarize implements [study.Study].
func (s Study) Summarize(a *analysis.Analyzer) analysis.Summary {
	g := newEvaluator(a).evaluate()
	summary := s.Study.Summarize(a)
	if g != nil {
		summary.Gate = g.Status
		summary.Loads = g.Rows
		summary.Curves = nil
		for i := range summary.Results {
			if r := &summary.Results[i]; len(r.Comparisons) > 0 {
				r.Kind = Gated
				r.Advice = analysis.Advice{Failed: r.Advice.Failed}
			}
		}
	}
	return summary
}

// Outcome implements [study.Study]. A gate succeeds if it passes.
func (s Study) Outcome(run *results.Run, summary *analysis.Summary) error {
	if err := s.Study.Outcome(run, summary); err != nil || summary.Gate == "" {
		return err
	}
	switch g := Evaluate(run); g.Status {
	case analysis.GatePassed:
		return nil
	case analysis.GateRegression:
		return study.Exitf(study.ExitRegression, "%s", formatVerdict(g))
	case analysis.GateInconclusive:
		return study.Exitf(study.ExitInconclusive, "%s", formatVerdict(g))
	default:
		return errors.New(formatVerdict(g))
	}
}
