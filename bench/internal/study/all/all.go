// Package all knows every study, and finds the one that a run belongs to.
package all

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/study/plain"
	"raftlab/bench/internal/study/ratecurve"
)

// For returns the study that the design of a run names.
func For(run *results.Run) study.Study {
	switch run.Design.Kind {
	case results.RunGate:
		return gate.Study{}
	case results.RunExplanation:
		return explain.Study{}
	case results.RunRateCurve:
		return ratecurve.Study{}
	case results.RunLoad:
		return plain.Study{}
	default:
		return compare.Study{}
	}
}
