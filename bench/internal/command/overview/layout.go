package overview

import (
	"path/filepath"
	"slices"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
)

// Page returns the overview as a document for [doc.Document.WriteHTML]. It opens with the throughput and the latency
// of one load and with the conclusions, and links to the page of each run.
func (o *Overview) Page() doc.Document {
	parts := []doc.Section{resultSection(o)}
	var details []doc.Section
	for i, r := range o.measuredParts() {
		parts = append(parts, o.section(i, r, onPage(r)...))
		details = append(details, latencySection(r), profileSection(r))
	}
	preface := phrase.Join(" · ", header(o.Reports()[0]), duration(o.Reports()))
	return doc.Document{
		Name:     "Overview · raftlab",
		Preface:  []doc.Block{doc.Paragraph{Text: preface, Tone: doc.Soft}},
		Title:    "Raft over gRPC: throughput, latency, batching and chunking",
		Sections: append(slices.Concat(parts, details), fullChecks(o)),
	}
}

// Digest returns the overview as a document for the terminal: its [Overview.Progress], the
// checks that cover all parts, and the paths of the report and the profile.
func (o *Overview) Digest() doc.Document {
	d := o.Progress()
	d.Sections = append(d.Sections, briefChecks(o))
	return d
}

// Markdown is like [Overview.Digest], but has the charts, the conditions and the whole tables of each part.
func (o *Overview) Markdown() doc.Document {
	d := doc.Document{Preface: doc.Paragraphs(header(o.Reports()[0]))}
	for i, r := range o.measuredParts() {
		d.Sections = append(d.Sections, o.section(i, r, inMarkdown(r, o.Plan[i].Dir+"-")...))
	}
	d.Sections = append(d.Sections, briefChecks(o))
	return d
}

// Progress returns the parts that have a run so far. A further run only appends to its text, so it can be printed
// piece by piece.
func (o *Overview) Progress() doc.Document {
	d := doc.Document{Preface: doc.Paragraphs(header(o.Reports()[0]))}
	for i, r := range o.measuredParts() {
		d.Sections = append(d.Sections, o.section(i, r, inTerminal(r)...))
	}
	return d
}

// resultSection leads the page with large numbers, and whatever limits them.
func resultSection(o *Overview) doc.Section {
	var blocks []doc.Block
	for _, r := range o.Reports() {
		blocks = append(blocks, page.Violations(r.Run))
	}
	caveats := page.Caveats(len(warnings(o.Reports(), true)))
	blocks = append(blocks, leadStats(o.Reports()[0]), doc.Note{Severity: doc.Warning, Items: problems(o)}, caveats)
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

// header names the build and the machine of the first run, and what the user has set for all parts.
func header(first *report.Report) string {
	env := first.Run.Environment
	texts := []string{report.FormatBuild(env), humanize.Plural(env.Cores, "core")}
	for _, p := range first.Run.Presets {
		texts = append(texts, "preset "+p.Name)
	}
	return phrase.Join(" · ", append(texts, param.Sorted(first.Run.Experiment.Explicit).Flags())...)
}

// duration returns the time that some consecutive runs took, or "" if the last one has not ended.
func duration(reports []*report.Report) string {
	total := reports[len(reports)-1].Run.Ended.Sub(reports[0].Run.Started)
	if total <= 0 {
		return ""
	}
	return humanize.Seconds(total.Round(time.Second).Seconds())
}
