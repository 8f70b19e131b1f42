package slo

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
)

const (
	// sustainedRateFraction is the highest fraction of the rate that was found at which it is checked. At
	// that rate itself, every other trial misses the SLO.
	sustainedRateFraction = 0.9
	// similarRateFactor is the factor by which the rate of a short trial may exceed the checked one, and
	// still show how much a trial at that rate varies.
	similarRateFactor = 1.1
	// minClearBudgetUse is the multiple of the error budget from which a miss can contradict a search.
	minClearBudgetUse = 2
)

// sustain checks the rates that were found for the first variant and for the best of the others, and
// withdraws those that are contradicted or in doubt.
func (s *schedule) sustain(ctx context.Context) error {
	run := s.runner.Run
	found := slices.DeleteFunc(slices.Clone(run.SLO.Rates), func(r results.SearchResult) bool {
		return r.Outcome != results.SearchFound
	})
	if len(found) > study.MaxSustained {
		found[1] = slices.MaxFunc(found[1:], func(a, b results.SearchResult) int {
			return cmp.Compare(a.Rate.Center, b.Rate.Center)
		})
		found = found[:study.MaxSustained]
	}
	var jobs []lab.Job
	for _, r := range found {
		rate := results.RoundRate(min(r.Rate.Lo, sustainedRateFraction*r.Rate.Center))
		jobs = append(jobs, lab.Job{Variant: s.runner.Matrix.Variant(r.Variant), Rate: rate})
	}

	err := s.runner.Sustain(ctx, s.options.Sustain, s.policy, jobs...)
	for i := range run.SLO.Rates {
		search := &run.SLO.Rates[i]
		check := checkSustained(run, search)
		isContradicted := check != nil && check.Outcome == analysis.Contradicted
		if isContradicted || search.Outcome == results.SearchFound && doubt(run, search) != nil {
			search.Outcome = results.SearchInconclusive
		}
	}
	return err
}

// doubt returns a warning if the trials of a search may not have outlasted a slowdown, and otherwise nil.
func doubt(run *results.Run, search *results.SearchResult) *results.Warning {
	return analysis.CheckSlowdown(run, search.Variant, checkSustained(run, search))
}

// checkSustained evaluates the sustained trial of a search, or returns nil if it has planned none. Slow
// operations come in bursts, so a miss contradicts the search only if it is far beyond the error budget,
// and worse than that of any short trial up to about the same rate.
func checkSustained(run *results.Run, search *results.SearchResult) *analysis.Sustained {
	if !slices.Contains(run.Sustained, search.Variant) {
		return nil
	}
	slo := run.SLO
	check := &analysis.Sustained{Outcome: analysis.NotChecked, Variant: search.Variant, Metric: slo.Metric}
	t := run.SustainedTrial(search.Variant)
	if check.Problem = analysis.Unfinished(run, t); check.Problem != "" {
		return check
	}
	check.DurationS = t.LoadS
	check.Value = slo.Latency(t.Response)
	check.Reference = float64(slo.LimitNs)

	noise := minClearBudgetUse * slo.ErrorBudget()
	for _, short := range run.TrialsOf(search.Variant, results.TrialSearch) {
		if short.Met != nil && short.Rate <= similarRateFactor*t.Rate {
			noise = max(noise, worstOverLimit(run, short))
		}
	}
	switch met, err := slo.Met(t); {
	case t.Outcome == results.OutcomeFailed && len(t.Timeline) > 0, len(t.Violations) > 0:
		check.Outcome = analysis.Contradicted
		check.Problem = t.Problem
	case t.LeftFollowerBehind():
		check.Outcome = analysis.Contradicted
		check.Problem = t.Warnings.String()
	case err != nil:
		check.Problem = err.Error()
	case met:
		check.Outcome = analysis.Held
	case slo.MissedDueToLag(t):
		check.Problem = "the load generator fell behind its schedule"
	case worstOverLimit(run, t) > noise:
		check.Outcome = analysis.Contradicted
	default:
		check.Outcome = analysis.TooSmallToCheck
	}
	return check
}

// worstOverLimit returns the highest fraction of any operation type that exceeded the limit in a trial.
func worstOverLimit(run *results.Run, t *results.Trial) float64 {
	worst := 0.0
	for _, op := range run.SLO.Operations(run.Variant(t.Variant)) {
		worst = max(worst, fractionOverLimit([]*results.Trial{t}, op, 0))
	}
	return worst
}

// describeSustained states the outcome of the sustained check of one variant.
func describeSustained(r *report.Report, check *analysis.Sustained) string {
	t := r.Run.SustainedTrial(check.Variant)
	if check.Problem != "" {
		return report.SustainedSentence(check, "")
	}
	load := "at " + formatRate(t.Rate) + " ops/s"
	if len(r.Summary.Results) > 1 {
		load += " with " + r.Run.Variant(check.Variant).Label()
	}
	latency := humanize.Latency(check.Value)
	if analysis.IsFailedLatency(check.Metric, check.Value) {
		latency = "that of failed operations"
	}
	evidence := fmt.Sprintf("the %s %s was %s", results.MetricByKey(check.Metric).Quantity, load, latency)
	if check.Outcome != analysis.Held {
		evidence += ", and " + humanize.Percent(worstOverLimit(r.Run, t)) + " of the operations exceeded the limit"
	}
	return report.SustainedSentence(check, evidence)
}
