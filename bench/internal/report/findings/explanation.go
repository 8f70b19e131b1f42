package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/request"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/xslices"
	"raftlab/kv/setting"
)

// changeKinds are the parts of the table, in order.
var changeKinds = []struct {
	role setting.Role
	name string
}{
	{role: setting.RoleTuning, name: "settings"},
	{role: setting.RoleDesign, name: "design"},
	{role: setting.RoleHardware, name: "hardware"},
	{role: setting.RoleLoad, name: "load"},
}

// OfExplanation words the run of --explain.
func OfExplanation(r *report.Report) report.Findings {
	result := &r.Answer.Results[0]
	// If the load fails as it is, the usual words name the variants that can handle it.
	ranksChanges := result.Baseline == r.Run.Design.Groups[0].Baseline && result.Confidence > 0
	f := newFindings(r, func(*answer.Result) string { return Conclude(r, result) })
	if try := suggestTrying(r, result); try != "" {
		usual := f.Results[0]
		f.Results[0] = doc.Conclusion{Text: try, Remarks: append([]string{usual.Text}, usual.Remarks...)}
	}
	if result.Remedy != "" {
		next := NextRequest(r.Run.Request, r.Run.Variant(result.Remedy))
		f.Next = doc.Command{Purpose: "Next bottleneck", Line: next.String()}
	} else {
		f.Repetitions = suggestRepetitions(r)
	}
	if ranksChanges {
		f.Results[0] = doc.Conclusion{ // the table and its notes have the other changes
			Text:    concludeExplanation(r, result),
			Remarks: xslices.Without([]string{describeBaseline(r, result), advice.ExplainSnapshots(r, *result)}, ""),
		}
		t := changesTable(r, result)
		f.Tables = []doc.Table{t}
		f.Lead = doc.InFull(t)
	}
	return f
}

// suggestTrying names a remedy for a failing load, unless the advice does.
func suggestTrying(r *report.Report, result *answer.Result) string {
	if result.Remedy == "" || result.Recommends(result.Remedy) {
		return ""
	}
	return fmt.Sprintf("Try %s, which handled the load in these trials.", r.Variant(result.Remedy).NameInSentence())
}

// describeBaseline says what the table cannot.
func describeBaseline(r *report.Report, result *answer.Result) string {
	var text string
	if baseline := r.Variant(result.Baseline); baseline.Overloaded {
		text = "The cluster is overloaded at " + param.Rate.In(baseline.Variant.Config).Flag() + "."
	}
	if r.Run.Experiment.Explanation.IsCPUBound {
		text = phrase.Join(" ", text, "The simulated CPU is a limit.")
	}
	return text
}

// concludeExplanation words the deciding pair: the setting to change or, if there is none, what else helps.
func concludeExplanation(r *report.Report, result *answer.Result) string {
	const noSetting = "No setting was shown to help"
	switch pair := result.Pair; {
	case result.Remedy != "" && result.Recommends(result.Remedy):
		return fmt.Sprintf("Use %s. It %s.", pair.Name, phrase.Change(pair))
	case result.Remedy != "":
		return fmt.Sprintf("Try %s. It %s, but another setting may be better still.", pair.Name, phrase.Change(pair))
	case result.MainTradeOff() != nil:
		return advice.StateTradeOff(r, result)
	case pair != nil && pair.ClearGain() != nil && r.Run.Variant(pair.Variant).ChangesHardware():
		return fmt.Sprintf("%s, but hardware with %s %s.", noSetting, pair.Name, phrase.Change(pair))
	}
	return noSetting + "."
}

// changesOf returns the comparisons of the changes with one role, from the best to the worst.
func changesOf(r *report.Report, result *answer.Result, role setting.Role) []answer.Comparison {
	var all []answer.Comparison
	for _, c := range result.WithoutFailures() {
		if r.Variant(c.Variant).Variant.Change.Role == role {
			all = append(all, *c.OrBestCase())
		}
	}
	slices.SortStableFunc(all, func(a, b answer.Comparison) int { return cmp.Compare(b.Speedup(), a.Speedup()) })
	return all
}

