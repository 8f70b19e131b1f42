package slo

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// Summarize implements [study.Study]. There is one result for each variant. The metrics of a
// variant are the rate that was found, and the latencies that were measured at about that rate.
func (Study) Summarize(a *analysis.Analyzer) analysis.Summary {
	run := a.Run
	summary := a.NewSummary(nil)
	summary.Kind = Kind
	for _, search := range run.SLO.Rates {
		v := summary.Variant(search.Variant)
		v.Name = "" // the conditions of its Result already list all its settings
		diagnosis := diagnoseSearch(run, &search)
		summary.Results = append(summary.Results, analysis.Result{
			Kind:       ResultKind,
			Conditions: v.Variant.Params,
			Metric:     run.SLO.Metric,
			Variants:   []string{search.Variant},
			Confidence: search.Rate.Confidence,
			Search:     &search,
			LimitNs:    run.SLO.LimitNs,
			Diagnosis:  diagnosis,
		})

		if check := checkSustained(run, &search); check != nil {
			summary.Sustained = append(summary.Sustained, *check)
		}

		t := representativeTrial(run, &search)
		if t == nil {
			continue
		}
		diagnosis.Tail = analysis.FindTailStage(t, search.Operation)
		v.Trials = search.Rate.N
		v.SetTrial(run, t)
		if search.Outcome == results.SearchFound {
			v.Metrics[results.MetricThroughput] = search.Rate
		}
	}
	return summary
}

func diagnoseSearch(run *results.Run, search *results.SearchResult) *analysis.SearchDiagnosis {
	trials := slices.DeleteFunc(run.TrialsOf(search.Variant, results.TrialSearch), func(t *results.Trial) bool {
		return t.Met == nil
	})
	d := &analysis.SearchDiagnosis{GeneratorLimited: countMisses(run.SLO, trials).areMostlyDueToLag()}
	if len(trials) == 0 {
		return d
	}

	for _, t := range trials {
		if *t.Met {
			d.MetTrials++
			d.MaxMetRate = max(d.MaxMetRate, t.Rate)
		}
	}

	op := cmp.Or(search.Operation, results.AllOperations)
	lowest := atLowestRates(trials)
	d.LowRates = analysis.LowRateTrials{
		MinRate:   lowest[0].Rate,
		MaxRate:   lowest[len(lowest)-1].Rate,
		OverLimit: fractionOverLimit(lowest, op, 0),
	}
	for _, t := range lowest {
		acknowledged, failed := t.Counts(op)
		d.LowRates.Operations += acknowledged + failed
		d.LowRates.MaxLatencyNs = max(d.LowRates.MaxLatencyNs, t.Response[op].MaxNs)
	}
	return d
}

// representativeTrial returns a variant's trial at the highest rate that met the SLO. If none
// did, or if the search concluded that the SLO is missed, it returns the trial at the lowest rate
// that missed it. It returns nil if no open-loop trial completed an operation.
func representativeTrial(run *results.Run, search *results.SearchResult) *results.Trial {
	var highestMet, lowestMissed *results.Trial
	for _, t := range run.TrialsOf(search.Variant, results.TrialSearch) {
		switch {
		case t.Met == nil || t.Operations == 0:
		case *t.Met:
			if highestMet == nil || t.Rate > highestMet.Rate {
				highestMet = t
			}
		case lowestMissed == nil || t.Rate <= lowestMissed.Rate:
			lowestMissed = t
		}
	}
	if search.Outcome == results.SearchMissed {
		return lowestMissed
	}
	return cmp.Or(highestMet, lowestMissed)
}
