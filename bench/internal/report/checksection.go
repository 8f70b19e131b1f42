package report

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/doc"
)

// checksSection says how far the results can be trusted.
func checksSection(reports []*Report) doc.Section {
	return doc.Section{ID: "checks", Title: "Checks", Blocks: []doc.Block{briefChecks(reports), fullChecks(reports[0])}}
}

// briefChecks lists the violations, warnings and passed checks of all runs. A warning that several
// runs share appears once.
func briefChecks(reports []*Report) doc.Section {
	var blocks []doc.Block
	listed := map[string]bool{}
	limit := max(1, maxNotes/len(reports))
	for i, r := range reports {
		prefix := ""
		if len(reports) > 1 {
			prefix = fmt.Sprintf("Experiment %d: ", i+1)
		}
		list := func(severity doc.Severity, label string, items []string) doc.Note {
			note := doc.Note{Severity: severity}
			items = slices.DeleteFunc(items, func(item string) bool { return listed[item] })
			for _, item := range items[:min(len(items), limit)] {
				listed[item] = true
				note.Items = append(note.Items, prefix+label+item)
			}
			if len(items) > limit {
				note.Items = append(note.Items, fmt.Sprintf("%sThe HTML report has %d more.", prefix, len(items)-limit))
			}
			return note
		}
		blocks = append(blocks,
			list(doc.Alert, "VIOLATION: ", r.Run.Violations()),
			list(doc.Warning, "", r.warnings()),
			doc.Note{Severity: doc.Passed, Label: strings.TrimSpace(prefix), Text: strings.Join(r.passedChecks(), " ")},
		)
	}
	return doc.InBrief(blocks...)
}

// fullChecks also has what the results leave out, and the variants that were measured for reference.
func fullChecks(r *Report) doc.Section {
	var invalid, skipped []string
	for _, t := range r.Run.InvalidTrials() {
		invalid = append(invalid, r.Run.TrialName(t)+": "+t.Problem)
	}
	for _, s := range r.Run.Skipped {
		skipped = append(skipped, s.String())
	}
	return doc.InFull(
		Warnings(r.warnings()),
		foldedList("Invalid trials, excluded from the results", invalid),
		foldedList("Skipped variants", skipped),
		foldedList("Passed checks", r.passedChecks()),
		doc.Fold{Title: "Ceilings and A/A controls", Blocks: []doc.Block{referencesTable(r)}},
		Glossary(),
	)
}

// Warnings lists warnings for a page.
func Warnings(warnings []string) doc.Fold {
	list := foldedList("Warnings", warnings)
	list.Open = true
	list.Highlight = true
	return list
}

func foldedList(title string, items []string) doc.Fold {
	return doc.Fold{Title: fmt.Sprintf("%s (%d)", title, len(items)), Blocks: []doc.Block{doc.Note{Items: items}}}
}
