// Package slo is the study of --slo. It searches for the highest rate at which each variant meets a
// service-level objective for latency.
package slo

import (
	"errors"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
)

// The kinds of a search's summary and results.
const (
	Kind       analysis.ExperimentKind = "slo"
	ResultKind analysis.ResultKind     = "max-rate"
)

// Study searches for the highest rate that meets an SLO.
type Study struct{ compare.Study }

// CheckMeasured implements [study.Study]. A search that found no rate still has its trials to
// report.
func (Study) CheckMeasured(run *results.Run, _ *analysis.Summary) error {
	return compare.CheckOperations(run)
}

// Outcome implements [study.Study]. A search succeeds if it finds a rate for every variant.
func (Study) Outcome(run *results.Run, _ *analysis.Summary) error {
	anyIs := func(outcome results.SearchOutcome) bool {
		return slices.ContainsFunc(run.SLO.Rates, func(r results.SearchResult) bool { return r.Outcome == outcome })
	}
	switch {
	case anyIs(results.SearchFailed):
		return errors.New("a variant cannot handle the workload; see the report for the reason")
	case anyIs(results.SearchMissed):
		return study.Exitf(study.ExitMissed, "the SLO is missed even at the lowest rate")
	case anyIs(results.SearchInconclusive):
		return study.Exitf(study.ExitInconclusive, "the search is inconclusive")
	}
	return nil
}
