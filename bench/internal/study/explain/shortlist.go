package explain

const (
	// shortlistedSettings is for how many settings of each role the comparison confirms the gain. A user changes
	// one setting at a time, and the second covers for one that was only lucky.
	shortlistedSettings = 2
	// minLead is the factor by which a gain must exceed another to outrank it. Changes that remove the same
	// bottleneck gain alike, and chance would decide which of them stays.
	minLead = 1.02
)

// shortlist divides the promising changes into the best of each role and the rest. It keeps their order.
// Combinations are few, and always among the best. They are nobody's rivals, or else each would lend its gain to
// the setting that names it, and displace another.
func shortlist(promising []attempt) (best, rest []attempt) {
	for _, a := range promising {
		var rivals []attempt
		for _, other := range promising {
			if other.Role == a.Role && !other.isCombination() {
				rivals = append(rivals, other)
			}
		}
		if a.isCombination() || rankOfSetting(a.Name(), rivals) < shortlistedSettings || a.hasBestTail(rivals) {
			best = append(best, a)
		} else {
			rest = append(rest, a)
		}
	}
	return best, rest
}

// rankOfSetting returns how many settings gained more than the best value of the named one. Its values share a
// rank, because the judge has to see the default to prefer it to a value that measures alike. Nothing outranks
// a change that makes a failing load work, whose gain is infinite.
func rankOfSetting(name string, attempts []attempt) int {
	speedups := map[string]float64{}
	for _, a := range attempts {
		speedups[a.Name()] = max(speedups[a.Name()], a.speedup)
	}
	rank := 0
	for _, speedup := range speedups {
		if speedup > minLead*speedups[name] {
			rank++
		}
	}
	return rank
}

// hasBestTail reports whether a improves a tail, and no rival does so more. That holds for every change that ends
// an overload.
func (a attempt) hasBestTail(rivals []attempt) bool {
	for _, other := range rivals {
		if other.tailSpeedup > a.tailSpeedup {
			return false
		}
	}
	return a.tailSpeedup > 1
}
