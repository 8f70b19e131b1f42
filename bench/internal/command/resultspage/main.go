// Command resultspage writes docs/results.md and its charts from the runs that scripts/results
// recorded. Run it with `make results-page`.
//
// The prose is in results.md.tmpl, which inserts the ordinary Markdown report of each run.
//
// The command fails unless all runs are complete and were measured on the same machine with the same
// clean commit, and no row exceeds its bandwidth by more than 1%. It names the runs that were disturbed,
// but still writes the page.
package main

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
)

//go:embed results.md.tmpl
var pageTemplate string

func main() {
	runs := flag.String("runs", "profiles/results", "`directory` that holds the runs")
	out := flag.String("out", "docs", "`directory` in which to write the page and images/")
	flag.Parse()
	disturbed, err := writePage(*runs, *out, pageTemplate)
	if err != nil {
		fmt.Fprintln(os.Stderr, "resultspage:", err)
		os.Exit(1)
	}
	fmt.Printf("Wrote results.md and its charts to %s\n", *out)
	if len(disturbed) > 0 {
		fmt.Println("These runs were disturbed. To repeat one, remove its directory and run make results again.")
	}
	for _, run := range disturbed {
		fmt.Println(" ", run)
	}
}

// writePage executes a template with the runs in runsDir, and writes results.md and its charts to
// outDir. It writes nothing if a run is missing or does not belong with the others. It returns a
// description of each run that was disturbed.
func writePage(runsDir, outDir, templateText string) (disturbed []string, err error) {
	runs := &runSet{dir: runsDir}
	var gallery doc.Gallery
	tmpl, err := template.New("results.md.tmpl").Funcs(template.FuncMap{
		"run":     runs.load,
		"machine": machineOf,
		"stores":  storesOf,
		"report":  func(r *report.Report) string { return embedReport(r, &gallery) },
	}).Parse(templateText)
	if err != nil {
		return nil, err
	}
	var text strings.Builder
	if err := tmpl.Execute(&text, nil); err != nil {
		return nil, err
	}
	return runs.disturbed(), page.SaveFiles(outDir, "results.md", text.String(), gallery.Files)
}

// embedReport returns the Markdown report of a run, less the titles of its sections, because the page has its own.
// The charts of the run NAME are images/results-NAME.svg, images/results-NAME-2.svg and so on.
func embedReport(r *report.Report, gallery *doc.Gallery) string {
	gallery.Path = func(string) string { return "images/results-" + filepath.Base(r.Dir) }
	d := page.Markdown(r)
	for i := range d.Sections {
		d.Sections[i].HideTitle = true
	}
	return doc.Markdown(gallery, slices.Concat(d.Preface, doc.Blocks(d.Sections))...)
}
