package advice

import (
	"cmp"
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
	"raftlab/transport"
)

// ExplainUnexercised has a sentence for each counter that the load of a result did not raise, and
// for each value that is large enough or too small. It returns "" if the load exercised all settings.
func ExplainUnexercised(r *report.Report, result *answer.Result) string {
	var sentences, counters []string
	subjects := map[string][]string{}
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
		}
		names := []string{u.Setting}
		if result.Kind != answer.NotExercised { // other values of the setting may have a verdict
			names = shortNames(r, u.Variants[1:])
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
		conditions, unexercisedValues(r, u)[0].Flag(), results.EvidenceOf(u.Lacks).Observed)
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
