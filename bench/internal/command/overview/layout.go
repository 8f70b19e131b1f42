package overview

import (
	"path/filepath"
	"slices"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// Sections lists the sections of the overview that precede its checks, in the order of every
// format.
func (o *Overview) Sections() []doc.Section {
	list := []doc.Section{resultSection(o)}
	for i, r := range o.measuredParts() {
		list = append(list, o.section(i, r))
	}
	for _, r := range o.Reports() {
		list = append(list, profileSection(r))
	}
	return list
}

// Page returns the overview as a document for [doc.Document.WriteHTML]. It links to the page of
// each run.
func (o *Overview) Page() doc.Document {
	preface := phrase.Join(" · ", header(o.Reports()[0]), duration(o.Reports()))
	return doc.Document{
		Name:     "Overview · raftlab",
		Preface:  []doc.Block{doc.Paragraph{Text: preface, Tone: doc.Soft}},
		Title:    "Raft over gRPC: throughput, latency, batching and chunking",
		Sections: append(o.Sections(), fullChecks(o)),
	}
}

// Digest returns the overview as a document for the terminal: its [Overview.Progress], the
// checks that cover all parts, the paths of the report and the profile, and the summary.
func (o *Overview) Digest() doc.Document {
	d := o.Progress()
	d.Sections = append(d.Sections, briefChecks(o), summarySection(o))
	return d
}

// Markdown is like [Overview.Digest], but begins with the summary, and has the charts of each part.
func (o *Overview) Markdown() doc.Document {
	d := o.Progress()
	for i, s := range d.Sections {
		if r := o.Runs[s.ID]; r != nil {
			d.Sections[i].Blocks = append(s.Blocks, plot.Images(r, s.ID+"-"))
		}
	}
	d.Sections = slices.Concat([]doc.Section{summarySection(o)}, d.Sections, []doc.Section{briefChecks(o)})
	return d
}

// Progress returns the parts that have a run so far, each with its warnings. A further run only
// appends to its text, so it can be printed piece by piece.
func (o *Overview) Progress() doc.Document {
	d := doc.Document{Preface: doc.Paragraphs(header(o.Reports()[0]))}
	shown := map[string]bool{}
	for i, r := range o.measuredParts() {
		d.Sections = append(d.Sections, o.section(i, r), partChecks(r, shown))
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

// profileSection returns the section of a run on its profiles, with the profiled variant in the title.
func profileSection(r *report.Report) doc.Section {
	s := profiles.Section(r)
	s.ID = filepath.Base(r.Dir) + "-" + s.ID
	if profiles.LeaderDir(r) != "" {
		profiled := r.Run.Variant(r.Summary.Profiles.Leaders[0].Variant)
		s.Title += " with " + param.ValueSize.In(profiled.Config).Label()
	}
	return s
}

// header names the build and the machine of the first run. Each part has its own conditions.
func header(first *report.Report) string {
	env := first.Run.Environment
	return report.FormatBuild(env) + " · " + humanize.Plural(env.Cores, "core")
}

// duration returns the time that some consecutive runs took, or "" if the last one has not ended.
func duration(reports []*report.Report) string {
	total := reports[len(reports)-1].Run.Ended.Sub(reports[0].Run.Started)
	if total <= 0 {
		return ""
	}
	return humanize.Seconds(total.Round(time.Second).Seconds())
}
