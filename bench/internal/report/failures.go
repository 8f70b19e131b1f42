package report

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// leadWithFailures starts the first conclusion with the share of failed operations, if that is large.
func leadWithFailures(run *results.Run, conclusions []doc.Conclusion) []doc.Conclusion {
	lead := formatFailures(run)
	switch {
	case lead == "":
		return conclusions
	case len(conclusions) == 1 && len(conclusions[0].Conditions) == 0:
		conclusions[0].Text = lead + " " + conclusions[0].Text
		return conclusions
	}
	return slices.Insert(conclusions, 0, doc.Conclusion{Text: lead})
}

// formatFailures states the highest share of failed operations. It returns "" if none is notable.
func formatFailures(run *results.Run) string {
	all := analysis.NotableFailures(run)
	if len(all) == 0 {
		return ""
	}
	worst := slices.MaxFunc(all, func(a, b analysis.Failures) int { return cmp.Compare(a.Share, b.Share) })
	text := humanize.Percent(worst.Share) + " of the operations failed"
	variants := run.MeasuredVariants()
	variant := variants[slices.IndexFunc(variants, func(v *results.Variant) bool { return v.ID == worst.Variant })]
	if worst.BackedOff && variant.Rate() > 0 { // an open loop drops what is due during a pause
		text += " or were not sent"
	}
	if len(variants) > 1 {
		text += " with " + variant.Name
	}
	if len(all) > 1 {
		text += fmt.Sprintf(" (the most of %d affected variants)", len(all))
	}
	if slices.ContainsFunc(all, func(f analysis.Failures) bool { return f.BackedOff }) {
		text += ", and the load backed off because the store reported overload or a rate limit"
	}
	return text + "."
}
