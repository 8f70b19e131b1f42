package advice

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
	"raftlab/transport"
)

// ExplainUnexercised has a sentence for each counter that the load of a result did not raise, and
// for each value that is large enough or too small. It returns nil if the load exercised all settings.
func ExplainUnexercised(r *report.Report, result *answer.Result) []string {
	var sentences, counters []string
	subjects := map[string][]string{}
	observed := map[string]string{}
	for _, u := range result.Unexercised {
		if u.IsTooSmall {
			if sentence := describeTooSmall(r, &u); !slices.Contains(sentences, sentence) {
				sentences = append(sentences, sentence)
			}
			continue
		}
		if u.IsLargeEnough {
			sentences = append(sentences, describeLargeEnough(r, result, &u))
			continue
		}
		if subjects[u.Lacks] == nil {
			counters = append(counters, u.Lacks)
			observed[u.Lacks] = observation(r, &u)
		}
		name := u.Setting
		if result.Kind != answer.NotExercised { // other values of the setting may have a verdict
			name = newNamer(r, result).list(u.Variants[1:], humanize.List)
		}
		if !slices.Contains(subjects[u.Lacks], name) {
			subjects[u.Lacks] = append(subjects[u.Lacks], name)
		}
	}

	for _, counter := range counters {
		sentences = append(sentences, fmt.Sprintf("No advice on %s: %s.",
			humanize.List(subjects[counter]), observed[counter]))
	}
	return sentences
}

// observation says what the counters have shown, as a clause. They cover only the window, but the table counts
// the appends that exceeded the message-size limit at any time.
func observation(r *report.Report, u *answer.Unexercised) string {
	hadOversized := func(id string) bool {
		metrics := r.Variant(id).Metrics
		return metrics[results.MetricRetriedAppends].Center+metrics[results.MetricDroppedAppends].Center > 0
	}
	if slices.ContainsFunc(u.Variants, hadOversized) {
		return "after the warm-up, " + results.EvidenceOf(u.Lacks).Observed
	}
	return results.EvidenceOf(u.Lacks).Observed
}

// unexercisedValues returns the values that the load cannot tell apart.
func unexercisedValues(r *report.Report, u *answer.Unexercised) []param.Field {
	var fields []param.Field
	for _, id := range u.Variants {
		fields = append(fields, r.Variant(id).Variant.Field(u.Setting))
	}
	return fields
}

// describeTooSmall names the values of a limit that every write exceeds.
func describeTooSmall(r *report.Report, u *answer.Unexercised) string {
	limit, _ := results.LookupByteLimit(u.Setting) // no other setting can be too small
	fields := unexercisedValues(r, u)
	slices.SortFunc(fields, func(a, b param.Field) int { return cmp.Compare(a.Mean(), b.Mean()) })
	var values []string
	for _, f := range slices.Compact(fields) {
		values = append(values, f.FlagValue())
	}
	return fmt.Sprintf("Every write exceeds %s=%s, so %s. %s.",
		u.Setting, humanize.List(values), limit.Effect, phrase.Capitalize(limit.Remedy))
}

// describeLargeEnough names the smallest of the values that the load cannot tell apart.
func describeLargeEnough(r *report.Report, result *answer.Result, u *answer.Unexercised) string {
	otherAxes := xslices.Without(r.ComparedAxes(result), u.Setting)
	conditions := phrase.Join(" and ", "this load", r.Variant(u.Variants[0]).Variant.Key(otherAxes...).Flags())
	return fmt.Sprintf("With %s, %s is large enough: %s.",
		conditions, unexercisedValues(r, u)[0].Flag(), observation(r, u))
}

// ExplainSnapshots names the settings that did not apply to the snapshots that the variants of some
// results have sent. It returns "" if there are none.
func ExplainSnapshots(r *report.Report, of ...answer.Result) string {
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
		chunking := v.LeaderField(param.Chunking.Name)
		if chunking.Value != "" && !transport.LookupChunking(chunking.Value).BoundsFrames() {
			ignored = append(ignored, chunking.Flag())
		}
	}
	if len(ignored) == 0 {
		return ""
	}
	slices.Sort(ignored)
	return fmt.Sprintf("The snapshots of this run were sent in chunks, because %s does not apply to snapshots.",
		humanize.List(slices.Compact(ignored)))
}
