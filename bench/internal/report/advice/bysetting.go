package advice

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// SettingChoice is the advice of a result on one setting.
type SettingChoice struct {
	Setting string
	Choice  string // such as "keep 1MiB"; empty if there is none
	Cost    string // of the other values
}

// BySetting divides the advice of a result among the settings that it compares. Of settings that always change
// together, it has the first. If the run is too imprecise for a [Choice], that is the baseline.
func BySetting(r *report.Report, result *answer.Result) []SettingChoice {
	id := Choice(r, result)
	if id == "" && result.Kind == answer.Inconclusive {
		id = result.Baseline
	}
	chosen := r.Run.Variant(cmp.Or(id, result.Baseline))
	var settings []string
	for _, f := range r.Variant(chosen.ID).KeyInGroup {
		if !slices.ContainsFunc(settings, func(earlier string) bool { return r.ChangeTogether(earlier, f.Name) }) {
			settings = append(settings, f.Name)
		}
	}

	var all []SettingChoice
	for _, name := range settings {
		choice := SettingChoice{Setting: name}
		switch {
		case id == "" && result.Kind == answer.TradeOff:
			choice.Cost = StateTradeOff(r, result)
		case id == "":
			choice.Cost = nameLosers(r, result)
		case chosen.DiffersIn(name, r.Run.Variant(result.Baseline)):
			choice.Cost = r.Run.Variant(result.Baseline).Field(name).FlagValue() + ": " + describeGain(r, result, id)
		default:
			choice.Cost = costOfOthers(r, result, settings, name)
		}
		if id != "" {
			choice.Choice = Verb(r, id) + " " + chosen.Key(name).Values()
		}
		all = append(all, choice)
	}
	return all
}

// describeGain says what the baseline costs, by the gain of a variant. The table has no inverse of that.
func describeGain(r *report.Report, result *answer.Result, id string) string {
	own := result.Row(id).Comparison.OrBestCase()
	gain := cmp.Or(own.ClearGain(), own)
	change := newWriter(r, result).withLoad(quantityOf(gain)+" "+phrase.ChangeOrVerdict(gain), gain)
	return "forgoes the gain (" + change + ")"
}

// costOfOthers says what it costs to give one of some settings another value than that of the baseline. If it costs
// more together with other changes, it adds the worst case.
func costOfOthers(r *report.Report, result *answer.Result, settings []string, name string) string {
	changes := func(row answer.Row) []string {
		return results.ChangedAxes(settings, r.Run.Variant(row.Variant), r.Run.Variant(result.Baseline))
	}
	// The rows to avoid run from the largest loss to the smallest.
	rows := slices.Concat(result.With(answer.Failed), result.With(answer.Avoid), result.With(answer.Undecided),
		result.With(answer.Use))
	rows = xslices.Filter(rows, func(row answer.Row) bool { return slices.Contains(changes(row), name) })

	var costs, named []string
	values := map[string][]string{} // by their cost
	for _, row := range rows {
		value := r.Run.Variant(row.Variant).Key(name).Values()
		if cost := costOf(r, result, row); len(changes(row)) == 1 && !slices.Contains(named, value) {
			if values[cost] == nil {
				costs = append(costs, cost)
			}
			values[cost], named = append(values[cost], value), append(named, value)
		}
	}
	for i, cost := range costs {
		costs[i] = humanize.List(values[cost]) + ": " + cost
	}
	if len(rows) > 0 && len(changes(rows[0])) > 1 && result.Avoids(rows[0].Variant) {
		key := r.Run.Variant(rows[0].Variant).Key(changes(rows[0])...).WithoutNotes()
		together := key.Field(name).Flag() + " together with " + key.Without(name).Flags()
		costs = append(costs, together+": "+costOf(r, result, rows[0]))
	}
	return strings.Join(costs, "; ")
}

// costOf gives the loss of a row against the baseline as its table has it, or else says why there is none.
func costOf(r *report.Report, result *answer.Result, row answer.Row) string {
	switch loss := row.Defeat; {
	case row.Advice == answer.Failed:
		problem, _ := phrase.DescribeProblem(&answer.Comparison{Metric: result.Metric, Problem: row.Problem})
		if limit := row.Problem.Limit; limit != nil && limit.AppendSize > 0 {
			return problem + " without " + param.AppendSize.With(setting.Size(limit.AppendSize).String()).Flag()
		}
		return problem
	case row.Advice == answer.Avoid && r.Run.IsSameChoice(loss.Baseline, result.Baseline):
		cost := phrase.Join(" ", quantityOf(loss), phrase.ChangeOrVerdict(loss))
		return newWriter(r, result).withLoad(cost, loss)
	case row.Advice == answer.Avoid:
		return "worse than " + Difference(r, loss.Baseline, loss.Variant)
	case row.Advice == answer.Use:
		return "as good"
	case row.Reason == answer.ReasonNotEveryLoad:
		return "as good where measured"
	case row.Reason == answer.ReasonUnexercised:
		return "no effect under this load"
	case row.Reason == answer.ReasonTradeOff:
		return "a trade-off"
	}
	return "undecided"
}
