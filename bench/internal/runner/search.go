package runner

import (
	"context"
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/slo"
)

// searchRates finds, for each variant, the highest rate that meets the SLO. Each round runs one
// trial of every variant whose search is not finished, in random order.
func (r *runner) searchRates(ctx context.Context) error {
	variants := r.Matrix.Variants
	searches := map[string]*slo.RateSearch{}
	for i := range variants {
		v := &variants[i]
		searches[v.ID] = slo.NewRateSearch(r.run.SLO, &v.Variant)
		searches[v.ID].AllowClients(v.Settings.Load.Clients, r.Matrix.MaxSearchClients(v))
	}

	for round := 0; ; round++ {
		var groups [][]job
		for _, i := range experiment.ShuffledOrder(r.Seed, round, len(variants)) {
			if rate, more := searches[variants[i].ID].Next(); more {
				groups = append(groups, []job{{variant: i, repetition: round, kind: results.TrialSearch, rate: rate}})
			}
		}
		// For the progress display, assume that these variants take part in all remaining rounds.
		done := len(r.run.Trials)
		maxRounds := 1 + max(0, r.SLO.MaxTrials-round)
		r.groups = slices.Concat(r.groups[:done], slices.Repeat(groups, maxRounds))
		r.run.TrialsPlanned = len(r.groups)
		if len(groups) == 0 {
			return nil
		}

		for _, group := range groups {
			if err := r.measure(ctx, group); err != nil {
				return err
			}
		}

		for _, t := range r.run.Trials[done:] {
			searches[t.Variant].Observe(&t)
		}
		for i := range variants {
			variants[i].SetClients(searches[variants[i].ID].Clients())
		}
		r.run.SLO.Rates = []results.SearchResult{}
		for _, v := range r.run.MeasuredVariants() {
			r.run.SLO.Rates = append(r.run.SLO.Rates, searches[v.ID].Result())
		}
	}
}
