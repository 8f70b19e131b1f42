package analysis

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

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

// checkMisses warns about each variant whose reads found their key less often than expected.
func checkMisses(run *results.Run) []Warning {
	var warnings []Warning
	for _, v := range run.MeasuredVariants() {
		reads := TotalReads(run, v.ID)
		if found, known := reads.FoundFraction(); known && found < minFoundFraction {
			warnings = append(warnings, Warning{
				Kind:     WarnMisses,
				Variants: []string{v.ID},
				Name:     v.Name,
				Metric:   results.MetricFoundFraction,
				Estimate: stats.Estimate{Center: found},
			})
		}
	}
	return warnings
}
