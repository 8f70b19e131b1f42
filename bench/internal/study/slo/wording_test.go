package slo_test

import (
	"testing"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// openLoop returns a trial of a search for p99<10ms, in which a fraction of the operations took 50
// ms.
func openLoop(rate, slow float64) results.Trial {
	operations := uint64(6 * rate)
	latency := results.Latency{Count: operations, P99Ns: 1e6, MaxNs: 2e6}
	if slow > 0.01 {
		latency.P99Ns = 50e6
		latency.MaxNs = 50e6
	}
	return results.Trial{
		Variant: "v01", Kind: results.TrialSearch, Outcome: results.OutcomeOK, Rate: rate, WindowS: 6,
		Operations: operations, OverLimit: []uint64{uint64(slow * float64(operations))},
		Response: runtest.Overall(latency), Met: new(slow <= 0.01),
	}
}

// searched returns a complete run of a search with the given outcome.
func searched(outcome results.SearchOutcome, trials ...results.Trial) *results.Run {
	run := runtest.OneLoad(nil)
	run.Experiment.DurationS = 6
	run.Trials = trials
	run.SLO = &results.SLO{Metric: results.MetricP99, LimitNs: 10e6, MaxTrials: 32, Rates: []results.SearchResult{{
		Variant:           "v01",
		Outcome:           outcome,
		Rate:              stats.Estimate{Center: 6000, Lo: 5700, Hi: 6300, N: len(trials)},
		ClosedLoopOpsPerS: 52_000,
	}}}
	return run
}

func TestWording(t *testing.T) {
	met := openLoop(5000, 0)
	overloaded := openLoop(20_000, 0.6)
	stalled := openLoop(2600, 0.07)
	late := openLoop(20_000, 0.6)
	late.Outcome = results.OutcomeLate
	late.Service = met.Response
	onSlowDisk := openLoop(20_000, 0.6)
	client := results.ClientTime{Count: onSlowDisk.Operations, MeanNs: 30e6, SlowestNs: 50e6}
	onSlowDisk.Stages = &results.Stages{Writes: &results.Breakdown{
		Count: client.Count, Stages: []string{"disk", "network"},
		Mean: []float64{9e6, 20e6}, Slowest: []float64{40e6, 5e6}, Response: client, Service: client,
	}}

	runs := map[string]*results.Run{
		"missed: slow disk":                 searched(results.SearchMissed, onSlowDisk),
		"found":                             searched(results.SearchFound, met, overloaded),
		"missed: too slow":                  searched(results.SearchMissed, overloaded),
		"missed: a single trial met it":     searched(results.SearchMissed, stalled, met),
		"inconclusive: no trials":           searched(results.SearchInconclusive),
		"inconclusive: no lower bound":      searched(results.SearchInconclusive, met, overloaded),
		"inconclusive: the trials disagree": searched(results.SearchInconclusive, stalled, met),
		"inconclusive: never met":           searched(results.SearchInconclusive, stalled),
		"inconclusive: too few operations":  searched(results.SearchInconclusive, openLoop(10, 0)),
	}
	add := func(name string, outcome results.SearchOutcome, trials ...results.Trial) *results.SearchResult {
		runs[name] = searched(outcome, trials...)
		return &runs[name].SLO.Rates[0]
	}
	add("found: a wide interval", results.SearchFound, met).Rate.Lo = 3000
	add("found: in spite of lag", results.SearchFound, met, late).LateTrials = 1
	add("inconclusive: lag", results.SearchInconclusive, late).LateTrials = 1
	add("failed", results.SearchFailed).Problem = "message too large"
	add("missed: stalls", results.SearchMissed, stalled).Relaxed = &results.RelaxedSLO{
		LimitNs: 100e6, Rate: stats.Estimate{Center: 20_000, Lo: 19_000, Hi: 21_000},
	}
	bound := add("found: limited by the clients", results.SearchFound, met)
	bound.InitialClients = 16
	bound.Clients = 1024
	bound.ClientBound = true

	add("inconclusive: interrupted", results.SearchInconclusive, met)
	runs["inconclusive: interrupted"].Complete = false
	add("inconclusive: too few trials", results.SearchInconclusive, met)
	runs["inconclusive: too few trials"].SLO.MaxTrials = 3

	studytest.CheckWording(t, runs)
}
