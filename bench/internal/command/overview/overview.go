// Package overview reports on the runs of `make bench` together.
//
// Each run has a section with the conclusion of its own report, which says what to choose.
// Nothing here is particular to one experiment: its labels, exceptions and reasons are in its YAML.
package overview

import (
	"cmp"
	"iter"
	"os"
	"path/filepath"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
)

// Overview is the joint report of the [Parts] of `make bench`. Its documents need at least one run.
type Overview struct {
	// Dir is the directory that holds the run directories.
	Dir string
	// Plan lists the parts that were to be measured or skipped.
	Plan []rundir.OverviewPart
	// Runs holds the runs that have a trial, by the ID of their part.
	Runs map[string]*report.Report
}

// Load reads and analyzes the runs of the overview in dir, which may be incomplete. It returns the
// first error of [all.Load].
func Load(dir string) (*Overview, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	runs := map[string]*report.Report{}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if !rundir.IsRun(path) {
			continue
		}
		r, err := all.Load(path)
		if err != nil {
			return nil, err
		}
		if r.Run.TrialsCompleted > 0 {
			runs[entry.Name()] = r
		}
	}

	// The plan has no schema of its own, so it is read after that of the runs has been checked.
	plan, err := rundir.ReadOverviewParts(dir)
	if err != nil {
		return nil, err
	}
	return &Overview{Dir: dir, Plan: plan, Runs: runs}, nil
}

// Reports returns the runs in the order of their parts.
func (o *Overview) Reports() []*report.Report {
	var reports []*report.Report
	for _, r := range o.measuredParts() {
		reports = append(reports, r)
	}
	return reports
}

// measuredParts yields the runs in order, each with the index of its part in the plan.
func (o *Overview) measuredParts() iter.Seq2[int, *report.Report] {
	return func(yield func(int, *report.Report) bool) {
		for i, part := range o.Plan {
			if r := o.Runs[part.Dir]; r != nil && !yield(i, r) {
				return
			}
		}
	}
}

// Save writes report.html, results.json, and report.md with the charts of each part to the overview's directory. It
// attempts each format even if one fails.
func (o *Overview) Save() error {
	return cmp.Or(page.SaveJoint(o.Dir, o.Page(), o.Reports()), page.SaveMarkdown(o.Dir, o.Markdown()))
}
