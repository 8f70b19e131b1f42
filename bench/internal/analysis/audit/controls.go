package audit

import (
	"math"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
)

// checkControls warns about each A/A control that differs from its original. If none does, it warns about
// the worst of those that are inconclusive.
func checkControls(run *results.Run, controls []answer.Comparison) []warning.Warning {
	var warnings []warning.Warning
	add := func(w warning.Warning, c *answer.Comparison) {
		warnings = append(warnings, w.About(c.Variant, c.Baseline).WithEstimate(c.Ratio))
	}
	repetitions := 2 * run.Experiment.Repetitions
	for _, c := range controls {
		if c.Ratio.Significant() && !c.Ratio.Equivalent() {
			add(warning.ControlDiffers.New("baseline", run.Variant(c.Baseline).Name,
				"runs", math.Round(1/(1-c.Ratio.Confidence)), "repetitions", repetitions), &c)
		}
	}
	if worst := answer.WorstControl(controls); warnings == nil && worst != nil && !worst.Ratio.Equivalent() {
		add(warning.ControlInconclusive.New("repetitions", repetitions), worst)
	}
	return warnings
}
