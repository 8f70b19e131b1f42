package audit

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// The metrics of a variant describe its successful operations. This file counts what they leave
// out: operations that failed, writes that were lost, and reads that missed.

// minNotableFailureShare is the share of failed operations from which a conclusion must mention them.
// A smaller share is only a warning, and may exclude a variant from a comparison.
const minNotableFailureShare = 0.05

// NotableFailures returns the value for [answer.Summary.Failures], which has those that qualify the result.
// Failures during injected faults do not, if the experiment measures the downtime that they cause.
func NotableFailures(run *results.Run) []answer.Failures {
	var all []answer.Failures
	for _, v := range run.MeasuredVariants() {
		if !v.IsAdvisable() { // it is only a row, and no result rests on it
			continue
		}
		f := answer.Failures{Variant: v.ID}
		var failed, total uint64
		for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
			measuresFailures := len(t.Events) > 0 && run.Design.GroupOf(v.ID).Goal.Metric == results.MetricDowntime
			if t.Outcome != results.OutcomeOK || measuresFailures {
				continue
			}
			failed += t.Failed()
			total += t.Failed() + t.Operations
		}
		f.Share = float64(failed) / float64(max(1, total))
		if f.Share >= minNotableFailureShare {
			all = append(all, f)
		}
	}
	slices.SortStableFunc(all, func(a, b answer.Failures) int { return cmp.Compare(b.Share, a.Share) })
	return all
}

// minFoundFraction is the lowest fraction of reads that must find their key. The load reads only keys
// that it has written, so all of them should. Stale reads may miss a few that have just been inserted.
const minFoundFraction = 0.99

// checkMisses warns if a variant's reads found their key less often than expected.
func checkMisses(run *results.Run, v *results.Variant) (warning.Warning, bool) {
	reads := run.TotalReads(v.ID)
	found, known := reads.FoundFraction()
	w := warning.Misses.New("share", humanize.PercentDown(found))
	w.Subject = v.Name
	w.Estimate.Center = found
	return w, known && found < minFoundFraction
}
