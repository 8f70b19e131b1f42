package page

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/tables"
)

// Markdown returns the report of a run as a document for [SaveMarkdown]. It has the sections of [Digest], but its
// readers may have no HTML report, so it leaves out no variant, conclusion or warning. It also has the charts that
// show the result, and the command that repeats the run.
func Markdown(r *report.Report) doc.Document {
	title := cmp.Or(r.Run.Experiment.Question, r.Run.Experiment.Name)
	steps := nextSteps(r)
	if given := r.Run.Request; given.Program != "" {
		steps = append(steps, doc.Command{Purpose: "Reproduce with", Line: given.WithSeed(r.Run.Seed).String()})
	}
	return doc.Document{
		Preface: doc.Paragraphs(formatHeader(r)),
		Sections: []doc.Section{
			{Title: title, Blocks: unabridgedResults(r)},
			{Title: "Checks", Blocks: []doc.Block{
				Violations(r.Run),
				doc.Note{Severity: doc.Warning, Items: warningsBesides(r, append(briefVerdicts(r), textsOf(r.Conclusions())...))},
				doc.Note{Severity: doc.Passed, Text: strings.Join(describePassedChecks(r), " ")},
			}},
			{Title: "Next steps", Blocks: []doc.Block{doc.Commands{Items: steps}}},
		},
	}
}

// unabridgedResults replaces those of a run's [Sections] that the terminal abridges.
func unabridgedResults(r *report.Report) []doc.Block {
	images := plot.Images(r, "")
	if r.Findings.Figures != nil {
		return slices.Concat(
			LoadConditions(r), []doc.Block{briefAccount(r)}, doc.Blocks(figuresSections(r)), []doc.Block{images})
	}
	sections := Sections(r)
	for i, s := range sections {
		switch s.ID {
		case ResultID:
			sections[i].Blocks = []doc.Block{
				briefAccount(r),
				doc.Conclusions(r.Conclusions()),
				failuresNote(r.Findings.Failures),
				doc.Note{Severity: doc.Warning, Label: "INCOMPLETE:", Text: r.Findings.Incomplete},
				images,
			}
		case "tables":
			sections[i] = variantsSection(r, math.MaxInt)
		case "operations":
			sections[i] = tables.OperationsSection(r, len(r.Run.Variants))
		}
	}
	return doc.Blocks(sections)
}
