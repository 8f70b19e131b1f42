// Package explain is the study that finds what would help a load by trying it. [Screen] gives one
// brief trial to each change that has headroom, which means that the formulas of package arithmetic
// do not rule out a gain. The two most promising changes are then compared in new trials, so that
// noise in the screening cannot pass for a gain. Both do without what cannot affect their result;
// see simplify.go.
package explain

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// Question is the question of every such run.
const Question = "What would help this load?"

// Study compares the promising changes with the load as the user gave it.
type Study struct {
	compare.Study

	isBrief bool // trials like those of the screening suffice for the verdict
}

// Schedule implements [study.Study].
func (s Study) Schedule(runner *study.Runner) study.Schedule {
	r := newRepetitions(runner)
	if s.isBrief {
		shorten(r)
	}
	return r
}

func newRepetitions(runner *study.Runner) *study.Repetitions {
	r := study.NewRepetitions(runner)
	r.Policy.Pacing = lab.TolerateLag // the load generator competes with nodes that may be overloaded
	return r
}

// Analyze implements [study.Study]. It has no curves, which would lack the points that the screening has dropped.
func (Study) Analyze(run *results.Run) (answer.Summary, answer.Answer) {
	return compare.AnalyzeGroups(run)
}

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings { return findings.OfExplanation(r) }
