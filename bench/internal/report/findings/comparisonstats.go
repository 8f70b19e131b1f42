package findings

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/internal/xslices"
)

// comparisonStats chooses the large numbers of a comparison's page.
func comparisonStats(r *report.Report) doc.Stats {
	all := xslices.Filter(r.Answer.Results, func(result answer.Result) bool {
		return result.Baseline != "" && !isTooShort(&result)
	})
	compares := func(result answer.Result) bool { return len(result.Comparisons()) > 0 }
	if compared := xslices.Filter(all, compares); len(compared) > 0 {
		all = compared
	}
	if len(all) > report.MaxDetailedResults { // a selection of the changes could hide a loss
		// A curve without a declared baseline starts at an extreme, which does not represent the run.
		hasBaseline := func(result answer.Result) bool { return r.Variant(result.Baseline).Variant.Baseline }
		first := xslices.Prefer(all, hasBaseline)
		return variantStats(r, r.Variant(first.Baseline), first.Metric)
	}

	var list doc.Stats
	for i := range all {
		limit := max(1, statsPerRow/len(all))
		if compares(all[i]) {
			limit = max(limit, 2) // a value and its change
		}
		list = append(list, resultStats(r, &all[i], limit)...)
	}
	return list
}

// resultStats returns at most limit large numbers: the values of the baseline and the largest changes.
// Only one variant gets absolute values, because two of them would suggest a difference whether or not
// it is significant.
func resultStats(r *report.Report, result *answer.Result, limit int) doc.Stats {
	if r.Run.Design.SweepAxis() != "" { // another load is not an alternative
		values := variantStats(r, r.Variant(result.Best), result.Metric)
		return values[:min(len(values), limit)]
	}

	changes := changeStats(r, result)
	changes = changes[:min(len(changes), limit-1)]
	values := variantStats(r, r.Variant(result.Baseline), result.Metric)
	values = values[:min(len(values), limit-len(changes))]
	return append(values, changes...)
}
