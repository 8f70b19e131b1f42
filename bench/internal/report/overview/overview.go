// Package overview reports on the three runs of `make bench` together.
//
// Its page selects sections from the reports of the runs. Its tables are terser than theirs,
// because all of them have to fit on one screen.
package overview

import (
	"errors"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
)

// Overview is the joint report of the three runs of `make bench`. A run is nil if it has no trial,
// as after an interruption. Its documents need at least one run.
type Overview struct {
	// Dir is the directory that holds the run directories.
	Dir string
	// Throughput measures throughput and latency under several loads.
	Throughput *report.Report
	// ChunkSize has the curves over the chunk size.
	ChunkSize *report.Report
	// Settings changes one setting at a time.
	Settings *report.Report
}

// Load reads and analyzes the runs of the overview in dir, which may be incomplete. It returns the
// errors of [all.Load], to which it passes targets.
func Load(dir string, targets *driver.Registry) (*Overview, error) {
	var errs []error
	load := func(name string) *report.Report {
		path := filepath.Join(dir, name)
		if !results.IsRun(path) {
			return nil
		}
		r, err := all.Load(path, targets)
		if err != nil || r.Run.TrialsCompleted == 0 {
			errs = append(errs, err)
			return nil
		}
		return r
	}
	o := &Overview{
		Dir:        dir,
		Throughput: load(results.OverviewThroughput),
		ChunkSize:  load(results.OverviewChunkSize),
		Settings:   load(results.OverviewSettings),
	}
	return o, errors.Join(errs...)
}

// Reports returns the runs that are not nil.
func (o *Overview) Reports() []*report.Report {
	reports := []*report.Report{o.Throughput, o.ChunkSize, o.Settings}
	return slices.DeleteFunc(reports, func(r *report.Report) bool { return r == nil })
}

// Save writes report.html and results.json to the overview's directory. It attempts both files even
// if one fails.
func (o *Overview) Save() error { return report.Save(o.Dir, o.Page(), o.Reports()) }
