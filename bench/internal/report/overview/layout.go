package overview

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/humanize"
	"raftlab/bench/internal/report/phrase"
)

// maxLines leaves five lines of a 60-line screen for the progress of `make bench`.
const maxLines = 55

// The IDs of the sections that other documents select from [Overview.Sections], in addition to
// [report.ResultID].
const (
	ThroughputID = "throughput"
	SettingsID   = "settings"
)

// Sections lists the sections of the overview that precede its checks, in the order of every
// format.
func (o *Overview) Sections() []doc.Section {
	list := []doc.Section{resultSection(o)}
	if r := o.Throughput; r != nil {
		list = append(list, throughputSection(r), histogramSection(r))
	}
	if r := o.ChunkSize; r != nil {
		list = append(list, chunkSizeSections(r)...)
	}
	if r := o.Settings; r != nil {
		list = append(list, settingsSection(r), leaderCPUSection(r))
		list = append(list, profileSections(r, "small values")...)
	}
	if r := o.ChunkSize; r != nil {
		list = append(list, profileSections(r, describeProfiledTransfer(r))...)
	}
	return list
}

// Page returns the overview as a document for [doc.Document.WriteHTML]. It links to the page of
// each run.
func (o *Overview) Page() doc.Document {
	return doc.Document{
		Name:     "Overview · raftlab",
		Preface:  []doc.Block{doc.Paragraph{Text: header(o.Reports()), Tone: doc.Soft}},
		Title:    "Raft over gRPC: throughput, latency and chunk sizes",
		Sections: append(o.Sections(), fullChecks(o)),
	}
}

// Digest returns the overview as a document for the terminal or Markdown. Unless something failed,
// its text takes at most 55 lines, and leaves the warnings that don't fit to the page.
func (o *Overview) Digest() doc.Document {
	d := doc.Document{Preface: doc.Paragraphs(header(o.Reports())), Compact: true}
	body := slices.Clip(o.Sections())
	lines := warnings(o.Reports())
	for shown := len(lines); ; shown-- {
		d.Sections = append(body, briefChecks(o, lines[:shown], len(lines)-shown))
		if shown == 0 || strings.Count(d.Text(), "\n") <= maxLines {
			return d
		}
	}
}

// resultSection leads the page with the key results, each under its heading.
func resultSection(o *Overview) doc.Section {
	var conclusions doc.Conclusions
	add := func(heading, text string) {
		if text != "" {
			conclusions = append(conclusions, doc.Conclusion{Conditions: []string{heading}, Text: text})
		}
	}
	if r := o.Throughput; r != nil {
		if v := featuredVariant(r); v != nil {
			add("Throughput", describeThroughput(r, v))
			add("Latency", describeLatency(r, v))
		}
	}
	if r := o.ChunkSize; r != nil {
		add("Chunk size", strings.Join(curvesTable(r).Notes, " "))
	}
	if r := o.Settings; r != nil {
		if total, layers := leaderCPU(r); total != "" {
			add("Leader CPU", fmt.Sprintf("%s per put, under the load of the section Settings: %s.", total, layers))
		}
	}

	var blocks []doc.Block
	for _, r := range o.Reports() {
		blocks = append(blocks, report.Violations(r.Run))
	}
	caveats := doc.Paragraph{Tone: doc.Soft}
	if n := len(warnings(o.Reports())); n > 0 {
		caveats.Link = "#" + checksID
		caveats.LinkText = fmt.Sprintf("See the warnings about this run (%d).", n)
	}
	cpu, _ := report.CPUNote(o.Reports())
	caveats.Text = phrase.Join(" ", strings.Join(reach(o), " "), cpu, caveats.LinkText)
	blocks = append(blocks, conclusions, doc.Note{Severity: doc.Warning, Items: problems(o)}, caveats)
	return doc.Section{ID: report.ResultID, Title: "Results", HideTitle: true, Detail: doc.Full, Blocks: blocks}
}

// detailsLink links to the page of one run.
func detailsLink(r *report.Report) doc.Paragraph {
	subject := "The report of the experiment " + r.Run.Experiment.Name
	return doc.Paragraph{
		Text:     subject + " has the details of every variant.",
		Tone:     doc.Soft,
		Link:     filepath.Base(r.Dir) + "/" + report.HTMLFile,
		LinkText: subject,
	}
}

// profileSections returns the section of a run on its profiles, with their subject in its title.
func profileSections(r *report.Report, subject string) []doc.Section {
	selected := doc.Select(report.Sections(r), report.ProfilesID)
	for i := range selected {
		selected[i].ID = filepath.Base(r.Dir) + "-" + report.ProfilesID
		selected[i].Title += " with " + subject
	}
	return selected
}

// header names the build, the cluster and the machine, and gives the duration.
func header(reports []*report.Report) string {
	first := reports[0].Run
	last := reports[len(reports)-1].Run
	nodes := ""
	if variants := first.MeasuredVariants(); len(variants) > 0 {
		nodes = variants[0].Config["nodes"] + " nodes, multi-process, in-memory log (not durable)"
	}
	hardware := humanize.Plural(first.Environment.Cores, "core")
	duration := ""
	if total := last.Ended.Sub(first.Started); total > 0 {
		duration = humanize.Seconds(total.Round(time.Second).Seconds())
	}
	return phrase.Join(" · ", report.FormatBuild(first.Environment), nodes, hardware, duration)
}
