package results

import (
	"cmp"
	"errors"
	"fmt"

	"raftlab/internal/xslices"
)

// maxRepetition bounds the repetition numbers that Read accepts. The analysis allocates one
// value per repetition, so a corrupt number could otherwise exhaust memory.
const maxRepetition = 1_000_000

// hasExplanation reports whether the run records a screening, and the change of each variant but the baseline.
func (r *Run) hasExplanation() bool {
	isRecorded := func(v *Variant) bool {
		return len(v.Config) > 0 && (v.Baseline || v.Change != nil && len(v.Key(r.Experiment.Axes...)) > 0)
	}
	return r.Experiment.Explanation != nil && xslices.All(r.MeasuredVariants(), isRecorded)
}

// Validate checks that the run has a known metric and that all its references resolve.
func (r *Run) Validate() error {
	name := cmp.Or(r.Experiment.Metric, MetricAuto)
	key, err := ParseMetric(name)
	if err != nil {
		return err
	}
	if key != name {
		return fmt.Errorf("metric %q must be recorded by its key, %q", name, key)
	}

	known := map[string]bool{}
	for _, v := range r.Variants {
		if v.ID == "" || known[v.ID] {
			return fmt.Errorf("variant ID %q is empty or duplicated", v.ID)
		}
		known[v.ID] = true
	}
	if err := r.Design.validate(r.Variants); err != nil {
		return err
	}
	if r.Design.Kind == RunExplanation && !r.hasExplanation() {
		return errors.New("the design is that of --explain, but the run does not record its changes")
	}

	for i := range r.Trials {
		t := &r.Trials[i]
		switch {
		case !known[t.Variant]:
			return fmt.Errorf("trial %d refers to unknown variant %q", i+1, t.Variant)
		case t.Repetition < 0 || t.Repetition > maxRepetition:
			return fmt.Errorf("trial %d has repetition %d, which is not between 0 and %d", i+1, t.Repetition, maxRepetition)
		}
	}
	return nil
}
