package overview

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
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
	program := "raftbench"
	if command := o.Reports()[0].Run.Command; len(command) > 0 {
		program = cli.ShellQuote(command[0])
	}
	return doc.Section{ID: "summary", Title: "Summary", Blocks: []doc.Block{
		choices,
		doc.Section{Blocks: []doc.Block{
			doc.Commands{Items: []doc.Command{{Purpose: "Try your load", Line: program + " " + ownLoadArgs}}},
		}},
	}}
}

// summarize returns a part's line of the summary. The checks have the details of any problem.
func (o *Overview) summarize(part Part) string {
	isSkipped := func(p results.OverviewPart) bool { return p.Dir == part.ID && p.Skipped != "" }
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
	return chooser{Report: r, part: part, loads: comparisonsOf(r)}.choose()
}

// chooser reduces the advice for each load of a part to one choice. It compares nothing itself.
type chooser struct {
	*report.Report
	part  Part
	loads []comparison
}

// choose recommends a variant that is good under every load, if possible the default. Failing that, it keeps a
// default that is good under some load, unless it loses to a variant that has no known drawback. If there
// is nothing to recommend, it says what to avoid.
func (c chooser) choose() string {
	if len(c.loads) == 0 {
		return "No advice: there are no valid trials."
	}
	first := c.loads[0]
	standard := first.baseline.Variant.ID
	for _, id := range append([]string{standard}, analysis.VariantsOf(first.result.Advice.Good)...) {
		if len(c.judgments(id, good)) == len(c.loads) {
			return c.recommend(id)
		}
	}

	losses := c.judgments(standard, avoided)
	if len(c.judgments(standard, good)) > 0 {
		if len(losses) == 0 {
			return c.recommend(standard) + " Some variants could not be ranked."
		}
		winner := losses[0].Evidence.Variant
		if drawbacks := c.judgments(winner, avoided); len(drawbacks) > 0 {
			return fmt.Sprintf("Keep %s; %s wins%s, but %s.",
				c.name(standard), c.name(winner), c.under(winner), c.effect(drawbacks[0].Evidence))
		}
	}
	if evidence := c.evidence(losses); evidence != nil {
		name := c.name(evidence.Variant)
		if len(losses) == 0 { // otherwise the evidence is about a variant that beats the default
			return c.scoped("avoid " + name + "; it " + c.effect(evidence) + ".")
		}
		return c.scoped("there is no clear winner, but " + name + " " + c.effect(evidence) + ".")
	}
	switch first.result.Kind {
	case analysis.TradeOff:
		return "Trade-off: no variant is best in every respect."
	case analysis.NotExercised:
		return "No advice: the load did not exercise the setting."
	case analysis.Inconclusive:
		return "Inconclusive: " + c.WhyUndecided(first.result) + "."
	default:
		return "Inconclusive: no variant is known to suit every load."
	}
}

// recommend names a choice, with what it gains over the default or else with the cost of a wrong choice.
func (c chooser) recommend(id string) string {
	standard := c.loads[0].baseline.Variant.ID
	choice := "use " + c.name(id)
	if c.Variant(id).Variant.Baseline {
		choice = "keep " + c.name(id)
	}
	choice = c.scoped(choice)
	evidence := c.evidence(c.judgments(standard, avoided))
	if evidence == nil {
		return choice + "; no variant is clearly better."
	}
	subject := c.name(evidence.Variant)
	if subject == c.name(id) {
		subject = "it"
	}
	return choice + "; " + subject + " " + c.effect(evidence) + "."
}

// scoped begins a sentence with the condition under which it holds, if the part has one.
func (c chooser) scoped(text string) string {
	if c.part.scope != nil {
		text = phrase.Join(", ", c.part.scope(&c.loads[0].baseline.Variant), text)
	}
	return phrase.Capitalize(text)
}

// evidence returns the comparison behind the first of the given losses. If there are none, it uses the
// part's largest loss. It returns nil if no variant has lost.
func (c chooser) evidence(losses []analysis.Judgment) *analysis.Comparison {
	for _, load := range c.loads {
		losses = slices.Concat(losses, load.result.Advice.Avoid)
	}
	if len(losses) == 0 {
		return nil
	}
	return losses[0].Evidence
}

func good(a *analysis.Advice) []analysis.Judgment    { return a.Good }
func avoided(a *analysis.Advice) []analysis.Judgment { return a.Avoid }

// judgments returns what one list of each load's advice has on the settings of a variant.
func (c chooser) judgments(id string, list func(*analysis.Advice) []analysis.Judgment) []analysis.Judgment {
	var found []analysis.Judgment
	for _, load := range c.loads {
		for _, j := range list(&load.result.Advice) {
			if c.name(j.Variant) == c.name(id) {
				found = append(found, j)
			}
		}
	}
	return found
}

// name names a variant, in the same way under every load.
func (c chooser) name(id string) string {
	if c.part.name != nil {
		return c.part.name(&c.Variant(id).Variant)
	}
	return c.Variant(id).NameInGroup
}

// under names the load of a variant, as in " with 2 clients". It returns "" if the part has only one.
func (c chooser) under(id string) string {
	if len(c.loads) == 1 {
		return ""
	}
	return " with " + c.Heading(c.ResultOf(id))
}

// effect words a comparison as in "lowers throughput by 39% with 64 clients". It names the other side unless
// that is the default.
func (c chooser) effect(e *analysis.Comparison) string {
	quantity := results.MetricByKey(e.Metric).Quantity
	if e.Metric == "small-"+results.MetricP99 {
		quantity = "the p99 latency of small puts"
	}
	verb, amount := "raises", fmt.Sprintf("%.0f%%", 100*math.Abs(e.Ratio.Center-1))
	if e.Ratio.Center < 1 {
		verb = "lowers"
	} else if e.Ratio.Center >= 2 {
		amount = humanize.Delta(e.Ratio.Center)
	}
	if e.IsBound {
		amount = "at least " + amount
	}
	if !c.Variant(e.Baseline).Variant.Baseline {
		amount += " against " + c.name(e.Baseline)
	}
	return verb + " " + quantity + " by " + amount + c.under(e.Variant)
}
