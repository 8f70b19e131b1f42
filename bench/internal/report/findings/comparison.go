package findings

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// OfComparison words the run of a comparison.
func OfComparison(r *report.Report) report.Findings {
	f := newFindings(r, conclude)
	f.Stats = comparisonStats(r)
	f.Chart = plot.LoadSweep(r)
	f.Repetitions = suggestRepetitions(r)
	if slices.ContainsFunc(r.Answer.Results, func(result answer.Result) bool { return isTooShort(&result) }) {
		f.Duration = r.Run.LongerWindow()
	}
	if text := headline(r); text != "" {
		f.Headline = phrase.Join(" ", text, advice.ExplainSnapshots(r, r.Answer.Results...))
	}
	if overall := r.Answer.Overall; overall != nil {
		f.Overall = fmt.Sprintf("Over %d loads: %s", overall.Loads, state(r, overall))
	}
	return f
}

// newFindings returns what every study finds: the conclusion of each result, the tables, the variants that failed,
// and how far the run got.
func newFindings(r *report.Report, w wording) report.Findings {
	f := report.Findings{Tables: tablesOf(r), Failures: failures(r, true), Incomplete: describeIncomplete(r.Run)}
	for i := range r.Answer.Results {
		f.Results = append(f.Results, w.conclusion(r, &r.Answer.Results[i]))
	}
	return f
}

// describeIncomplete returns the value for [report.Findings.Incomplete].
func describeIncomplete(run *results.Run) string {
	if run.Complete {
		return ""
	}
	return fmt.Sprintf("The results cover %d of %d planned trials.", run.TrialsCompleted, run.TrialsPlanned)
}

// suggestRepetitions returns the value for [report.Findings.Repetitions].
func suggestRepetitions(r *report.Report) int {
	if !slices.ContainsFunc(r.Answer.Results, needsMoreRepetitions) {
		return 0
	}
	return moreRepetitions(r)
}

func moreRepetitions(r *report.Report) int {
	return 3 * max(r.Run.Experiment.Repetitions, stats.MinRepetitions)
}

func isAboutDowntime(r *report.Report) bool { return r.Run.Design.IsAbout(results.MetricDowntime) }

// headline sums up a descriptive run. It returns "" if the results have to be stated one by one, as
// all advice has.
func headline(r *report.Report) string {
	all := r.Answer.Results
	concurrent := slices.IndexFunc(all, func(result answer.Result) bool {
		return len(result.Comparisons()) > 0 && param.Clients.Of(result.Conditions) != 1
	})
	withFault := slices.IndexFunc(all, func(result answer.Result) bool {
		return result.Best != "" && r.Run.Variant(result.Best).HasEvents()
	})
	switch {
	case !r.Run.Design.IsDescriptive(), r.Run.Experiment.IsMerged:
	case results.SimulationOf(r.Run).IsPartial(): // neither speaks for the other
	case isAboutDowntime(r) && withFault >= 0:
		return downtimeHeadline(r, &all[withFault])
	case r.Run.ComparesStores() && concurrent >= 0:
		return storesHeadline(r, &all[concurrent])
	case r.Run.Design.IsAbout(results.MetricThroughput) && variesOnlyClients(r.Run):
		return throughputHeadline(r)
	}
	return ""
}

// variesOnlyClients reports whether the variants differ only in the operations that clients send and in how
// they send them.
func variesOnlyClients(run *results.Run) bool {
	return !slices.ContainsFunc(run.Experiment.Axes, func(axis string) bool {
		isClientSetting := slices.Contains(param.Names("workload", "op", "calls", "clients", "keys"), axis)
		return !isClientSetting && results.Varies(run.MeasuredVariants(), axis)
	})
}

// isTooShort reports whether a result is inconclusive because the trials of its only variant were too short.
func isTooShort(result *answer.Result) bool {
	return result.Kind == answer.Inconclusive && len(result.Variants()) == 1
}

// needsMoreRepetitions reports whether a result lacks a good variant or a verdict that narrower
// intervals could give it.
func needsMoreRepetitions(result answer.Result) bool {
	if w := result.Warning(); w != nil { // more repetitions resolve no warning but that about noise
		return w.Kind == warning.ControlFar
	}
	switch {
	case result.Kind == answer.Inconclusive, result.Kind == answer.AvoidLosers:
		return true
	case result.Kind == answer.LoadSweep, len(result.With(answer.Use)) > 0:
		return false
	}
	return slices.ContainsFunc(result.Comparisons(), func(c answer.Comparison) bool {
		return c.Verdict == stats.Inconclusive
	})
}
