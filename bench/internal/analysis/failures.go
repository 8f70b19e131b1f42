package analysis

import "raftlab/bench/internal/results"

// minNotableFailureShare is the share of failed operations from which a conclusion must mention them.
// A smaller share is only a warning, and may exclude a variant from a comparison.
const minNotableFailureShare = 0.05

// Failures describes the failed operations of a variant whose metrics count only the others.
type Failures struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Share is the fraction of the operations in its valid trials that failed or never finished.
	Share float64 `json:"share"`
	// BackedOff reports that the store asked the load to slow down. That limits the throughput even if
	// few operations fail.
	BackedOff bool `json:"backed_off,omitempty"`
}

// NotableFailures returns the failures of each measured variant for which they qualify the result.
// Failures during injected faults do not, if the experiment measures the downtime that they cause.
func NotableFailures(run *results.Run) []Failures {
	var all []Failures
	for _, v := range run.MeasuredVariants() {
		f := Failures{Variant: v.ID}
		var failed, total uint64
		for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
			measuresFailures := len(t.Events) > 0 && run.Experiment.Metric == results.MetricDowntime
			if t.Outcome != results.OutcomeOK || measuresFailures {
				continue
			}
			failed += t.Failed()
			total += t.Failed() + t.Operations
			f.BackedOff = f.BackedOff || t.BackedOff
		}
		f.Share = float64(failed) / float64(max(1, total))
		if f.Share >= minNotableFailureShare || f.BackedOff {
			all = append(all, f)
		}
	}
	return all
}
