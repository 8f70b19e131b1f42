package report

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// This file words the advice of a [judge.Result]. It compares nothing itself.

// Recommend says which variants of a result to use and which to avoid, without a period: "Use
// inflight-messages=8 or 12; avoid 1". It returns "" if the result has neither.
func (r *Report) Recommend(result *judge.Result) string {
	good := judge.VariantsOf(result.With(judge.Use))
	avoid := judge.VariantsOf(result.With(judge.Avoid))
	if r.numericValues(slices.Concat(good, avoid)) != nil { // all of them are named, so they can keep their order
		r.sortAsMeasured(avoid)
	}
	names := r.shortNames(slices.Concat(good, avoid))

	var clauses []string
	switch {
	case result.Kind == judge.KeepBaseline:
		clauses = append(clauses, "keep "+names[0])
	case len(good) > 0:
		clauses = append(clauses, "use "+listNames(names[:len(good)], humanize.Alternatives))
	}
	if len(avoid) > 0 {
		clauses = append(clauses, "avoid "+listNames(names[len(good):], humanize.List))
	}
	return phrase.Capitalize(strings.Join(clauses, "; "))
}

// nameInAdvice names a variant by all compared settings. "Avoid storage=wal" would blame a setting
// for what the variant shares with its baseline.
func (r *Report) nameInAdvice(id string) string { return phrase.OrBaseline(r.Variant(id).NameInGroup) }

// sortAsMeasured puts variant IDs into the order of the experiment.
func (r *Report) sortAsMeasured(ids []string) {
	position := func(id string) int {
		return slices.IndexFunc(r.Run.Variants, func(v results.Variant) bool { return v.ID == id })
	}
	slices.SortFunc(ids, func(a, b string) int { return position(a) - position(b) })
}

// numericValues returns the values of some variants if all are numeric values of the same setting,
// and otherwise nil.
func (r *Report) numericValues(ids []string) []string {
	var values []string
	for _, id := range ids {
		setting, _, _ := strings.Cut(r.nameInAdvice(ids[0]), "=")
		value, hasSetting := strings.CutPrefix(r.nameInAdvice(id), setting+"=")
		if !hasSetting || value == "" || !unicode.IsDigit(rune(value[0])) || strings.Contains(value, " ") {
			return nil
		}
		values = append(values, value)
	}
	return values
}

// shortNames names some variants for one sentence. Of numeric values, only the first has the name
// of the setting. Other values keep it, because "avoid none" would mislead.
func (r *Report) shortNames(ids []string) []string {
	values := r.numericValues(ids)
	var names []string
	for i, id := range ids {
		if i > 0 && values != nil {
			names = append(names, values[i])
		} else {
			names = append(names, r.nameInAdvice(id))
		}
	}
	return names
}

// listNames lists the names of some variants. Bare values are short, so it counts the surplus only
// of full names.
func listNames(names []string, list func([]string) string) string {
	if omitted := len(names) - phrase.MaxNamed; omitted > 0 && strings.Contains(names[len(names)-1], "=") {
		names = append(slices.Clone(names[:phrase.MaxNamed]), humanize.Plural(omitted, "other variant"))
	}
	return list(names)
}

// DescribeUndecided names the variants that remain if a result has only losers, and gives any reason
// other than noise. It returns "" for other results.
func (r *Report) DescribeUndecided(result *judge.Result) string {
	ids := judge.VariantsOf(slices.DeleteFunc(slices.Clone(result.With(judge.Undecided)), func(j judge.Row) bool {
		return j.Reason == judge.ReasonUnexercised // see ExplainUnexercised
	}))
	r.sortAsMeasured(ids)
	names := listNames(r.shortNames(ids), humanize.List)
	if len(ids) == 0 || result.Kind != judge.AvoidLosers {
		return ""
	}
	if len(ids) == 1 && result.Loads > 0 { // it has beaten the others under some of several loads
		return "Under some loads, the comparison with " + names + " is inconclusive."
	}
	if len(result.UndecidedFor(judge.ReasonImprecise)) == len(ids) { // the table shows their intervals
		return "Undecided between " + names + "."
	}
	return fmt.Sprintf("Undecided between %s: %s.", names, r.WhyUndecided(result))
}

// WhyUndecided gives the most basic reason why a result has no good variant, as a clause.
func (r *Report) WhyUndecided(result *judge.Result) string {
	var unmeasured []string
	for _, c := range result.Unmeasured() {
		unmeasured = append(unmeasured, phrase.OrBaseline(c.Name))
	}
	repetitions := result.Repetitions
	for _, j := range result.UndecidedFor(judge.ReasonFewRepetitions) {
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
