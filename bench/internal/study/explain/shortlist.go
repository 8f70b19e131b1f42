package explain

// shortlistedSettings is for how many settings of each role the comparison confirms the gain. A user changes
// one setting at a time, and the second covers for one that was only lucky.
const shortlistedSettings = 2

// shortlist divides the promising changes into the best of each role and the rest. It keeps their order.
func shortlist(promising []attempt) (best, rest []attempt) {
	for _, a := range promising {
		if a.isAmongBest(promising) {
			best = append(best, a)
		} else {
			rest = append(rest, a)
		}
	}
	return best, rest
}

// isAmongBest reports whether a has one of the largest gains among the changes of its role, or improves a tail
// the most.
//
// Only a larger gain outranks it, so all changes remain that make a failing load work or end an overload,
// whose gains are infinite. The values of one setting do not outrank each other, because the judge has to see
// the default to prefer it to a value that measures alike.
func (a attempt) isAmongBest(all []attempt) bool {
	betterSettings := map[string]bool{}
	hasBestTail := a.tailSpeedup > 1
	for _, other := range all {
		if other.Role != a.Role {
			continue
		}
		if other.speedup > a.speedup && other.Name() != a.Name() {
			betterSettings[other.Name()] = true
		}
		if other.tailSpeedup > a.tailSpeedup {
			hasBestTail = false
		}
	}
	return len(betterSettings) < shortlistedSettings || hasBestTail
}
