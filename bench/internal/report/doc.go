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
