package results

import "slices"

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

// InvalidTrials returns the measured trials that produced no metrics, except those of FailedVariants.
func (r *Run) InvalidTrials() []*Trial {
	failed := r.FailedVariants()
	return slices.DeleteFunc(r.AttemptsOf("", TrialMeasured), func(t *Trial) bool {
		_, variantFailed := failed[t.Variant]
		return t.Outcome == OutcomeOK || variantFailed
	})
}
