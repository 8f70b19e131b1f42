// Package all knows every study, and decides which of them a run is.
package all

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/study/plain"
	"raftlab/bench/internal/study/rank"
	"raftlab/bench/internal/study/ratecurve"
	"raftlab/bench/internal/study/slo"
	"raftlab/bench/internal/study/tune"
)

// For returns the study of a run. It is the only place that infers the kind of a run.
func For(run *results.Run) study.Study {
	var s study.Study = compare.Study{}
	if run.Experiment.OneAtATime {
		s = rank.Study{}
	}
	switch {
	case run.Tuning != nil:
		return tune.Study{}
	case run.SLO != nil:
		return slo.Study{}
	case run.Experiment.MaxRegression > 0:
		return gate.Study{Study: s}
	case run.Experiment.RateCurve:
		return ratecurve.Study{}
	case run.Experiment.Plain:
		return plain.Study{}
	}
	return s
}

// Summarize analyzes a run as its study does.
func Summarize(run *results.Run) analysis.Summary { return For(run).Summarize(analysis.New(run)) }
