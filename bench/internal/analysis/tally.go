package analysis

import (
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// The metrics of a variant describe its successful operations. This file counts what they leave
// out: operations that failed, writes that were lost, and reads that missed.

// minNotableFailureShare is the share of failed operations from which a conclusion must mention them.
// A smaller share is only a warning, and may exclude a variant from a comparison.
const minNotableFailureShare = 0.05

// Failures describes the failed operations of a variant whose metrics count only the others.
type Failures struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Share is the fraction of the operations in its valid trials that failed or never finished.
	Share float64 `json:"share"`
}

// NotableFailures returns the failures of each measured variant for which they qualify the result.
// Failures during injected faults do not, if the experiment measures the downtime that they cause.
func NotableFailures(run *results.Run) []Failures {
	var all []Failures
	for _, v := range run.MeasuredVariants() {
		f := Failures{Variant: v.ID}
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
	return all
}

// minFoundFraction is the lowest fraction of reads that must find their key. The load reads only keys
// that it has written, so all of them should. Stale reads may miss a few that have just been inserted.
const minFoundFraction = 0.99

// TotalReads returns the sum of the reads in a variant's trials, or in all trials if id is empty. It
// includes invalid trials, because missing keys may be what made them invalid.
func TotalReads(run *results.Run, id string) results.Reads {
	var total results.Reads
	for i := range run.Trials {
		if t := &run.Trials[i]; t.Kind != results.TrialProfile && (id == "" || t.Variant == id) {
			total.Add(t.Reads)
		}
	}
	return total
}

// checkMisses warns if a variant's reads found their key less often than expected.
func checkMisses(run *results.Run, v *results.Variant) (results.Warning, bool) {
	reads := TotalReads(run, v.ID)
	found, known := reads.FoundFraction()
	w := results.WarnMisses.New("share", humanize.PercentDown(found))
	w.Subject = v.Name
	w.Estimate.Center = found
	return w, known && found < minFoundFraction
}
