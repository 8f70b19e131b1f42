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
// something beats it, or saves CPU time. A trade-off is left to the reader.
func Choice(r *report.Report, result *answer.Result) string {
	baseline := result.Row(result.Baseline)
	mayBeKept := baseline.Reason == answer.ReasonImprecise && r.Run.Variant(result.Baseline).IsCurrent()
	switch {
	case result.Kind == answer.TradeOff:
		return ""
	case baseline.Advice == answer.Use && result.CPUSaving != nil:
		return result.Best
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

// Verb returns "keep" for the ID of a variant that the user has already, and otherwise "use".
func Verb(r *report.Report, id string) string {
	if r.Run.Variant(id).IsCurrent() {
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
// Each is about a variant that the conclusion names: its choice, a side of its figure, or one that has hit a limit.
func Reasons(r *report.Report, result *answer.Result) []string {
	choice := Choice(r, result)
	pair := quotedPair(r, result, choice)
	isNamed := func(id string) bool {
		return id == choice || pair != nil && (id == pair.Variant || id == pair.Baseline) || r.Variant(id).Limit != nil
	}
	holds := func(settings map[string]string, hasAdvice func(id string) bool) bool {
		ids := xslices.Filter(result.Variants(), func(id string) bool { return r.Run.Variant(id).Matches(settings) })
		return len(settings) == 0 || len(ids) > 0 && xslices.All(ids, hasAdvice)
	}
	isBad := func(id string) bool { return result.Avoids(id) || r.Variant(id).Limit != nil }
	var sentences []string
	for _, reason := range r.Run.Experiment.Reasons {
		subject := reason.Avoid
		if len(subject) == 0 {
			subject = reason.Use
		}
		isAbout := func(id string) bool { return isNamed(id) && r.Run.Variant(id).Matches(subject) }
		isRelevant := slices.ContainsFunc(result.Variants(), isAbout)
		if isRelevant && holds(reason.Use, result.Recommends) && holds(reason.Avoid, isBad) {
			sentences = append(sentences, reason.Because)
		}
	}
	return sentences
}
