package diff

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// caveats returns what limits the results of one side, which has the given index in each pair.
func caveats(s Side, index int, pairs []pair) []doc.Block {
	label := labels[index]
	alerts := doc.Note{Severity: doc.Alert}
	warnings := doc.Note{Severity: doc.Warning}
	warn := func(text string) {
		if !slices.Contains(warnings.Items, text) {
			warnings.Items = append(warnings.Items, text)
		}
	}

	for _, r := range s.Reports {
		if violations := r.Run.Violations(); len(violations) > 0 {
			alerts.Items = append(alerts.Items, label+" has consistency violations, such as "+violations[0])
		}
		if !r.Run.Complete {
			warn(label + " did not run to its end.")
		}
	}
	usedMachine := func(p pair) bool { return p.variants[index].dependsOnMachine() }
	if background := s.noise(); background > 0 && slices.ContainsFunc(pairs, usedMachine) {
		warn(fmt.Sprintf("Other programs used %s of the CPU time during %s.", humanize.Percent(background), label))
	}
	for _, p := range pairs {
		if problem := p.variants[index].problem(); problem != "" {
			warn(phrase.Join(" with ", label, p.name) + " has " + problem + ".")
		}
	}
	if doubts := summarizeWarnings(index, pairs); doubts != "" {
		warn(label + ": " + doubts + ".")
	}

	var unmatched doc.Paragraph
	if total := len(s.variants()); total > len(pairs) {
		unmatched.Text = fmt.Sprintf("%s has no counterpart for %d of the %d variants of %s.",
			labels[1-index], total-len(pairs), total, label)
	}
	return []doc.Block{alerts, warnings, unmatched}
}

// noise returns the largest share of the CPU time that other programs used during a noisy run, or 0.
func (s Side) noise() float64 {
	background := 0.0
	for _, r := range s.Reports {
		// At --endpoints, the other programs may be the store.
		if r.Run.Noisy() && !slices.Contains(r.ValuesOf(param.Topology.Name), param.TopologyExternal.Value) {
			background = max(background, r.Run.BackgroundCPU)
		}
	}
	return background
}

// summarizeWarnings states the first warning about the compared variants of one side, and counts the others. It
// returns "" if there is none.
func summarizeWarnings(index int, pairs []pair) string {
	var facts []string
	for _, p := range pairs {
		v := p.variants[index]
		for _, w := range v.report.Summary.Warnings {
			if slices.Contains(w.Variants, v.Variant.ID) && !slices.Contains(facts, w.Fact()) {
				facts = append(facts, w.Fact())
			}
		}
	}
	switch len(facts) {
	case 0:
		return ""
	case 1:
		return facts[0]
	}
	return fmt.Sprintf("%s (its report has %s)", facts[0], humanize.Plural(len(facts)-1, "more warning"))
}
