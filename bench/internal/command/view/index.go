package view

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/humanize"
)

// maxDetailedRuns is the number of runs that the index summarizes. It only links to older ones,
// because loading a run takes milliseconds.
const maxDetailedRuns = 20

// indexPage lists the runs in root that match a query, newest first.
func indexPage(root, query string) (doc.Document, error) {
	dirs, err := rundir.List(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return doc.Document{}, err
	}
	var sections []doc.Section
	var older []doc.Block
	for _, dir := range slices.Backward(dirs) {
		e := entry{name: filepath.Base(dir)}
		if parent := filepath.Dir(dir); parent != filepath.Clean(root) {
			e.overview = filepath.Base(parent)
			e.name = e.overview + "/" + e.name
		}
		if len(sections) == maxDetailedRuns {
			older = append(older, doc.Paragraph{Text: e.name, Link: reportURL(e.name), LinkText: e.name})
			continue
		}
		e.report, e.err = all.Load(dir)
		if e.matches(query) {
			sections = append(sections, e.section())
		}
	}
	if len(sections) == 0 {
		sections = append(sections, doc.Section{Blocks: noRuns(query)})
	}
	olderRuns := doc.Fold{Title: fmt.Sprintf("Older runs (%d)", len(older)), Blocks: older}
	return doc.Document{
		Name:     "raftlab runs",
		Preface:  []doc.Block{doc.Paragraph{Text: "raftlab", Tone: doc.Soft}},
		Title:    "Runs in " + root,
		Intro:    []doc.Block{doc.Search{Parameter: queryParameter, Query: query, Example: "etcd put"}},
		Sections: append(sections, doc.Section{Blocks: []doc.Block{olderRuns}}),
	}, nil
}

// noRuns says what to do about an empty index.
func noRuns(query string) []doc.Block {
	if query != "" {
		const showAll = "Show all runs"
		return []doc.Block{doc.Paragraph{Text: "No run matches this search. " + showAll, Link: "./", LinkText: showAll}}
	}
	return doc.Paragraphs(`There are no runs yet. Start one with "raftbench run".`)
}

// reportURL returns the link from the index to a report. It escapes # and ?, which would end the
// path.
func reportURL(name string) string {
	return "./runs/" + (&url.URL{Path: name}).EscapedPath() + "/" + page.HTMLFile
}

// entry is one run in the index. It has either a report or an error.
type entry struct {
	name     string // the slash-separated path below the root
	overview string // the name of the overview that the run belongs to, if any
	report   *report.Report
	err      error
}

// matches reports whether every word of the query occurs in the run's name, question, workload,
// conclusions or failures, ignoring case.
func (e *entry) matches(query string) bool {
	fields := []string{e.name}
	if r := e.report; e.err != nil {
		fields = append(fields, e.err.Error())
	} else {
		fields = append(fields, workload(r), r.Run.Experiment.Name, r.Run.Experiment.Question)
		for _, c := range r.Conclusions() {
			fields = append(fields, c.String())
		}
		fields = append(fields, r.Findings.Failures...)
	}
	text := strings.ToLower(strings.Join(fields, " "))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// section summarizes the run, and links to its report.
func (e *entry) section() doc.Section {
	if e.err != nil {
		note := doc.Note{Severity: doc.Alert, Label: "This run cannot be read.", Text: e.err.Error()}
		return doc.Section{Title: e.name, Blocks: []doc.Block{note}}
	}
	run := e.report.Run
	properties := []doc.Property{{Name: "run", Value: e.name}}
	if e.overview != "" {
		link := doc.Property{Name: "part of", Value: "an overview", Link: reportURL(e.overview)}
		properties = append(properties, link)
	}
	properties = append(properties,
		doc.Property{Name: "started", Value: phrase.Time(run.Started)},
		doc.Property{Name: "trials", Value: fmt.Sprintf("%d of %d", run.TrialsCompleted, run.TrialsPlanned)},
		doc.Property{Name: "commit", Value: report.ShortCommit(run.Environment)},
	)
	return doc.Section{
		Title:    run.Experiment.Name,
		Subtitle: workload(e.report),
		Link:     reportURL(e.name),
		Blocks: []doc.Block{
			doc.Paragraph{Text: run.Experiment.Question},
			page.SimulationBanner(e.report),
			status(e.report),
			doc.Properties{Layout: doc.Inline, Items: properties},
		},
	}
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

// workload summarizes what a run measured: its targets, and the settings that they share.
func workload(r *report.Report) string {
	targets := r.ValuesOf(param.Target.Name)
	for i, target := range targets {
		targets[i] = cmp.Or(target, param.TargetRaftkv.Value)
	}
	return phrase.Join(", ", humanize.List(targets), report.FixedSettings(r).Without(param.Target.Name).Flags())
}
