package overview

import (
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
)

// noiseWarnings are the kinds of warnings whose remedy is to measure again, for longer or on an idle machine.
var noiseWarnings = []results.WarningKind{
	results.WarnDrift, results.WarnSpeedup, results.WarnSlowdown, results.WarnShortWindow, results.WarnFewSamples,
	results.WarnControlFar, results.WarnControlDiffers, results.WarnControlInconclusive,
	results.WarnSteal, results.WarnBusyMachine,
}

func isNoise(w results.Warning) bool { return slices.Contains(noiseWarnings, w.Kind) }

// noiseLine names the parts that noise may have affected or has left without advice, and gives the command
// that repeats them. It is empty if there are none.
func noiseLine(o *Overview) doc.Commands {
	var titles, commands []string
	for part, r := range o.measuredParts() {
		givesAdvice := part.present != nil
		if givesAdvice && isTooImprecise(r) || slices.ContainsFunc(r.Summary.Warnings, isNoise) {
			titles = append(titles, strconv.Quote(part.title))
			commands = append(commands, r.RemeasureCommand(r.Summary.Warnings))
		}
	}
	if len(titles) == 0 {
		return doc.Commands{}
	}
	return doc.Commands{Items: []doc.Command{{
		Purpose: "Noise may affect " + humanize.List(titles) + ". To measure again:",
		Line:    strings.Join(commands, "; "),
	}}}
}

// isTooImprecise reports whether a run lacks advice for a load because its confidence intervals are too wide.
func isTooImprecise(r *report.Report) bool {
	return slices.ContainsFunc(r.Answer.Results, func(result judge.Result) bool {
		return result.Kind == judge.Inconclusive && len(result.UndecidedFor(judge.ReasonImprecise)) > 0
	})
}
