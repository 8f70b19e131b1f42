package analysis

import (
	"cmp"
	"strconv"

	"raftlab/bench/internal/eventscript"
	"raftlab/bench/internal/results"
)

// Focus returns what the trials of a variant are about. It does not depend on any trial, so that the
// lab can measure what the analysis will judge.
func (a *Analyzer) Focus(v *results.Variant) results.Focus {
	metric := cmp.Or(a.Run.Experiment.Metric, results.MetricAuto)
	isSweep := a.groups.loadAxis != ""
	isGate := a.Run.Experiment.MaxRegression > 0 // it must not miss a slower load
	switch {
	case metric == results.MetricCatchUp:
		return results.FocusCatchUpTime
	case !v.HasEvents() || !areAboutCatchUp(a.groups.groupOf(v)):
		return results.FocusLoad
	case metric == results.MetricPeakMemory:
		return results.FocusCatchUpUsage
	case metric != results.MetricAuto, isSweep, isGate:
		return results.FocusLoad
	case len(a.Run.MeasuredVariants()) == 1 && a.Run.Experiment.Explanation == nil:
		return results.FocusCatchUpUsage // its report has both the load and the catch-up
	}
	return results.FocusCatchUpTime
}

// areAboutCatchUp reports whether a catch-up is the purpose of the events of all variants.
func areAboutCatchUp(variants []*results.Variant) bool {
	for _, v := range variants {
		script, err := eventscript.Parse(v.Config["events"])
		voters, _ := strconv.Atoi(v.Config["nodes"]) // without it, any fault may cost the quorum
		if err != nil || !script.IsAboutCatchUp(voters) {
			return false
		}
	}
	return true
}
