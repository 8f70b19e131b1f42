package results

// MaxConsecutiveFailures is the number of failed trials in a row after which a variant is not tried
// again. A single failure may be bad luck, such as a port that is already in use.
const MaxConsecutiveFailures = 2

// FailedVariants returns the variants that failed in every trial, that ran into a [Limit], or whose
// last MaxConsecutiveFailures trials failed. It maps the ID of each to its most recent problem.
func (r *Run) FailedVariants() map[string]string {
	failed := map[string]string{}
	hasWorked := map[string]bool{}
	consecutiveFailures := map[string]int{}

	for _, t := range r.AttemptsOf("", TrialMeasured) {
		if t.Outcome != OutcomeFailed {
			hasWorked[t.Variant] = true
			consecutiveFailures[t.Variant] = 0
			delete(failed, t.Variant)
			continue
		}
		consecutiveFailures[t.Variant]++
		if !hasWorked[t.Variant] || t.Limit != nil || consecutiveFailures[t.Variant] >= MaxConsecutiveFailures {
			failed[t.Variant] = t.Problem
		}
	}
	return failed
}

// InvalidTrials returns the trials that should have produced metrics but did not. It omits profile
// trials, which have no metrics, and the trials of FailedVariants. It also omits search trials that
// failed, because for a search it is a valid result that a rate is too high.
func (r *Run) InvalidTrials() []*Trial {
	var invalid []*Trial
	failed := r.FailedVariants()
	for i := range r.Trials {
		t := &r.Trials[i]
		if t.Outcome == OutcomeOK {
			continue
		}
		_, variantFailed := failed[t.Variant]
		invalidMeasurement := t.Kind == TrialMeasured && !variantFailed
		invalidSearch := t.Kind == TrialSearch && t.Outcome != OutcomeFailed
		if invalidMeasurement || invalidSearch {
			invalid = append(invalid, t)
		}
	}
	return invalid
}
