package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/report/tables"
	"raftlab/internal/xslices"
)

// Limits of the brief report. The page has everything.
const (
	maxTableRows = 30 // over all runs
	maxNotes     = 4  // failures per run; warnings, and violations, over all runs
)

// Sections returns the sections about a run, from which other documents can select.
func Sections(r *report.Report) []doc.Section { return runSections(r, 1, maxTableRows) }

// runSections lists the sections about one of numRuns runs, in the order of every format. Each
// function decides through doc.Detail where its section appears, and returns an empty one if it has
// nothing to say.
func runSections(r *report.Report, numRuns, maxRows int) []doc.Section {
	result := []doc.Section{doc.InFull(Violations(r.Run)), resultSection(r, numRuns), variantsSection(r, maxRows)}
	if r.Findings.OnlyChanges {
		return append(result, r.Findings.Sections...)
	}
	details := []doc.Section{plot.SequenceSection(r), latencySection(r)}
	if r.Findings.Chart != nil { // the curve that the run asks for precedes the diagram
		slices.Reverse(details)
	}
	return slices.Concat(
		result,
		[]doc.Section{tables.OperationsSection(r, maxRows)},
		r.Findings.Sections,
		[]doc.Section{tables.CeilingSection(r), plot.LagSection(r), plot.TimelinesSection(r)},
		plot.CurveSections(r, false),
		details,
		[]doc.Section{
			tables.ResourcesSection(r),
			tables.LoadSection(r),
			reasonSection(r, numRuns),
			tables.BriefResourcesSection(r, maxRows),
			profiles.Section(r),
		},
	)
}

// rowsFor returns how many rows one of several runs gets in the brief report: an equal share, or what the others leave.
func rowsFor(r *report.Report, reports []*report.Report) int {
	left := maxTableRows
	for _, other := range xslices.Without(reports, r) {
		left -= len(other.Run.MeasuredVariants())
	}
	return max(left, maxTableRows/len(reports))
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

// Essentials returns the conclusions, the conditions and the tables of a run, for a document about several runs. They
// are those of the run's own report, and appear in every format.
func Essentials(r *report.Report) []doc.Block {
	conditions := doc.Paragraph{Text: strings.Join(r.Conditions().Lines(), " · "), Tone: doc.Soft}
	return append([]doc.Block{doc.Conclusions(r.Conclusions()), conditions}, doc.Blocks(tables.Variants(r))...)
}

// jointSections lists the sections that follow those of the runs, and cover all of them.
func jointSections(reports ...*report.Report) []doc.Section {
	return []doc.Section{checksSection(reports), nextStepsSection(reports)}
}

// Full returns the report of a run as a document for [doc.Document.WriteHTML].
func Full(r *report.Report) doc.Document {
	info := &r.Run.Experiment
	return doc.Document{
		Name:     info.Name + " · raftlab",
		Parents:  Parents(r),
		Preface:  []doc.Block{doc.Paragraph{Text: info.Name + " · " + formatHeader(r), Tone: doc.Soft}},
		Title:    info.Question,
		Sections: append(Sections(r), jointSections(r)...),
	}
}

// Digest returns the reports of one or more runs as a document for the terminal or Markdown: the
// results of each run, then the checks and warnings, and finally the commands to run next.
func Digest(reports ...*report.Report) doc.Document {
	if len(reports) == 1 && reports[0].Findings.Figures != nil {
		return figuresDigest(reports[0])
	}
	d := doc.Document{
		Preface: doc.Paragraphs(formatHeader(reports...)),
	}
	for i, r := range reports {
		title := cmp.Or(r.Run.Experiment.Question, r.Run.Experiment.Name)
		if len(reports) > 1 {
			title = fmt.Sprintf("%d. %s", i+1, title)
		}
		var blocks []doc.Block
		if r.Findings.Figures != nil {
			blocks = append(LoadConditions(r), doc.Blocks(figuresSections(r))...)
		} else {
			blocks = doc.Blocks(runSections(r, len(reports), rowsFor(r, reports)))
		}
		d.Sections = append(d.Sections, doc.Section{Title: title, Blocks: blocks})
	}
	d.Sections = append(d.Sections, jointSections(reports...)...)
	return d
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
