package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// failures returns one line for each variant that failed or had too many errors, with the reason.
// A regression gate has none, because its table shows the problem of each row.
func (r *Report) failures() []string {
	if r.Summary.Gate != nil {
		return nil
	}
	if r.Run.Tuning != nil {
		return r.tuningExclusions()
	}
	var lines []string
	for _, result := range r.Summary.Results {
		conditions := ""
		if len(r.Summary.Results) > 1 {
			conditions = formatSettings(result.Conditions, r.Run.Experiment.Axes)
		}
		ids := result.Variants
		comparisons := result.Comparisons
		if result.Combined != nil {
			ids = append(slices.Clone(ids), result.Combined.Variant)
			comparisons = append(slices.Clone(comparisons), *result.Combined)
		}

		for _, id := range ids {
			v := r.variant(id)
			unnamed := "The baseline"
			if len(ids) == 1 {
				unnamed = "The benchmark"
			}
			name := cmp.Or(joinNonEmpty(" ", conditions, v.Name), unnamed)
			i := slices.IndexFunc(comparisons, func(c analysis.Comparison) bool { return c.Variant == id })
			switch {
			case v.Limit != nil: // a result, which the conclusion and the table state
			case v.Failed:
				lines = append(lines, joinNonEmpty(": ", name+" failed", v.Error))
			case i >= 0 && comparisons[i].Fails():
				lines = append(lines, name+" is excluded: "+formatProblem(&comparisons[i]))
			}
		}
	}
	return lines
}

// formatProblem describes the problem of a comparison, which must have one.
func formatProblem(c *analysis.Comparison) string {
	summary, detail := describeProblem(c)
	return joinNonEmpty(": ", summary, detail)
}

// describeProblem returns a summary of a comparison's problem that fits into a table cell, and any
// further detail.
func describeProblem(c *analysis.Comparison) (summary, detail string) {
	p := c.Problem
	quantity := results.MetricByKey(c.Metric).Quantity
	switch p.Kind {
	case analysis.ProblemFailed:
		return "failed", p.Error
	case analysis.ProblemLimit:
		return formatLimit(p.Limit, 1), ""
	case analysis.ProblemUnmeasured:
		return "no valid trials", p.Error
	case analysis.ProblemErrorRate:
		return fmt.Sprintf("%s%% of %s failed", humanize.Number(100*p.ErrorRate), results.PluralOperation(p.Operation)), ""
	case analysis.ProblemPercentileFailed:
		return "too many errors to measure " + quantity, ""
	case analysis.ProblemBothFailed:
		return "both sides failed", p.Error
	case analysis.ProblemBaselineFailed:
		return "baseline failed", p.Error
	case analysis.ProblemBaselinePercentileFailed:
		return "too many baseline errors to measure " + quantity, ""
	case analysis.ProblemFailedTrials:
		return fmt.Sprintf("failed in %d of %s", p.FailedTrials, humanize.Plural(p.Trials, "trial")), p.Error
	case analysis.ProblemSlowStarts:
		return "slow starts", formatSlowStarts(p.SlowStarts)
	case analysis.ProblemNotComparable:
		return "not comparable", formatIncomparable(c.Warning)
	case analysis.ProblemTooFewRepetitions:
		return "too few repetitions", formatTooFewRepetitions(c.Ratio.N, stats.MinRepetitions)
	}
	return string(p.Kind), p.Error
}

func formatSlowStarts(starts stats.OutlierCounts) string {
	return fmt.Sprintf("%d of %d freshly started clusters were much slower than usual, against %d of the baseline's",
		starts.Variant, starts.Repetitions, starts.Baseline)
}

func formatTooFewRepetitions(n, needed int) string {
	return fmt.Sprintf("a confidence interval needs at least %d valid repetitions, and this run has %d",
		needed, n)
}
