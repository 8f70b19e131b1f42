package resolve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// Question returns the question of an experiment, with the targets that it measures in place of
// raftkv.
func Question(e *experiment.Experiment, m *experiment.Matrix) string {
	return strings.Replace(e.Question, "does raftkv", "does "+describeTargets(m), 1)
}

// describeTargets names what an experiment measures, for use as the subject of its question.
func describeTargets(m *experiment.Matrix) string {
	if slices.Contains(m.Axes, "target") {
		return "each target"
	}
	return m.Variants[0].Spec().Driver.Name
}

// comparisonQuestion returns a title that names what the flags compare, or "" if they compare nothing.
func (r *resolver) comparisonQuestion(m *experiment.Matrix) string {
	var settings, targets []string
	for _, o := range r.Settings {
		switch {
		case len(o.Values) < 2:
		case o.Key == "target":
			targets = o.Values
		default:
			settings = append(settings, o.Key)
		}
	}

	subject := cmp.Or(humanize.List(targets), describeTargets(m))
	switch {
	case len(settings) > 0 && m.Design.IsAbout(results.MetricCatchUp):
		return fmt.Sprintf("How does the catch-up time of %s depend on %s?", subject, humanize.List(settings))
	case len(settings) > 0 && m.Design.IsAbout(results.MetricDowntime):
		return fmt.Sprintf("How does the downtime of %s depend on %s?", subject, humanize.List(settings))
	case len(settings) > 0:
		return fmt.Sprintf("How do the throughput and latency of %s depend on %s?", subject, humanize.List(settings))
	case len(targets) > 0:
		return fmt.Sprintf("How do %s compare in throughput and latency?", subject)
	}
	return ""
}
