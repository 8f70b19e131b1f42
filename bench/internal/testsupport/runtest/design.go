package runtest

import (
	"cmp"
	"maps"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/judge"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
)

// Plan gives a run the design that a question has for its variants, and returns the run. What the question leaves
// open follows from the run: its axes, its metric, and whether it is a gate or an explanation. Its A/A controls
// are those that the run has.
func Plan(run *results.Run, q design.Question) *results.Run {
	q.Axes = run.Experiment.Axes
	q.Metric = cmp.Or(q.Metric, run.Experiment.Metric)
	q.Kind = cmp.Or(q.Kind, kindOf(run))
	q.SkipsControls = true
	baselines := slices.DeleteFunc(run.MeasuredVariants(), func(v *results.Variant) bool { return !v.Baseline })
	if len(baselines) > 0 {
		varies := func(axis string) bool { return results.Varies(baselines, axis) }
		q.BaselineAxes = slices.DeleteFunc(slices.Clone(q.Axes), varies)
	}

	var variants []design.Variant
	for _, v := range run.MeasuredVariants() {
		hasEffect := func(axis string) bool { return v.ValueOf(axis) != "" }
		ignored := slices.DeleteFunc(slices.Clone(q.Axes), hasEffect)
		variants = append(variants, design.Variant{Variant: v, IgnoredAxes: ignored})
	}
	run.Design = design.New(q, variants)

	for _, control := range run.Variants {
		for _, v := range variants {
			if control.Role == results.RoleAA && maps.Equal(control.Params, v.Params) {
				run.Design.GroupOf(v.ID).Control = &results.Control{Variant: control.ID, Original: v.ID}
			}
		}
	}
	return run
}

func kindOf(run *results.Run) results.RunKind {
	switch {
	case run.Experiment.MaxRegression > 0:
		return results.RunGate
	case run.Experiment.Explanation != nil:
		return results.RunExplanation
	}
	return results.RunComparison
}

// Planned returns a run if it has a design, and otherwise a copy with the design of an empty question. A test can
// thus change the variants of a run between two analyses.
func Planned(run *results.Run) *results.Run {
	if run.Design.Kind != "" {
		return run
	}
	return Plan(new(*run), design.Question{})
}

// Summarize returns the summary of a [Planned] run, with its curves.
func Summarize(run *results.Run) answer.Summary {
	a := analysis.New(Planned(run))
	summary := a.Summarize()
	summary.Curves = a.Curves()
	return summary
}

// Decide returns the answer of a [Planned] run.
func Decide(run *results.Run) *answer.Answer { return new(judge.Decide(analysis.New(Planned(run)))) }

// FirstResult returns the first result of [Decide].
func FirstResult(run *results.Run) *answer.Result { return &Decide(run).Results[0] }
