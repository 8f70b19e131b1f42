package page

import (
	"path/filepath"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results/rundir"
)

// Parents returns the value of [doc.Document.Parents] for the page of a run: a link to the overview that the run
// is a part of, if any.
func Parents(r *report.Report) []doc.Link {
	if r.Dir == "" || !rundir.IsOverview(filepath.Join(r.Dir, "..")) {
		return nil
	}
	return []doc.Link{{Text: "Overview", URL: "../" + HTMLFile}}
}
