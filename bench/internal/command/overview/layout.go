package overview

import (
	"cmp"
	"maps"
	"path/filepath"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// Sections lists the sections of the overview that precede its checks, in the order of every
// format.
func (o *Overview) Sections() []doc.Section {
	list := []doc.Section{resultSection(o)}
	for part, r := range o.measuredParts() {
		list = append(list, part.sections(r)...)
	}
	for _, id := range []string{ThroughputID, ChunkSizeID} { // small and large values
		if r := o.Runs[id]; r != nil {
			list = append(list, profileSections(r)...)
		}
	}
	return list
}

// Page returns the overview as a document for [doc.Document.WriteHTML]. It links to the page of
// each run.
func (o *Overview) Page() doc.Document {
	preface := phrase.Join(" · ", append(header(o.Reports()[0]), duration(o.Reports()))...)
	return doc.Document{
		Name:     "Overview · raftlab",
		Preface:  []doc.Block{doc.Paragraph{Text: preface, Tone: doc.Soft}},
		Title:    "Raft over gRPC: throughput, latency, batching and chunking",
		Sections: append(o.Sections(), fullChecks(o)),
	}
}

// Digest returns the overview as a document for the terminal or Markdown: its [Overview.Progress], the
// checks that cover all parts, the paths of the report and the profile, and the summary.
func (o *Overview) Digest() doc.Document {
	d := o.Progress()
	d.Sections = append(d.Sections, briefChecks(o), summarySection(o))
	return d
}

// Progress returns the parts that have a run so far, each with its warnings. A further run only
// appends to its text, so it can be printed piece by piece.
func (o *Overview) Progress() doc.Document {
	lines := doc.Paragraphs(header(o.Reports()[0])...)
	d := doc.Document{Preface: lines[:1], Intro: lines[1:], Compact: true} // a preface is never wrapped
	shown := map[string]bool{}
	for part, r := range o.measuredParts() {
		d.Sections = append(d.Sections, part.sections(r)...)
		d.Sections = append(d.Sections, partChecks(r, shown))
	}
	return d
}

// resultSection leads the page with large numbers, whatever limits them, and the summary.
func resultSection(o *Overview) doc.Section {
	var blocks []doc.Block
	for _, r := range o.Reports() {
		blocks = append(blocks, page.Violations(r.Run))
	}
	caveats := page.Caveats(len(warnings(o.Reports(), true)))
	blocks = append(blocks, leadingStats(o))
	blocks = append(blocks, doc.Note{Severity: doc.Warning, Items: problems(o)}, caveats)
	blocks = append(blocks, summarySection(o))
	return doc.Section{ID: page.ResultID, Title: "Results", HideTitle: true, Detail: doc.Full, Blocks: blocks}
}

// detailsLink links to the page of one run.
func detailsLink(r *report.Report) doc.Paragraph {
	const subject = "This part's own report"
	return doc.Paragraph{
		Text:     subject + " has more charts and the details of every variant.",
		Tone:     doc.Soft,
		Link:     filepath.Base(r.Dir) + "/" + page.HTMLFile,
		LinkText: subject,
	}
}

// profileSections returns the section of a run on its profiles, with its values in the title.
func profileSections(r *report.Report) []doc.Section {
	selected := doc.Select(page.Sections(r), profiles.SectionID)
	for i := range selected {
		selected[i].ID = filepath.Base(r.Dir) + "-" + profiles.SectionID
		if profiles.LeaderDir(r) != "" {
			profiled := r.Run.Variant(r.Summary.Profiles.Leaders[0].Variant)
			selected[i].Title += " with " + param.ValueSize.In(profiled.Config).Label()
		}
	}
	return selected
}

// header has a line that names the build, the cluster and the machine of the first run, and others with
// any presets and settings that the user gave to all runs. A simulation also names its hardware.
func header(first *report.Report) []string {
	run := first.Run
	setup := ""
	if variants := run.MeasuredVariants(); len(variants) > 0 {
		config := variants[0].Config
		setup = param.Nodes.In(config).Label()
		if !variants[0].IsSimulated() { // the hardware says so
			setup = phrase.Join(", ", setup, param.Topology.Of(config))
		}
	}
	hardware := cmp.Or(results.SimulationOf(run).Note(), humanize.Plural(run.Environment.Cores, "core"))
	lines := []string{phrase.Join(" · ", report.FormatBuild(run.Environment), setup, hardware)}
	explicit := map[string]string{}
	maps.Copy(explicit, run.Experiment.Explicit)
	for _, p := range run.Presets {
		lines = append(lines, "Preset "+p.Title())
		for _, skipped := range p.Skipped { // other parts may use them, and each part names what it skips
			maps.Copy(explicit, skipped.Params)
		}
	}
	if len(explicit) > 0 {
		lines = append(lines, "All parts with "+param.Sorted(explicit).Flags())
	}
	if defaults := phrase.Join(" · ", report.SimulatedCores(first), report.DefaultDisk(first)); defaults != "" {
		lines = append(lines, defaults)
	}
	if note := run.SetupNote(); note != "" {
		lines = append(lines, note)
	}
	return lines
}

// duration returns the time that some consecutive runs took, or "" if the last one has not ended.
func duration(reports []*report.Report) string {
	total := reports[len(reports)-1].Run.Ended.Sub(reports[0].Run.Started)
	if total <= 0 {
		return ""
	}
	return humanize.Seconds(total.Round(time.Second).Seconds())
}
