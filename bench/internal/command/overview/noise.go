package overview

import (
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// noiseWarnings are the kinds of warnings whose remedy is to measure again, for longer or on an idle machine.
var noiseWarnings = []warning.Kind{
	warning.Drift, warning.Speedup, warning.Slowdown, warning.ShortWindow, warning.FewSamples,
	warning.ControlFar, warning.ControlDiffers, warning.ControlInconclusive,
	warning.Steal, warning.BusyMachine,
}

func isNoise(w warning.Warning) bool { return slices.Contains(noiseWarnings, w.Kind) }

// isNoisy reports whether noise may have changed the figures of a run, or has left it without advice.
func isNoisy(r *report.Report) bool {
	return isTooImprecise(r) || slices.ContainsFunc(r.Summary.Warnings, isNoise)
}

// noiseLine names the noisy parts in the terminal. It is empty if there are none.
func noiseLine(o *Overview) doc.Note {
	var ids []string
	for i, r := range o.measuredParts() {
		if isNoisy(r) {
			ids = append(ids, o.Plan[i].Dir)
		}
	}
	if len(ids) == 0 {
		return doc.Note{}
	}
	text := "Noise may affect " + humanize.List(ids) + "; the report has the remedy"
	return doc.Note{Severity: doc.Warning, Items: []string{text}}
}

// noiseRemedies has the command that repeats each noisy part, for the page.
func noiseRemedies(o *Overview) doc.Commands {
	remedies := doc.Commands{Title: "Noise may affect these parts. To measure them again:"}
	for i, r := range o.measuredParts() {
		if isNoisy(r) {
			command := doc.Command{Purpose: o.Plan[i].Dir, Line: page.RemeasureCommand(r, r.Summary.Warnings)}
			remedies.Items = append(remedies.Items, command)
		}
	}
	return remedies
}

// isTooImprecise reports whether a run lacks advice for a load because its confidence intervals are too wide.
func isTooImprecise(r *report.Report) bool {
	return slices.ContainsFunc(r.Answer.Results, func(result answer.Result) bool {
		return result.Kind == answer.Inconclusive && len(result.UndecidedFor(answer.ReasonImprecise)) > 0
	})
}
