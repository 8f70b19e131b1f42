package judge

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// decidingPair returns the value of [answer.Result.Pair] for a result whose rows are complete. It is the only function
// that chooses among comparisons. Of those that serve equally well, it prefers one that differs in a single
// change, so that the difference has a single cause, and then one whose loss the experiment explains.
func decidingPair(run *results.Run, r *answer.Result) *answer.Comparison {
	candidates := pairCandidates(run, r)
	if len(candidates) == 0 {
		return nil
	}
	isOneChange := func(c answer.Comparison) bool {
		group := run.VariantsOf(run.Design.GroupOf(c.Variant))
		return design.CountChanges(run.Experiment.Axes, group, run.Variant(c.Variant), run.Variant(c.Baseline)) == 1
	}
	isExplained := func(c answer.Comparison) bool {
		return r.Avoids(c.Variant) && slices.ContainsFunc(run.Experiment.Reasons, func(reason results.Reason) bool {
			return len(reason.Avoid) > 0 && run.Variant(c.Variant).Matches(reason.Avoid)
		})
	}
	if simple := xslices.Filter(candidates, isOneChange); len(simple) > 0 {
		candidates = simple
	}
	return new(xslices.Prefer(candidates, isExplained))
}

// pairCandidates returns the comparisons that could decide a result, the most telling first.
func pairCandidates(run *results.Run, r *answer.Result) []answer.Comparison {
	baseline := r.Row(r.Baseline)
	good := r.With(answer.Use)
	switch {
	case r.Kind == answer.Described:
		return slices.Clone(r.Declared)
	case len(good) > 0 && baseline.Advice != answer.Use:
		return gainsOf(good)
	case len(good) == 0 && r.Kind != answer.AvoidLosers && baseline.Advice != answer.Avoid && r.MainTradeOff() != nil:
		return []answer.Comparison{*r.MainTradeOff().Gain}
	case baseline.Defeat != nil:
		return []answer.Comparison{*baseline.Defeat}
	}

	// No setting beats the baseline. What else helps then says more about it than a loser does.
	var timeouts, hardware, loads, designs, lossesToBaseline, otherLosses, measured []answer.Comparison
	rivals := rivalsOf(r)
	for _, c := range rivals {
		switch v, gain := run.Variant(c.Variant), c.ClearGain(); {
		case c.IsClearlyBetter() && v.Changes(setting.RoleGuarantee):
			timeouts = append(timeouts, *gain)
		case gain != nil && v.Changes(setting.RoleHardware):
			hardware = append(hardware, *gain)
		case gain != nil && v.Changes(setting.RoleLoad):
			loads = append(loads, *gain)
		case gain != nil && v.Changes(setting.RoleDesign):
			designs = append(designs, *gain)
		}
		if c.Ratio.N > 0 {
			measured = append(measured, c)
		}
	}
	for _, row := range r.With(answer.Avoid) {
		if run.IsSameChoice(row.Defeat.Baseline, r.Baseline) { // a combined result has several loads
			lossesToBaseline = append(lossesToBaseline, *row.Defeat)
		} else {
			otherLosses = append(otherLosses, *row.Defeat)
		}
	}
	for _, candidates := range [][]answer.Comparison{
		timeouts, hardware, loads, designs, lossesToBaseline, otherLosses, measured,
	} {
		if len(candidates) > 0 {
			return candidates
		}
	}
	return rivals
}

// gainsOf compares some variants with the baseline, each by the metric in which it clearly gains, if there is one.
func gainsOf(rows []answer.Row) []answer.Comparison {
	var gains []answer.Comparison
	for _, row := range rows {
		c := row.Comparison.OrBestCase()
		gains = append(gains, *cmp.Or(c.ClearGain(), c))
	}
	return gains
}

// rivalsOf returns the comparisons of the variants that have been tried, from the best to the worst. Those that
// have no ratio come last.
func rivalsOf(r *answer.Result) []answer.Comparison {
	var rivals []answer.Comparison
	for _, c := range r.Comparisons() {
		if c.Problem == nil || c.Fails() {
			rivals = append(rivals, *c.OrBestCase())
		}
	}
	slices.SortStableFunc(rivals, func(a, b answer.Comparison) int { return cmp.Compare(b.Speedup(), a.Speedup()) })
	return rivals
}