// changesTable has a row for each change that helps or still may. Its notes name the other settings that were tried.
func changesTable(r *report.Report, result *answer.Result) doc.Table {
	metric := results.MetricByKey(result.Metric)
	value := func(id string) string { return tables.MetricCell(r.Variant(id), metric.Key).PlainText() }
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns("kind", "change"),
		doc.NumberColumns(metric.Name, "vs baseline ["+phrase.CILabel+"]"),
		doc.TextColumns(""),
	)}
	t.AddRow("", "baseline", value(result.Baseline), "", "")

	isMentioned := map[string]bool{param.Cores.Name: r.Run.Experiment.Explanation.IsCPUBound}
	for _, kind := range changeKinds {
		for _, c := range changesOf(r, result, kind.role) {
			if c.ClearGain() == nil && c.Verdict != stats.Inconclusive && c.Verdict != stats.Better {
				continue
			}
			t.AddRow(kind.name, c.Name, value(c.Variant), formatGain(&c), sideEffects(&c))
			for key := range r.Variant(c.Variant).Variant.Params {
				isMentioned[setting.NameOf(key)] = true
			}
		}
	}
	t.Notes = describeOtherAttempts(r, result, isMentioned)
	return t
}

// describeOtherAttempts accounts for the settings that were tried and have no row in a [changesTable].
// isMentioned has the names of those that need no note, and gains those that a note names.
func describeOtherAttempts(r *report.Report, result *answer.Result, isMentioned map[string]bool) []string {
	explanation := r.Run.Experiment.Explanation
	var notes []string

	// The judge withholds the figures of the baseline's twins, although they looked promising. The twins of
	// another change have their rows.
	withheld := *result
	withheld.Unexercised = xslices.Filter(result.Unexercised, func(u answer.Unexercised) bool {
		return slices.Contains(u.Variants, result.Baseline)
	})
	for _, twins := range withheld.Unexercised {
		isMentioned[setting.NameOf(twins.Setting)] = true
	}
	var unconfirmed []string
	for _, params := range explanation.Unconfirmed {
		unconfirmed = append(unconfirmed, param.Sorted(params).Flags())
		for key := range params {
			isMentioned[setting.NameOf(key)] = true
		}
	}
	if len(unconfirmed) > 0 {
		notes = append(notes, "One trial also suggested a gain from "+humanize.List(unconfirmed)+".")
	}
	others := slices.DeleteFunc(slices.Clone(explanation.Tried), func(name string) bool { return isMentioned[name] })
	if len(others) > 0 {
		notes = append(notes, "No gain was seen from "+humanize.Alternatives(others)+".")
	}
	return append(notes, advice.ExplainUnexercised(r, &withheld)...)
}

func formatGain(c *answer.Comparison) string {
	change := string(c.Verdict)
	if c.Significant() {
		change = phrase.Delta(c.Ratio)
	}
	return phrase.Join(" ", change, phrase.Bound(c), phrase.DeltaBounds(c.Ratio))
}

// sideEffects states the changes in other metrics that the primary one does not suggest.
func sideEffects(c *answer.Comparison) string {
	var effects []string
	for _, other := range c.Secondary() {
		if other.Matters() && (other.Verdict != c.Verdict || !c.Matters()) {
			effects = append(effects, results.MetricByKey(other.Metric).Name+" "+phrase.Delta(other.Ratio))
		}
	}
	return strings.Join(effects, ", ")
}

// NextRequest returns the request of a run with the change of one of its variants.
func NextRequest(r request.Request, v *results.Variant) request.Request {
	r = r.Without(v.Change.Obsolete...)
	for _, key := range slices.Sorted(maps.Keys(v.Params)) {
		r = r.WithSetting(key, v.Params[key])
	}
	return r
}
