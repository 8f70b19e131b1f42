// Package compare is the default study. It measures every variant in each repetition, and says
// which one to use under each set of conditions. The other studies embed [Study] and replace what
// differs.
package compare

import (
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/cputime"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results"
)

// Study compares the variants of an experiment with their baselines.
type Study struct{}

// Analyze implements [study.Study]. If there are too many loads to state one by one, the report leads with their
// combination.
func (Study) Analyze(run *results.Run) (answer.Summary, answer.Answer) {
	a := analysis.New(run)
	answer := judge.Decide(a)
	if len(answer.Results) > report.MaxDetailedResults && !slices.ContainsFunc(answer.Results, needsOwnConclusion) {
		if overall := answer.Combined; overall != nil && overall.Loads == len(answer.Results) {
			answer.Overall = overall
		}
	}
	summary := a.Summarize()
	summary.Curves = a.Curves()
	summary.Profiles = cputime.Summarize(run, &summary, answer.Subjects)
	return summary, answer
}

// needsOwnConclusion reports whether a result has something to say that one sentence for all loads would hide.
func needsOwnConclusion(r answer.Result) bool {
	hasRemark := len(r.With(answer.Failed))+len(r.Unexercised)+len(r.Declared) > 0 || r.CPUSaving != nil
	return hasRemark || r.Repetitions < r.MinRepetitions
}

// AnalyzeGroups is like [Study.Analyze] for a study that has no use for curves or an overall result.
func AnalyzeGroups(run *results.Run) (answer.Summary, answer.Answer) {
	a := analysis.New(run)
	answer := judge.Decide(a)
	summary := a.Summarize()
	summary.Profiles = cputime.Summarize(run, &summary, answer.Subjects)
	return summary, answer
}

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings { return findings.OfComparison(r) }
