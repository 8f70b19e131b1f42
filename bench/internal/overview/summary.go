package overview

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/printable"
)

// ownLoadArgs is an example for users to adapt to their own system. A slow disk makes it quick to
// simulate, and leaves something for a setting to gain.
const ownLoadArgs = "run --preset three-zones --storage wal --disk-delay 10ms -c 8 --explain"

// summarySection has a choice and one figure for each part with a topic, and the command to try next.
func summarySection(o *Overview) doc.Section {
	choices := doc.Properties{Layout: doc.Aligned}
	for _, part := range Parts {
		if part.topic != "" {
			choices.Items = append(choices.Items, doc.Property{Name: part.topic, Value: o.summarize(part)})
		}
	}
	program := printable.ShellQuote(cmp.Or(o.Reports()[0].Run.Request.Program, "raftbench"))
	return doc.Section{ID: "summary", Title: "Summary", Blocks: []doc.Block{
		choices,
		doc.Section{Blocks: []doc.Block{
			doc.Commands{Items: []doc.Command{{Purpose: "Try your load", Line: program + " " + ownLoadArgs}}},
		}},
	}}
}

// summarize returns a part's line of the summary. The checks have the details of any problem.
func (o *Overview) summarize(part Part) string {
	isSkipped := func(p rundir.OverviewPart) bool { return p.Dir == part.ID && p.Skipped != "" }
	r := o.Runs[part.ID]
	switch {
	case slices.ContainsFunc(o.Plan, isSkipped):
		return "Skipped with these settings."
	case r == nil:
		return "Not measured."
	case len(r.Run.Violations()) > 0:
		return "No advice: the run found a consistency violation."
	case len(r.Findings.Failures) > 0:
		return "No advice: some or all of the variants failed."
	case r.Findings.Incomplete != "":
		return "No advice: the run is incomplete."
	}
	result := r.Answer.Combined
	switch {
	case result != nil:
		return summaryLine{Report: r, part: part, result: result}.String()
	case slices.ContainsFunc(r.Answer.Results, func(load answer.Result) bool { return load.Kind == answer.NotExercised }):
		return "No advice: the load did not exercise the setting."
	case len(report.WorkingVariants(r)) == 0:
		return "No advice: there are no valid trials."
	}
	return "No advice: the variants could not be compared."
}

// summaryLine words the result of a part over all its loads. It chooses and compares nothing itself.
type summaryLine struct {
	*report.Report
	part   Part
	result *answer.Result
}

// String states each declared pair, and then the advice with the deciding pair.
func (l summaryLine) String() string {
	var text string
	for _, c := range l.result.Declared {
		if c.HasEvidence() {
			claim := l.name(c.Variant, c.Baseline) + " instead of " + l.name(c.Baseline, c.Variant) + " " + l.effect(&c)
			text = phrase.Join(" ", text, l.sentence(&c, claim))
		}
	}
	return phrase.Join(" ", text, l.advice())
}

// advice words the kind of the result with its deciding pair.
func (l summaryLine) advice() string {
	pair := l.result.Pair
	switch {
	case l.result.Kind == answer.Inconclusive:
		return "Inconclusive: " + advice.WhyUndecided(l.Report, l.result) + "."
	case pair == nil || !pair.HasEvidence():
		return findings.Conclude(l.Report, l.result)
	}

	variant := l.name(pair.Variant, pair.Baseline)
	baseline := l.name(pair.Baseline, pair.Variant)
	effect := l.effect(pair)
	if !l.Run.Variant(pair.Baseline).Baseline {
		effect += ", compared with " + baseline
	}
	switch advice := l.result.RowLike(l.Run, pair.Variant); {
	case advice.Gain != nil && l.result.IsPair(advice.Gain):
		return l.sentence(pair, fmt.Sprintf("there is a trade-off: %s %s, but %s",
			variant, l.effect(advice.Gain), l.effect(advice.Loss)))
	case l.result.Kind == answer.TradeOff:
		return l.sentence(pair, "there is a trade-off, in which "+variant+" "+effect)
	case l.result.Recommends(l.result.Baseline) && l.Run.Variant(pair.Baseline).Baseline:
		return l.sentence(pair, "keep "+baseline+"; "+variant+" "+effect)
	case advice.Advice == answer.Use:
		return l.sentence(pair, "use "+variant+"; it "+effect)
	case advice.Advice == answer.Avoid:
		return l.sentence(pair, "avoid "+variant+"; it "+effect)
	}
	return l.sentence(pair, "there is no clear winner, but "+variant+" "+effect)
}

// sentence completes a clause about a comparison with the condition under which it holds, if the part has one.
func (l summaryLine) sentence(c *answer.Comparison, clause string) string {
	if l.part.scope != nil {
		clause = phrase.Join(", ", l.part.scope(l.Run.Variant(c.Variant), l.Run.Variant(c.Baseline)), clause)
	}
	return phrase.Capitalize(clause) + "."
}

// name names a variant beside another.
func (l summaryLine) name(id, otherID string) string {
	if l.part.name != nil {
		return l.part.name(l.Run.Variant(id), l.Run.Variant(otherID))
	}
	return l.Variant(id).KeyInGroup.Flags()
}

// effect words a comparison that has evidence, as in "lowers throughput by 39% with 64 clients".
func (l summaryLine) effect(c *answer.Comparison) string {
	quantity := results.MetricByKey(c.Metric).Quantity
	if c.Metric == "small-"+results.MetricP99 {
		quantity = "the p99 latency of small puts"
	}
	switch {
	case c.Significant():
	case c.Ratio.Equivalent():
		return "changes " + quantity + " by at most " + phrase.MaxDeviation(c.Ratio) + advice.LoadOf(l.Report, l.result, c)
	default:
		return "is inconclusive" + advice.LoadOf(l.Report, l.result, c)
	}

	verb, amount := "raises", fmt.Sprintf("%.0f%%", 100*math.Abs(c.Ratio.Center-1))
	if c.Ratio.Center < 1 {
		verb = "lowers"
	} else if c.Ratio.Center >= 2 {
		amount = humanize.Delta(c.Ratio.Center)
	}
	if c.IsBound {
		amount = "at least " + amount
	} else if !c.Matters() {
		amount = "only " + amount
	}
	return verb + " " + quantity + " by " + amount + advice.LoadOf(l.Report, l.result, c)
}
