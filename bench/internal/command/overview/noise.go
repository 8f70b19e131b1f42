package overview

import (
	"slices"
	"strconv"
	"strings"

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

// noiseLine names the parts that noise may have affected or has left without advice, and gives the command
// that repeats them. It is empty if there are none.
func noiseLine(o *Overview) doc.Commands {
	var titles, commands []string
	for part, r := range o.measuredParts() {
		givesAdvice := part.present != nil
		if givesAdvice && isTooImprecise(r) || slices.ContainsFunc(r.Summary.Warnings, isNoise) {
			titles = append(titles, strconv.Quote(part.title))
			commands = append(commands, page.RemeasureCommand(r, r.Summary.Warnings))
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
	return slices.ContainsFunc(r.Answer.Results, func(result answer.Result) bool {
		return result.Kind == answer.Inconclusive && len(result.UndecidedFor(answer.ReasonImprecise)) > 0
	})
}
