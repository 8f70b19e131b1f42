package results

// MaxConsecutiveFailures failures in a row, a variant is not tried again. A single failure may be chance, such as a port in
// use.
const MaxConsecutiveFailures = 2

// FailedVariants returns the variants that failed in all trials or were given up, by ID, with
// reasons.
func (r *Run) FailedVariants() map[string]string {
	failed, worked, inRow := map[string]string{}, map[string]bool{}, map[string]int{}
	for i := range r.Trials {
		t := &r.Trials[i]
		switch {
		case t.Kind != TrialMeasured:
		case t.Outcome != OutcomeFailed:
			worked[t.Variant], inRow[t.Variant] = true, 0
			delete(failed, t.Variant)
		default:
			inRow[t.Variant]++
			if !worked[t.Variant] || inRow[t.Variant] >= MaxConsecutiveFailures {
				failed[t.Variant] = t.Problem
			}
		}
	}
	return failed
}

// InvalidTrials returns the trials without figures of working variants. To a search, a rate that is too high
// is an answer. Profiles have no figures.
func (r *Run) InvalidTrials() []*Trial {
	var invalid []*Trial
	failed := r.FailedVariants()
	for i := range r.Trials {
		t := &r.Trials[i]
		_, cannot := failed[t.Variant]
		switch {
		case t.Outcome == OutcomeOK:
		case t.Kind == TrialMeasured && !cannot, t.Kind == TrialSearch && t.Outcome != OutcomeFailed:
			invalid = append(invalid, t)
		}
	}
	return invalid
}
