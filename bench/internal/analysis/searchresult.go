package analysis

import (
	"cmp"
	"slices"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// SearchDiagnosis holds the evidence that explains the outcome of a rate search.
type SearchDiagnosis struct {
	// GeneratorLimited reports whether over half of the trials that missed the SLO did so only
	// because the load generator fell behind its schedule.
	GeneratorLimited bool `json:"generator_limited,omitempty"`
	// LowRates describes the trials at the lowest rates. It is zero if no rate was tried.
	LowRates LowRateTrials `json:"low_rates,omitzero"`
	// MetTrials is the number of trials that met the SLO. It can be positive even if the SLO is missed,
	// because a single trial may encounter no stall.
	MetTrials int `json:"met_trials"`
	// MaxMetRate is the highest rate of these trials in ops/s, or 0 if there are none.
	MaxMetRate float64 `json:"max_met_rate,omitempty"`
	// Tail names the stage that dominates the slowest writes. It is nil if that is unknown.
	Tail *TailStage `json:"tail,omitempty"`
}

// LowRateTrials summarizes the trials of a search at its lowest rates. If even these miss the SLO,
// the cause is not overload.
type LowRateTrials struct {
	MinRate      float64 `json:"min_rate"`       // the lowest of the rates, in ops/s
	MaxRate      float64 `json:"max_rate"`       // the highest of the rates, in ops/s
	Operations   uint64  `json:"operations"`     // the number of operations, including failed ones
	OverLimit    float64 `json:"over_limit"`     // the fraction of operations above the SLO's limit
	MaxLatencyNs int64   `json:"max_latency_ns"` // the latency of the slowest operation
}

// TailStage is the stage that dominates the latency of writes around the p99.
type TailStage struct {
	Stage   Stage   `json:"stage"`    // a stage of a write, or StageFsync
	StageNs float64 `json:"stage_ns"` // the time spent in Stage
	WriteNs float64 `json:"write_ns"` // the time spent in all stages
}

// addSearchResults adds a Result for each variant of a rate search. It also fills in the variant's
// metrics: the rate that was found, and the latencies that were measured at about that rate.
func (s *Summary) addSearchResults(run *results.Run) {
	for _, search := range run.SLO.Rates {
		i := slices.IndexFunc(s.Variants, func(v VariantSummary) bool { return v.Variant.ID == search.Variant })
		v := &s.Variants[i]
		v.Name = "" // the conditions of its Result already list all its settings
		diagnosis := diagnoseSearch(run, &search)
		s.Results = append(s.Results, Result{
			Kind:       MaxRate,
			Conditions: v.Variant.Params,
			Metric:     run.SLO.Metric,
			Variants:   []string{search.Variant},
			Confidence: search.Rate.Confidence,
			Search:     &search,
			LimitNs:    run.SLO.LimitNs,
			Diagnosis:  diagnosis,
		})

		t := representativeTrial(run, &search)
		if t == nil {
			continue
		}
		diagnosis.Tail = findTailStage(t)
		v.Trials = search.Rate.N
		v.Samples = t.Operations
		v.Errors = t.Failed()
		v.countOperations(&v.Variant, t)
		for _, m := range results.Metrics {
			if value, ok := m.Value(t); ok && m.Quantile > 0 && isReported(run, &v.Variant, &m) {
				v.Metrics[m.Key] = stats.Estimate{Center: value, N: 1}
			}
		}
		if search.Outcome == results.SearchFound {
			v.Metrics[results.MetricThroughput] = search.Rate
		}
	}
}

func diagnoseSearch(run *results.Run, search *results.SearchResult) *SearchDiagnosis {
	trials := slices.DeleteFunc(run.TrialsOf(search.Variant, results.TrialSearch), func(t *results.Trial) bool {
		return t.Met == nil
	})
	d := &SearchDiagnosis{GeneratorLimited: countMisses(run.SLO, trials).areMostlyDueToLag()}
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
	d.LowRates = LowRateTrials{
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

// findTailStage returns the stage that dominates the slowest writes of a trial, or nil.
func findTailStage(t *results.Trial) *TailStage {
	if t.Stages == nil || t.Stages.Writes == nil || len(t.Stages.Writes.P99) == 0 {
		return nil
	}
	writes := t.Stages.Writes
	total := floats.Sum(writes.P99)
	if fsync := float64(t.Stages.OnLeader[histogramFsync].P99); fsync > total/2 {
		return &TailStage{Stage: StageFsync, StageNs: fsync, WriteNs: total}
	}
	i := floats.MaxIdx(writes.P99)
	if stage := writeStage(writes.Stages[i]); slices.Contains(writeStages, stage) {
		return &TailStage{Stage: stage, StageNs: writes.P99[i], WriteNs: total}
	}
	return nil
}
