// Package report writes the report of a recorded run as text for the terminal, Markdown, Go code, or
// one HTML page that loads nothing.
//
//	d, err := report.Load("profiles/2026-01-31-quick-1f0c")
//	err = report.WriteText(os.Stdout, d) // or d.HTML
//	err = d.Save()                  // report.html in the run folder
//
// [View] serves all runs of a folder, with their profiles in pprof.
//
// All formats share the figures of columns.go, the tables of tables.go, and the sentences of
// bench/internal/analysis. page.gohtml lays out the HTML page: answers, tables, charts (chart.go) and
// warnings. A row of the table of variants opens to its details (variants.go). html/template escapes
// all names, so a run from elsewhere can't inject code.
package report

import (
	"errors"
	"io"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// HTMLFile is the report in a run folder.
const HTMLFile = "report.html"

// absent stands where there is no figure.
const absent = "–"

// Numbers and rates, times in nanoseconds and in seconds, fractions, and bytes.
var (
	count   = analysis.Count
	latency = analysis.Latency[float64]
	seconds = analysis.Seconds
	percent = analysis.Percent
	memory  = analysis.Memory
)

// Report is a run with its summary. Its methods only read it, so one Data may be
// rendered by several goroutines.
type Report struct {
	Dir     string // the run folder; empty for a run that is only in memory
	Run     *results.Run
	Summary analysis.Summary

	Progress [][2]string // the progress of a run that goes on; nil for others
}

// Load reads run.json of a run folder, also of an unfinished run.
func Load(dir string) (*Report, error) {
	now := results.ReadProgress(dir) // first, so that a run that ends now is read whole
	run, err := results.ReadRun(dir)
	if err != nil {
		return nil, err
	}
	if run.Complete {
		now = nil
	}
	return &Report{Dir: dir, Run: run, Summary: analysis.Summarize(run), Progress: now}, nil
}

// Save writes report.html and results.json into the run folder.
func (d *Report) Save() error {
	err := results.WriteFile(filepath.Join(d.Dir, HTMLFile), d.WriteHTML)
	answers := func(w io.Writer) error { return WriteJSON(w, []*Report{d}) }
	return errors.Join(err, results.WriteFile(filepath.Join(d.Dir, jsonFile), answers))
}

// variant finds a variant by its ID.
func (d *Report) variant(id string) *analysis.VariantSummary {
	i := slices.IndexFunc(d.Summary.Variants, func(v analysis.VariantSummary) bool { return v.Variant.ID == id })
	if i < 0 {
		return &analysis.VariantSummary{Variant: results.Variant{ID: id}}
	}
	return &d.Summary.Variants[i]
}
