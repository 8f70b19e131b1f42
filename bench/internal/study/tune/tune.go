// Package tune is the study of the tune command. It searches for the best combination of settings
// within a time budget, and confirms it on fresh clusters.
package tune

import (
	"math"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/tune/space"
)

// The kinds of a tuning run's summary and of its only result.
const (
	Kind       analysis.ExperimentKind = "tuning"
	ResultKind analysis.ResultKind     = "tuned"
)

// Study searches for the best configuration.
type Study struct {
	compare.Study

	// The other fields are needed only to schedule a run. The run records them.

	// Space is the set of configurations to search.
	Space *space.Space
	// Budget is the time that the whole run should take.
	Budget time.Duration
	// SLO, if not nil, is a limit on the latency in a closed loop that a configuration must meet.
	SLO *results.SLO
}

// CheckMeasured implements [study.Study].
func (s Study) CheckMeasured(run *results.Run, summary *analysis.Summary) error {
	if len(run.Tuning.Stages) > 0 { // the run's trials are only those of the confirmation
		return nil
	}
	return s.Study.CheckMeasured(run, summary)
}

// Outcome implements [study.Study]. A search that finds nothing better has succeeded too.
func (Study) Outcome(run *results.Run, summary *analysis.Summary) error {
	switch t := run.Tuning; {
	case t.MissesSLO():
		return study.Exitf(study.ExitMissed, "no configuration was confirmed to meet the SLO %s", t.SLO)
	case t.Verdict == results.TuningInDoubt:
		return study.Exitf(study.ExitInconclusive, "%s", doubt(run, summary))
	case t.Verdict == results.TuningUnconfirmed:
		budget := time.Duration(math.Round(t.BudgetS * float64(time.Second)))
		return study.Exitf(study.ExitInconclusive, "--budget %v ran out before a result was confirmed; raise it", budget)
	}
	return nil
}
