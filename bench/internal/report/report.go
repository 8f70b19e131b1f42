// Package report presents one recorded run: as a [doc.Document] for the terminal, Markdown and HTML,
// or as JSON or CSV.
//
//	r, err := all.Load("profiles/2026-01-31-quick-1f0c")
//	...
//	err = report.Digest(r).WriteText(os.Stdout)
//	...
//	err = r.Save() // writes report.html and results.json to the run directory
//
// A [Report] is plain data: the run, its analysis, the judge's answer, and the [Findings] of its study.
// This package never asks which study that was, and never compares variants itself.
//
// Each section of the document is one function that returns a [doc.Section], and layout.go has the
// list that arranges them. To add a section, write its function and add it to that list. It then
// appears in every format, unless its Detail restricts it to the page or to the brief report.
//
// Package phrase words single values. Settings are written as name=value, and changes as benchstat
// writes them: -86%, 2.3x, [-88%, -85%]. A run may come from an untrusted source, but sections need
// not escape anything, because the renderers do.
package report

import (
	"cmp"
	"io"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// HTMLFile is the name of the HTML report in a run directory.
const HTMLFile = "report.html"

// Report is a run together with its analysis. Rendering does not modify it, so several goroutines
// may render one Report concurrently.
type Report struct {
	// Dir is the run directory. It is empty for a run that exists only in memory.
	Dir string
	// Run is the recorded run.
	Run *results.Run
	// Summary has the metrics and the warnings of Run.
	Summary analysis.Summary
	// Answer says how its variants compare, and what follows from that.
	Answer judge.Answer
	// Findings is how the run's study words both.
	Findings Findings
	// Progress holds name-value pairs that describe a run in progress. It is nil for other runs.
	Progress [][2]string
}

// Save writes report.html and results.json to the run directory, replacing each file atomically.
// It attempts both files even if one fails, and returns the first error.
func (r *Report) Save() error { return Save(r.Dir, Page(r), []*Report{r}) }

// Save is like [Report.Save] for a page about several runs.
func Save(dir string, page doc.Document, reports []*Report) error {
	writeJSON := func(w io.Writer) error { return WriteJSON(w, reports) }
	return cmp.Or(
		results.WriteFile(filepath.Join(dir, HTMLFile), page.WriteHTML),
		results.WriteFile(filepath.Join(dir, jsonFile), writeJSON),
	)
}

// Variant returns the summary of the variant with the given ID, or an empty one if there is none.
func (r *Report) Variant(id string) *analysis.VariantSummary { return r.Summary.Variant(id) }

// ResultOf returns the result that has the variant with the given ID, or an empty one if there is none.
func (r *Report) ResultOf(id string) *judge.Result { return r.Answer.ResultOf(id) }

// ComparisonOf returns the comparison of a variant with its baseline, or that of an A/A control with its
// original. It returns an empty one if there is none.
func (r *Report) ComparisonOf(id string) *analysis.Comparison {
	if i := slices.IndexFunc(r.Summary.Controls, func(c analysis.Comparison) bool { return c.Variant == id }); i >= 0 {
		return &r.Summary.Controls[i]
	}
	return cmp.Or(r.Answer.Row(id).Comparison, &analysis.Comparison{})
}

// PrimaryValue formats a variant's value for the metric of a result, such as "12.3k ops/s".
func (r *Report) PrimaryValue(result *judge.Result, id string) string {
	return phrase.Metric(result.Metric, r.Variant(id).Metrics[result.Metric])
}
