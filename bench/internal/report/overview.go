package report

import (
	"errors"
	"io"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/results"
)

// Overview is the joint report of the three runs of `make bench`. A run is nil if it has no trial,
// as after an interruption. Its methods that write a report need at least one run.
type Overview struct {
	// Dir is the directory that holds the run directories.
	Dir string
	// Throughput measures throughput and latency under several loads.
	Throughput *Report
	// ChunkSize has the curves over the chunk size.
	ChunkSize *Report
	// Settings changes one setting at a time.
	Settings *Report
}

// Loader returns the report of the run in a directory.
type Loader func(dir string) (*Report, error)

// LoadOverview reads and analyzes the runs of the overview in dir, which may be incomplete. It
// returns the errors of [Load].
func LoadOverview(dir string, loadRun Loader) (*Overview, error) {
	var errs []error
	load := func(name string) *Report {
		path := filepath.Join(dir, name)
		if !isRegularFile(filepath.Join(path, results.RunFile)) {
			return nil
		}
		r, err := loadRun(path)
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
func (o *Overview) Reports() []*Report {
	return slices.DeleteFunc([]*Report{o.Throughput, o.ChunkSize, o.Settings}, func(r *Report) bool { return r == nil })
}

// Save writes report.html and results.json to the overview's directory. It attempts both files even
// if one fails.
func (o *Overview) Save() error {
	writeJSON := func(w io.Writer) error { return WriteJSON(w, o.Reports()) }
	return errors.Join(
		results.WriteFile(filepath.Join(o.Dir, HTMLFile), o.WriteHTML),
		results.WriteFile(filepath.Join(o.Dir, jsonFile), writeJSON),
	)
}

// WriteHTML writes the overview as one self-contained page without scripts, which links to the
// page of each run. If it fails, part of the page may have been written.
func (o *Overview) WriteHTML(w io.Writer) error {
	return templates.ExecuteTemplate(w, "overview.gohtml", o)
}
