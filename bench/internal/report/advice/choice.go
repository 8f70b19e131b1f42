package advice

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Choice returns the ID of the one variant that a result advises, or "" if it has none. That is the baseline unless
// something beats it. A trade-off is left to the reader.
func Choice(r *report.Report, result *answer.Result) string {
	baseline := result.Row(result.Baseline)
	mayBeKept := baseline.Reason == answer.ReasonImprecise && r.Run.Variant(result.Baseline).Baseline
	switch {
	case result.Kind == answer.TradeOff:
		return ""
	case baseline.Advice == answer.Use:
		return result.Baseline
	case result.Recommends(result.Best) && (!mayBeKept || showsGain(result.Row(result.Best).Comparison)):
		return result.Best
	case mayBeKept:
		return result.Baseline
	}
	return ""
}

func showsGain(c *answer.Comparison) bool {
	return c != nil && (c.Verdict == stats.Better || c.ClearGain() != nil)
}

// Verb returns "keep" for the ID of a baseline that the experiment names, and otherwise "use".
func Verb(r *report.Report, id string) string {
	if r.Run.Variant(id).Baseline {
		return "keep"
	}
	return "use"
}

// Difference names a variant by the settings in which it differs from another of its group.
func Difference(r *report.Report, id, other string) string {
	key := xslices.Filter(r.Variant(id).KeyInGroup, func(f param.Field) bool {
		return !slices.Contains(r.Variant(other).KeyInGroup, f)
	})
	if len(key) == 0 {
		key = r.Variant(id).KeyInGroup
	}
	return key.Flags()
}

// Reasons returns the sentences of the experiment that hold for a result, because it has the advice that they explain.
func Reasons(r *report.Report, result *answer.Result) []string {
	holds := func(settings map[string]string, hasAdvice func(id string) bool) bool {
		ids := xslices.Filter(result.Variants(), func(id string) bool { return r.Run.Variant(id).Matches(settings) })
		return len(settings) == 0 || len(ids) > 0 && xslices.All(ids, hasAdvice)
	}
	isBad := func(id string) bool { return result.Avoids(id) || r.Variant(id).Limit != nil }
	var sentences []string
	for _, reason := range r.Run.Experiment.Reasons {
		if holds(reason.Use, result.Recommends) && holds(reason.Avoid, isBad) {
			sentences = append(sentences, reason.Because)
		}
	}
	return sentences
}
