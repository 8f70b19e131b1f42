package analysis

import "raftlab/bench/internal/results"

// limitsHit adds up how often some trials reached each limit, by the limit's name.
func limitsHit(trials []*results.Trial) map[string]uint64 {
	hits := map[string]uint64{}
	for _, t := range trials {
		for counter, n := range t.Counters {
			if name := results.LimitCountedBy(counter); name != "" && n > 0 {
				hits[name] += n
			}
		}
	}
	return hits
}

// medianUtilization returns the median entry of each kind. It never averages two of them, because they
// may be about different resources.
func medianUtilization(trials []*results.Trial) results.Utilizations {
	var all, medians results.Utilizations
	for _, t := range trials {
		all = append(all, t.Utilization...)
	}
	for _, ofKind := range all.ByKind() {
		medians = append(medians, ofKind[len(ofKind)/2])
	}
	return medians
}
