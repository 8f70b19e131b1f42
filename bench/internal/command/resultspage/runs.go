package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/humanize"
)

// runSet loads the runs of a page, and checks that they belong together.
type runSet struct {
	dir     string
	reports []*report.Report
}

// load returns the run in the subdirectory with the given name.
func (s *runSet) load(name string) (*report.Report, error) {
	dir := filepath.Join(s.dir, name)
	if i := slices.IndexFunc(s.reports, func(r *report.Report) bool { return r.Dir == dir }); i >= 0 {
		return s.reports[i], nil
	}
	r, err := all.Load(dir)
	if err != nil {
		return nil, fmt.Errorf("%w; record it with make results", err)
	}
	if err := cmp.Or(s.check(r.Run), checkHardware(r)); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	s.reports = append(s.reports, r)
	return r, nil
}

// check returns an error if a run cannot be published along with those loaded so far.
func (s *runSet) check(run *results.Run) error {
	env := run.Environment
	switch {
	case !run.Complete:
		return fmt.Errorf("the run is incomplete, with %d of %d trials", run.TrialsCompleted, run.TrialsPlanned)
	case env.Dirty != "false":
		return fmt.Errorf("the build may have had uncommitted changes (dirty=%s)", env.Dirty)
	case len(s.reports) == 0:
		return nil
	}
	first := s.reports[0]
	if want := first.Run.Environment.Commit; env.Commit != want {
		return fmt.Errorf("the run measured commit %s, but %s measured %s", env.Commit, first.Dir, want)
	}
	if got, want := machineOf(run), machineOf(first.Run); got != want {
		return fmt.Errorf("the run was measured on %v, but %s on %v", got, first.Dir, want)
	}
	return nil
}

// lacksTrials reports whether some variant that did not fail has fewer valid trials than planned.
func lacksTrials(r *report.Report) bool {
	return slices.ContainsFunc(allRows(groupsOf(r)), func(row variantRow) bool {
		return !row.Failed && row.Trials < r.Run.Experiment.Repetitions
	})
}

// disturbed describes each of the runs loaded so far that should be repeated. The criteria do not
// depend on the results, because repeating a run for its result would bias the page.
func (s *runSet) disturbed() []string {
	var runs []string
	for _, r := range s.reports {
		switch {
		case lacksTrials(r):
			runs = append(runs, r.Dir+" has fewer valid trials than planned")
		case r.Run.Noisy():
			runs = append(runs, fmt.Sprintf("%s lost %s of the CPU time to other programs or virtual machines",
				r.Dir, humanize.Percent(r.Run.BackgroundCPU)))
		}
	}
	return runs
}

// machine describes the hardware and the system software of a run.
type machine struct {
	CPU, Memory, System, Go string
	Cores                   int
}

func machineOf(run *results.Run) machine {
	env := run.Environment
	return machine{
		CPU:    env.CPU,
		Cores:  env.Cores,
		Memory: humanize.Bytes(float64(env.MemoryBytes)),
		System: env.OS + "/" + env.Arch + ", kernel " + env.Kernel,
		Go:     env.Go,
	}
}

// provenance says where, when and what the runs measured.
type provenance struct {
	machine
	Commit, Date string
	// Stores lists the versions of the other stores.
	Stores string
}

// provenance describes the runs loaded so far, of which there must be at least one.
func (s *runSet) provenance() provenance {
	first := s.reports[0].Run
	var stores []string
	for _, r := range s.reports {
		for server := range strings.SplitSeq(r.Run.Environment.ServerInfo, ", ") {
			if server != "" && !strings.HasPrefix(server, first.Environment.Commit) {
				stores = append(stores, server)
			}
		}
	}
	slices.Sort(stores)
	return provenance{
		machine: machineOf(first),
		Commit:  first.Environment.Commit,
		Date:    first.Started.UTC().Format("January 2, 2006"),
		Stores:  strings.Join(slices.Compact(stores), ", "),
	}
}
