// Package compare is the default study. It measures every variant in each repetition, and says
// which one to use under each set of conditions. The other studies embed [Study] and replace what
// differs.
package compare

import "raftlab/bench/internal/analysis"

// Study compares the variants of an experiment with their baselines.
type Study struct{}

// Summarize implements [study.Study].
func (Study) Summarize(a *analysis.Analyzer) analysis.Summary {
	summary := a.Summarize()
	summary.Kind = classify(a.Run, summary.Results)
	return summary
}
