package page

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/report/tables"
)

// Limits of the brief report. The page has everything.
const (
	maxTableRows = 30
	maxNotes     = 4 // of each kind: failures, warnings and violations
)

// Sections lists the sections about a run that precede its checks, in the order of every format. Each
// function decides through doc.Detail where its section appears, and returns an empty one if it has
// nothing to say.
func Sections(r *report.Report) []doc.Section {
	result := []doc.Section{doc.InFull(Violations(r.Run)), resultSection(r), variantsSection(r, maxTableRows)}
	if r.Findings.OnlyChanges {
		return append(result, r.Findings.Sections...)
	}
	details := []doc.Section{plot.SequenceSection(r), latencySection(r)}
	if r.Findings.Chart != nil { // the curve that the run asks for precedes the diagram
		slices.Reverse(details)
	}
	return slices.Concat(
		result,
		[]doc.Section{tables.OperationsSection(r, maxTableRows)},
		r.Findings.Sections,
		[]doc.Section{plot.LagSection(r), plot.TimelinesSection(r)},
		plot.CurveSections(r, false),
		details,
		[]doc.Section{
			tables.ResourcesSection(r),
			tables.LoadSection(r),
			reasonSection(r),
			tables.BriefResourcesSection(r, maxTableRows),
			profiles.Section(r),
		},
	)
}

// variantsSection has the tables of variants. The brief report has their conditions above them.
func variantsSection(r *report.Report, maxRows int) doc.Section {
	full := doc.Section{ID: "variants", Title: "Variants", Detail: doc.Full}
	if sideCurves := plot.CurveSections(r, true); r.Findings.Figures == nil {
		full.Blocks = append(tables.Expandable(r),
			doc.Fold{Title: fmt.Sprintf("Curves (%d)", len(sideCurves)), Blocks: doc.Blocks(sideCurves)})
	}
	brief := append(doc.Paragraphs(r.Conditions().Lines()...), doc.Blocks(tables.Brief(r, maxRows))...)
	return doc.Section{ID: "tables", Blocks: []doc.Block{doc.InBrief(brief...), full}}
}

// Full returns the report of a run as a document for [doc.Document.WriteHTML].
func Full(r *report.Report) doc.Document {
	info := &r.Run.Experiment
	return doc.Document{
		Name:     info.Name + " · raftlab",
		Parents:  Parents(r),
		Preface:  []doc.Block{doc.Paragraph{Text: info.Name + " · " + formatHeader(r), Tone: doc.Soft}},
		Title:    info.Question,
		Sections: append(Sections(r), checksSection(r), nextStepsSection(r)),
	}
}

// Digest returns the report of a run as a document for the terminal: its results, then the checks and
// warnings, and finally the commands to run next.
func Digest(r *report.Report) doc.Document {
	if r.Findings.Figures != nil {
		return figuresDigest(r)
	}

	title := cmp.Or(r.Run.Experiment.Question, r.Run.Experiment.Name)
	return doc.Document{
		Preface:  doc.Paragraphs(formatHeader(r)),
		Sections: []doc.Section{{Title: title, Blocks: doc.Blocks(Sections(r))}, checksSection(r), nextStepsSection(r)},
	}
}

// InProgress returns the page of a run that is in progress, with the results so far.
func InProgress(r *report.Report) doc.Document {
	var all []doc.Block
	if r.Run.TrialsCompleted > 0 {
		for _, t := range tables.Variants(r) {
			title := doc.Paragraph{Text: t.Title, Tone: doc.Soft}
			t.Title = ""
			all = append(all, title, t)
		}
	}
	if len(all) > 0 {
		all = slices.Insert(all, 0, doc.Block(failuresNote(r.Findings.Failures)))
	}
	info := &r.Run.Experiment
	return doc.Document{
		Name:  info.Name + " · running",
		Title: info.Question,
		Intro: []doc.Block{SimulationBanner(r), setup(r)},
		Sections: []doc.Section{
			{ID: "running", Title: "Running", Blocks: []doc.Block{
				Progress(r),
				doc.Paragraph{
					Text: "This page refreshes automatically, and shows the report when the run has finished.",
					Tone: doc.Soft,
				},
			}},
			{Blocks: []doc.Block{Violations(r.Run)}},
			{ID: "results", Title: "Results so far", Blocks: all},
		},
	}
}

// Progress lists how far a run in progress has come. It is empty for other runs.
func Progress(r *report.Report) doc.Properties {
	list := doc.Properties{Layout: doc.Prominent}
	for _, p := range r.Progress {
		list.Items = append(list.Items, doc.Property{Name: p[0], Value: p[1]})
	}
	return list
}

// latencySection shows the distribution of the latency, its stages, and how it depends on the load.
func latencySection(r *report.Report) doc.Section {
	title := "Latency"
	if r.Findings.Chart != nil {
		title = "Load and latency"
	}
	blocks := []doc.Block{plot.Latency(r)}
	if variants := report.WorkingVariants(r); len(variants) == 1 {
		blocks = append(blocks, tables.Stages(variants[0])...)
	}
	return doc.Section{ID: "latency", Title: title, Detail: doc.Full, Blocks: blocks}
}
