package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/transport"
)

// ExplainUnexercised has a sentence for each counter that the load of a result did not raise, and
// for each value that is large enough or too small. It returns "" if the load exercised all settings.
func (r *Report) ExplainUnexercised(result *judge.Result) string {
	var sentences, counters []string
	subjects := map[string][]string{}
	for _, u := range result.Unexercised {
		if u.IsTooSmall {
			if sentence := r.describeTooSmall(&u); !slices.Contains(sentences, sentence) {
				sentences = append(sentences, sentence)
			}
			continue
		}
		if u.IsLargeEnough {
			sentences = append(sentences, r.describeLargeEnough(result, &u))
			continue
		}
		if subjects[u.Lacks] == nil {
			counters = append(counters, u.Lacks)
		}
		names := []string{u.Setting}
		if result.Kind != judge.NotExercised { // other values of the setting may have a verdict
			names = r.shortNames(u.Variants[1:])
		}
		if !slices.Contains(subjects[u.Lacks], names[0]) {
			subjects[u.Lacks] = append(subjects[u.Lacks], names...)
		}
	}

	for _, counter := range counters {
		sentences = append(sentences, fmt.Sprintf("No advice on %s: %s.",
			humanize.List(subjects[counter]), results.EvidenceOf(counter).Observed))
	}
	return strings.Join(sentences, " ")
}

// unexercisedValues returns the values that the load cannot tell apart.
func (r *Report) unexercisedValues(u *analysis.Unexercised) []string {
	var values []string
	for _, id := range u.Variants {
		v := &r.Variant(id).Variant
		values = append(values, cmp.Or(v.Params[u.Setting], v.Setting(u.Setting)))
	}
	return values
}

// describeTooSmall names the values of a limit that every write exceeds.
func (r *Report) describeTooSmall(u *analysis.Unexercised) string {
	limit, _ := results.LookupByteLimit(u.Setting) // no other setting can be too small
	values := r.unexercisedValues(u)
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(analysis.LoadValue(a), analysis.LoadValue(b)) })
	return fmt.Sprintf("Every write exceeds %s=%s (in bytes), so %s. %s.",
		u.Setting, humanize.List(slices.Compact(values)), limit.Effect, phrase.Capitalize(limit.Remedy))
}

// describeLargeEnough names the smallest of the values that the load cannot tell apart.
func (r *Report) describeLargeEnough(result *judge.Result, u *analysis.Unexercised) string {
	values := r.unexercisedValues(u)
	otherAxes := slices.DeleteFunc(r.comparedAxes(result), func(axis string) bool { return axis == u.Setting })
	conditions := phrase.Join(" and ", "this load", phrase.Settings(r.Variant(u.Variants[0]).Variant.Params, otherAxes))
	return fmt.Sprintf("With %s, %s is large enough: %s.",
		conditions, phrase.Setting(u.Setting, values[0]), results.EvidenceOf(u.Lacks).Observed)
}

// ExplainSnapshots names the settings that did not apply to the snapshots that the variants of some
// results have sent. It returns "" if there are none.
func (r *Report) ExplainSnapshots(of ...judge.Result) string {
	var ids, ignored []string
	for i := range of {
		ids = append(ids, of[i].Variants()...)
	}
	for _, id := range ids {
		v := &r.Variant(id).Variant
		trials := r.Run.TrialsOf(id, results.TrialMeasured)
		if !slices.ContainsFunc(trials, (*results.Trial).SentSnapshot) {
			continue
		}
		if value := v.LeaderSetting("chunking"); value != "" && !transport.LookupChunking(value).BoundsFrames() {
			ignored = append(ignored, phrase.Setting("chunking", value))
		}
	}
	if len(ignored) == 0 {
		return ""
	}
	slices.Sort(ignored)
	return fmt.Sprintf("The snapshots of this run were sent in chunks, because %s does not apply to snapshots.",
		humanize.List(slices.Compact(ignored)))
}
