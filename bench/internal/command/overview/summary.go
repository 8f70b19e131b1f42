package overview

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/printable"
)

// ownLoadArgs is an example for users to adapt to their own system. A slow disk makes it quick to
// simulate, and leaves something for a setting to gain.
const ownLoadArgs = "run --preset three-zones --storage wal --disk-delay 10ms -c 8 --explain"

// summarySection has a choice and its figure for each part, and the command to try next.
func summarySection(o *Overview) doc.Section {
	choices := doc.Properties{Layout: doc.Aligned}
	for _, part := range Parts {
		choices.Items = append(choices.Items, doc.Property{Name: part.topic, Value: o.summarize(part)})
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
	line := part.summary(r)
	if line == "" && r.Answer.Combined != nil {
		line = findings.Conclude(r, r.Answer.Combined)
	}
	switch {
	case line == "":
		return "No advice: " + whyNoResult(r) + "."
	case results.SimulationOf(r.Run).IsTotal():
		return strings.TrimSuffix(line, ".") + " (simulated)."
	}
	return line
}

// whyNoResult says in a clause why a complete run has nothing to conclude.
func whyNoResult(r *report.Report) string {
	switch {
	case slices.ContainsFunc(r.Answer.Results, func(load answer.Result) bool { return load.Kind == answer.NotExercised }):
		return "the load did not exercise the setting"
	case len(report.WorkingVariants(r)) == 0:
		return "there are no valid trials"
	}
	return "the variants could not be compared"
}
