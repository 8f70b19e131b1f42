package findings

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/kv/setting"
)

// failures returns one line for each variant that failed or had too many errors, with the reason, and
// optionally for each that is overloaded.
func failures(r *report.Report, withOverloads bool) []string {
	var lines []string
	for _, result := range r.Answer.Results {
		conditions := ""
		if len(r.Answer.Results) > 1 {
			conditions = param.Select(result.Conditions, r.Run.Experiment.Axes...).Flags()
		}

		for _, id := range result.Variants() {
			v := r.Variant(id)
			unnamed := "The baseline"
			if len(result.Variants()) == 1 {
				unnamed = "The benchmark"
			}
			name := cmp.Or(phrase.Join(" ", conditions, v.Name), unnamed)
			row := result.Row(id)
			switch {
			case v.Limit.IsAboutFollower(): // only the error has the evidence
				lines = append(lines, name+" "+phrase.Limit(v.Limit, 1)+": "+v.Error)
			case v.Limit != nil: // a result, which the conclusion and the table state
			case v.Failed:
				lines = append(lines, phrase.Join(": ", name+" failed", v.Error))
			case v.NotDurable:
				lines = append(lines, name+" "+phrase.NotDurable+", so its speed proves nothing")
			case v.MissesRate():
				if withOverloads {
					lines = append(lines, name+" "+phrase.Overload(v))
				}
			case row.Advice == answer.Failed && result.Kind != answer.NoData: // whose conclusion says why
				reason := phrase.Problem(&answer.Comparison{Metric: result.Metric, Problem: row.Problem})
				lines = append(lines, name+" is excluded: "+reason)
			}
		}
	}
	return lines
}

// describeLimits names the variants of a result that stall or reject the values, in a sentence for each limit.
func describeLimits(r *report.Report, result *answer.Result) []string {
	var limits []results.Limit
	keys := map[results.Limit][]param.Key{}
	var appendSize string
	for _, id := range result.Variants() {
		v := r.Variant(id)
		if v.Limit == nil {
			continue
		}
		if !slices.Contains(limits, *v.Limit) {
			limits = append(limits, *v.Limit)
		}
		appendSize = v.Variant.NameOf(param.AppendSize.Name)
		keys[*v.Limit] = append(keys[*v.Limit], keyAtLimit(r, result, v))
	}
	options := results.OptionsOf(r.Run.Presets)
	var sentences []string
	for _, limit := range limits {
		subject := advice.List(keys[limit], func(names []string) string { return humanize.ShortList(names, phrase.MaxNamed) })
		text := phrase.StartWithName(subject) + " " + phrase.Limit(&limit, len(keys[limit]))
		_, isOption := options.For(appendSize, nil)
		if limit.AppendSize > 0 && (isOption || len(options) == 0) {
			text += fmt.Sprintf(", which %s=%s avoids", appendSize, setting.Size(limit.AppendSize))
		}
		sentences = append(sentences, text+".")
	}
	return sentences
}

// keyAtLimit identifies a variant that has a limit. Its key omits what the variant shares with its baseline,
// so this adds an append-size that causes a stall, if the result also has other values of it.
func keyAtLimit(r *report.Report, result *answer.Result, v *answer.VariantSummary) param.Key {
	axis := v.Variant.NameOf(param.AppendSize.Name)
	differs := func(id string) bool { return r.Run.Variant(id).Params[axis] != v.Variant.Params[axis] }
	key := v.Key
	if v.Limit.AppendSize > 0 && !key.Has(axis) && slices.ContainsFunc(result.Variants(), differs) {
		key = slices.Concat(key, v.Variant.Key(axis))
	}
	return key
}
