package advice

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/xslices"
)

// This file words the advice of a [answer.Result]. It compares nothing itself.

// Recommend says which variants of a result to use and which to avoid, without a period: "Use
// inflight-messages=8 or 12; avoid 1". It returns "" if the result has neither.
func Recommend(r *report.Report, result *answer.Result) string {
	good := answer.VariantsOf(result.With(answer.Use))
	avoid := answer.VariantsOf(result.With(answer.Avoid))
	areValues := differInNumber(r, slices.Concat(good, avoid))
	if areValues { // all of them are named, so they can keep their order
		sortAsMeasured(r, avoid)
	}
	names := shortNames(r, slices.Concat(good, avoid))

	var clauses []string
	switch {
	case result.Kind == answer.KeepBaseline:
		clauses = append(clauses, "keep "+names[0])
	case len(good) > 0:
		clauses = append(clauses, "use "+humanize.Alternatives(abridgeNames(names[:len(good)], areValues)))
	}
	if len(avoid) > 0 {
		clauses = append(clauses, "avoid "+humanize.List(abridgeNames(names[len(good):], areValues)))
	}
	return phrase.Capitalize(strings.Join(clauses, "; "))
}

// nameInAdvice names a variant by all compared settings. "Avoid storage=wal" would blame a setting
// for what the variant shares with its baseline.
func nameInAdvice(r *report.Report, id string) string {
	return phrase.OrBaseline(r.Variant(id).KeyInGroup.Flags())
}

// sortAsMeasured puts variant IDs into the order of the experiment.
func sortAsMeasured(r *report.Report, ids []string) {
	position := func(id string) int {
		return slices.IndexFunc(r.Run.Variants, func(v results.Variant) bool { return v.ID == id })
	}
	slices.SortFunc(ids, func(a, b string) int { return position(a) - position(b) })
}

// differInNumber reports whether some variants are numeric values of the same setting.
func differInNumber(r *report.Report, ids []string) bool {
	var keys []param.Key
	for _, id := range ids {
		keys = append(keys, r.Variant(id).KeyInGroup)
	}
	if param.OnlySetting(keys) == "" {
		return false
	}
	for _, key := range keys {
		if _, isNumber := key[0].Number(); !isNumber {
			return false
		}
	}
	return true
}

// shortNames names some variants for one sentence. Of numeric values, only the first has the name
// of the setting. Other values keep it, because "avoid none" would mislead.
func shortNames(r *report.Report, ids []string) []string {
	omitsSetting := differInNumber(r, ids)
	var names []string
	for i, id := range ids {
		if i > 0 && omitsSetting {
			names = append(names, r.Variant(id).KeyInGroup.Values())
		} else {
			names = append(names, nameInAdvice(r, id))
		}
	}
	return names
}

// abridgeNames replaces the surplus of some [shortNames] with a count. Bare values are short, so they
// all stay.
func abridgeNames(names []string, areValues bool) []string {
	omitted := len(names) - phrase.MaxNamed
	if omitted <= 0 || areValues {
		return names
	}
	return append(slices.Clone(names[:phrase.MaxNamed]), humanize.Plural(omitted, "other variant"))
}

// listVariants names some variants in the order of the experiment, as in "inflight-messages=1, 2 and 4".
func listVariants(r *report.Report, ids []string) string {
	ids = slices.Clone(ids)
	sortAsMeasured(r, ids)
	return humanize.List(abridgeNames(shortNames(r, ids), differInNumber(r, ids)))
}

// DescribeUndecided names the variants that remain if a result has only losers, and gives any reason
// other than noise. It returns "" for other results.
func DescribeUndecided(r *report.Report, result *answer.Result) string {
	ids := answer.VariantsOf(xslices.Filter(result.With(answer.Undecided), func(j answer.Row) bool {
		return j.Reason != answer.ReasonUnexercised // see ExplainUnexercised
	}))
	names := listVariants(r, ids)
	if len(ids) == 0 || result.Kind != answer.AvoidLosers {
		return ""
	}
	if len(ids) == 1 && result.Loads > 0 { // it has beaten the others under some of several loads
		return "Under some loads, the comparison with " + names + " is inconclusive."
	}
	if len(result.UndecidedFor(answer.ReasonImprecise)) == len(ids) { // the table shows their intervals
		return "Undecided between " + names + "."
	}
	return fmt.Sprintf("Undecided between %s: %s.", names, WhyUndecided(r, result))
}

// WhyUndecided gives the most basic reason why a result has no good variant, as a clause.
func WhyUndecided(r *report.Report, result *answer.Result) string {
	var unmeasured []string
	for _, c := range result.Unmeasured() {
		unmeasured = append(unmeasured, phrase.OrBaseline(c.Name))
	}
	repetitions := result.Repetitions
	for _, j := range result.UndecidedFor(answer.ReasonFewRepetitions) {
		repetitions = min(repetitions, r.Variant(j.Variant).Metrics[result.Metric].N)
	}
	switch {
	case result.Warning() != nil:
		return result.Warning().String()
	case repetitions < result.MinRepetitions:
		return phrase.TooFewRepetitions(repetitions, result.MinRepetitions)
	case len(unmeasured) > 0:
		return "there are no valid trials of " + humanize.ShortList(unmeasured, phrase.MaxNamed)
	}
	return "the confidence intervals are too wide to rank the variants"
}
