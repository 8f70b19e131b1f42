package page

import (
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
)

// figuresDigest is the [Digest] of a run that has [report.Findings.Figures]. Its preface consists of
// [LoadConditions].
func figuresDigest(r *report.Report) doc.Document {
	steps := doc.Commands{Items: localSteps(r)}
	steps.Items = append(steps.Items, r.Findings.Commands()...)
	if step := openLoopStep(r); step.Line != "" {
		steps.Items = append(steps.Items, step)
	}
	return doc.Document{
		Compact: true,
		Preface: LoadConditions(r),
		Sections: slices.Concat(
			[]doc.Section{briefAccount(r)},
			figuresSections(r, briefChecks(r)),
			[]doc.Section{{Blocks: []doc.Block{steps}}},
		),
	}
}

// figuresSections returns the results of a run that has [report.Findings.Figures]. The checks follow its failures.
func figuresSections(r *report.Report, checks ...doc.Block) []doc.Section {
	f := &r.Findings
	notes := []doc.Block{
		failuresNote(f.Failures),
		doc.Note{Severity: doc.Warning, Label: "INCOMPLETE:", Text: f.Incomplete},
	}
	return slices.Concat(f.Figures, []doc.Section{
		{Blocks: []doc.Block{tables.Operations(r, 1)}},
		{Blocks: append(notes, checks...)},
	})
}

// LoadConditions describes a run with a single variant. It needs only r.Run, which may have no trials yet.
func LoadConditions(r *report.Report) []doc.Block {
	c := r.Conditions()
	loop := "closed loop"
	if r.Run.Variants[0].Rate() > 0 {
		loop = "open loop"
	}
	setup := phrase.Join(" · ", loop, describeHardware(r), c.SetupNote)
	var items []doc.Property
	for _, p := range c.Presets {
		items = append(items, doc.Property{Name: "Preset", Value: p.Summary()})
	}
	items = append(items,
		doc.Property{Name: "Settings", Value: c.BesidesPresets().Flags()}, doc.Property{Name: "Setup", Value: setup})
	return []doc.Block{doc.Properties{Layout: doc.Aligned, Items: items}}
}
