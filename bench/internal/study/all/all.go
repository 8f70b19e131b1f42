// Package all knows every study, and decides which of them a run is.
package all

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/study/plain"
	"raftlab/bench/internal/study/ratecurve"
)

// For returns the study of a run. It is the only place that infers the kind of a run.
func For(run *results.Run) study.Study {
	switch {
	case run.Experiment.MaxRegression > 0:
		return gate.Study{}
	case run.Experiment.Explanation != nil:
		return explain.Study{}
	case run.Experiment.RateCurve:
		return ratecurve.Study{}
	case run.Experiment.Plain:
		return plain.Study{}
	}
	return compare.Study{}
}

// Summarize analyzes a run as its study does.
func Summarize(run *results.Run) analysis.Summary { return For(run).Summarize(analysis.New(run)) }
