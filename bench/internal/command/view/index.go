package view

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// maxDetailedRuns is the number of entries that the index summarizes. It only links to older ones,
// because loading a run takes milliseconds.
const maxDetailedRuns = 20

// indexPage lists the runs and overviews in root, newest first.
func indexPage(root string) (doc.Document, error) {
	dirs, err := rundir.List(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return doc.Document{}, err
	}
	var sections []doc.Section
	var older []doc.Block
	for _, e := range entries(root, dirs) {
		if len(sections) == maxDetailedRuns {
			older = append(older, doc.Paragraph{Text: e.name, Link: reportURL(e.name), LinkText: e.name})
			continue
		}
		e.load(filepath.Join(root, e.name))
		sections = append(sections, e.section())
	}
	if len(sections) == 0 {
		sections = []doc.Section{{Blocks: doc.Paragraphs(`There are no runs yet. Start one with "raftbench run".`)}}
	}
	olderRuns := doc.Fold{Title: fmt.Sprintf("Older runs (%d)", len(older)), Blocks: older}
	return doc.Document{
		Name:     "raftlab runs",
		Preface:  []doc.Block{doc.Paragraph{Text: "raftlab", Tone: doc.Soft}},
		Title:    "Runs in " + root,
		Sections: append(sections, doc.Section{Blocks: []doc.Block{olderRuns}}),
	}, nil
}

// reportURL returns the link from the index to a report. It escapes # and ?, which would end the
// path.
func reportURL(name string) string {
	return "./runs/" + (&url.URL{Path: name}).EscapedPath() + "/" + page.HTMLFile
}

// entry is a run or an overview in the index.
type entry struct {
	name  string   // of its directory
	parts []string // the directories of an overview's runs, in the order of their start

	// load sets the others.
	overview *overview.Overview // nil for a run
	reports  []*report.Report   // the run, or those of the overview that have results
	err      error
}

// entries turns the result of [rundir.List] into entries, newest first.
func entries(root string, dirs []string) []*entry {
	var list []*entry
	overviews := map[string]*entry{}
	for _, dir := range slices.Backward(dirs) {
		parent := filepath.Dir(dir)
		if parent == filepath.Clean(root) {
			list = append(list, &entry{name: filepath.Base(dir)})
			continue
		}
		e := overviews[parent]
		if e == nil {
			e = &entry{name: filepath.Base(parent)}
			overviews[parent] = e
			list = append(list, e)
		}
		e.parts = slices.Insert(e.parts, 0, filepath.Base(dir))
	}
	return list
}

func (e *entry) load(dir string) {
	if e.parts == nil {
		var r *report.Report
		if r, e.err = all.Load(dir); e.err == nil {
			e.reports = []*report.Report{r}
		}
	} else if e.overview, e.err = overview.Load(dir); e.err == nil {
		e.reports = e.overview.Reports()
	}
}

// section summarizes the entry, and links to its report.
func (e *entry) section() doc.Section {
	switch {
	case e.err != nil:
		note := doc.Note{Severity: doc.Alert, Label: "This run cannot be read.", Text: e.err.Error()}
		return doc.Section{Title: e.name, Blocks: []doc.Block{note, e.partLinks()}}
	case e.overview != nil:
		return e.overviewSection()
	}
	r := e.reports[0]
	return doc.Section{
		Title:    title(r),
		Subtitle: report.FixedSettings(r).Without(param.Target.Name).Flags(),
		Link:     reportURL(e.name),
		Blocks: []doc.Block{
			doc.Paragraph{Text: r.Run.Experiment.Question},
			page.SimulationBanner(r),
			status(r),
			e.properties(),
		},
	}
}

func (e *entry) overviewSection() doc.Section {
	section := doc.Section{Title: "overview", Blocks: []doc.Block{e.partLinks()}}
	if len(e.reports) == 0 { // it has no report yet
		section.Subtitle = e.name
		return section
	}
	section.Link = reportURL(e.name)
	for _, r := range e.reports {
		section.Blocks = append(section.Blocks, status(r), page.Violations(r.Run))
	}
	section.Blocks = append(section.Blocks, e.properties())
	return section
}

// partLinks leads to each run of an overview, including one that has no results yet.
func (e *entry) partLinks() doc.Properties {
	links := doc.Properties{Layout: doc.Inline}
	for i, part := range e.parts {
		link := doc.Property{Name: fmt.Sprintf("%d.", i+1), Value: part, Link: reportURL(e.name + "/" + part)}
		links.Items = append(links.Items, link)
	}
	return links
}

// properties identifies an entry that has a report.
func (e *entry) properties() doc.Properties {
	var completed, planned int
	for _, r := range e.reports {
		completed += r.Run.TrialsCompleted
		planned += r.Run.TrialsPlanned
	}
	first := e.reports[0].Run
	return doc.Properties{Layout: doc.Inline, Items: []doc.Property{
		{Name: "run", Value: e.name},
		{Name: "started", Value: phrase.Time(first.Started)},
		{Name: "trials", Value: fmt.Sprintf("%d of %d", completed, planned)},
		{Name: "commit", Value: report.ShortCommit(first.Environment)},
	}}
}

// status gives the progress of a run, or its conclusions once it has ended.
func status(r *report.Report) doc.Block {
	if r.Progress != nil {
		progress := page.Progress(r)
		progress.Title = "Running"
		return progress
	}
	var blocks []doc.Block
	for _, c := range r.Conclusions() {
		c.Reasons = nil
		blocks = append(blocks, doc.Conclusions{c})
	}
	if len(blocks) == 0 {
		blocks = doc.Paragraphs(page.NoResult)
	}
	return doc.InFull(append(blocks, page.Shortfalls(r))...)
}

// title names the experiment of a run, its targets and its events: "load on hashicorp: kill leader at 1s".
func title(r *report.Report) string {
	targets := r.ValuesOf(param.Target.Name)
	for i, target := range targets {
		targets[i] = cmp.Or(target, param.TargetRaftkv.Value)
	}
	events := xslices.Without(r.ValuesOf(param.Events.Name), "", "none")
	return phrase.Join(": ", r.Run.Experiment.Name+" on "+humanize.List(targets), humanize.ShortList(events, 1))
}
