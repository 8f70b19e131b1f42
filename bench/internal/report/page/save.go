package page

import (
	"cmp"
	"io"
	"path/filepath"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/results/rundir"
)

// HTMLFile is the name of the HTML report in a run directory.
const HTMLFile = "report.html"

// Save writes report.html and results.json to the run directory, replacing each file atomically.
// It attempts both files even if one fails, and returns the first error.
func Save(r *report.Report) error { return SaveJoint(r.Dir, Full(r), []*report.Report{r}) }

// SaveJoint is like [Save] for a page about several runs.
func SaveJoint(dir string, page doc.Document, reports []*report.Report) error {
	writeJSON := func(w io.Writer) error { return export.WriteJSON(w, reports) }
	return cmp.Or(
		rundir.WriteFile(filepath.Join(dir, HTMLFile), page.WriteHTML),
		rundir.WriteFile(filepath.Join(dir, export.JSONFile), writeJSON),
	)
}
