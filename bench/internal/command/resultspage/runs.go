package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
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
	r, err := all.Load(dir)
	if err != nil {
		return nil, fmt.Errorf("%w; record it with make results", err)
	}
	if err := cmp.Or(s.check(r), checkHardware(r)); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	s.reports = append(s.reports, r)
	return r, nil
}

// check returns an error if a run cannot be published along with those loaded so far.
func (s *runSet) check(r *report.Report) error {
	run := r.Run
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
	if got, want := machineOf(r), machineOf(first); got != want {
		return fmt.Errorf("the run was measured on %s, but %s on %s", got, first.Dir, want)
	}
	return nil
}

// lacksTrials reports whether some variant that worked has fewer valid trials than planned.
func lacksTrials(r *report.Report) bool {
	return slices.ContainsFunc(report.WorkingVariants(r), func(v *answer.VariantSummary) bool {
		return v.Trials < r.Run.Experiment.Repetitions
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

// machineOf describes the hardware and the system software of a run.
func machineOf(r *report.Report) string {
	env := r.Run.Environment
	return fmt.Sprintf("%d cores (%s, %s, %s/%s, kernel %s, %s)",
		env.Cores, env.CPU, humanize.Bytes(float64(env.MemoryBytes)), env.OS, env.Arch, env.Kernel, env.Go)
}

// storesOf lists the versions of the stores other than raftkv that a run measured.
func storesOf(r *report.Report) string {
	env := r.Run.Environment
	isRaftkv := func(server string) bool { return strings.HasPrefix(server, env.Commit) }
	stores := slices.DeleteFunc(strings.Split(env.ServerInfo, ", "), isRaftkv)
	slices.Sort(stores)
	return strings.Join(slices.Compact(stores), ", ")
}
