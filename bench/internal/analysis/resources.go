package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// limitsHit adds up how often some trials reached each limit, by the limit's name.
func limitsHit(trials []*results.Trial) map[string]uint64 {
	hits := map[string]uint64{}
	for _, t := range trials {
		for counter, n := range t.Counters {
			if name := param.LimitCountedBy(counter); name != "" && n > 0 {
				hits[name] += n
			}
		}
	}
	return hits
}

// medianUtilization returns the median entry of each kind. It never averages two of them, because they
// may be about different resources. The utilization during a catch-up replaces that of the window.
func medianUtilization(trials []*results.Trial) (medians results.Utilizations, isOfCatchUp bool) {
	isOfCatchUp = slices.ContainsFunc(trials, func(t *results.Trial) bool { return t.CatchUpUsage != nil })
	var all results.Utilizations
	for _, t := range trials {
		switch {
		case !isOfCatchUp:
			all = append(all, t.Utilization...)
		case t.CatchUpUsage != nil:
			all = append(all, t.CatchUpUsage.Utilization...)
		}
	}
	for _, ofKind := range all.ByKind() {
		medians = append(medians, ofKind[len(ofKind)/2])
	}
	return medians, isOfCatchUp
}
