package study

import (
	"runtime"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
)

// Observer follows a run. Its methods are never called concurrently, and a slow call delays the run.
type Observer interface {
	// Show is called at the start of each trial and after each interval.
	Show(p *Progress)
	// Notify receives messages that the user needs even if the run never produces a report.
	Notify(message string)
}

// Progress is a snapshot of a run.
type Progress struct {
	Status
	lab.Activity
	// Running is the number of trials in progress, which exceeds 1 if they are interleaved.
	Running int
	// Errors is the number of failed operations in these trials.
	Errors uint64
}

// Status says how far a run has got.
type Status struct {
	// Done is the number of trials that have ended, and Planned the number that is currently planned.
	Done, Planned int
	// Remaining is the estimated time until the run ends, or 0 if the run has outlasted its estimate
	// or has none yet.
	Remaining time.Duration
	// IsUnpredictable reports that the run began without an estimate; see [Runner.Estimate].
	IsUnpredictable bool
}

// clock holds the estimated duration of a plan. It only informs the user, and never decides what is
// measured.
type clock struct {
	began      time.Time       // when the plan was made
	planned    time.Duration   // without the profiles
	profiles   []time.Duration // for each trial that takes profiles and has not ended yet
	batchStart time.Time       // of the current batch
}

// total returns the expected duration with the profiles, rounded to seconds.
func (c clock) total() time.Duration {
	total := c.planned
	for _, d := range c.profiles {
		total += d
	}
	return total.Round(time.Second)
}

// Estimate returns the expected number of trials of the run and its duration, rounded to seconds. For
// a schedule that may end early, both are upper bounds. The duration is 0 if any trial is simulated,
// because the time for that depends on the throughput that is yet to be measured.
func (r *Runner) Estimate() (trials int, duration time.Duration) {
	plan := r.Plan()
	trials = plan.countTrials() + len(plan.Profiles)
	if r.simulates() {
		return trials, 0
	}
	return trials, r.newClock(plan).total()
}

func (r *Runner) simulates() bool { return slices.ContainsFunc(r.Matrix.Measured(), isSimulated) }

func isSimulated(v *experiment.Variant) bool { return v.Settings.IsSimulated() }

// newClock estimates the duration of a plan.
func (r *Runner) newClock(plan Plan) clock {
	return clock{
		began:    time.Now(),
		planned:  r.Planner.Cost(plan.Batches).Round(time.Second),
		profiles: plan.Profiles,
	}
}

// status extrapolates the time until the run ends from the completed trials. Until there are any, it
// uses the estimate.
func (r *Runner) status() Status {
	c := &r.clock
	done := len(r.Run.Trials)
	status := Status{Done: done, Planned: r.Run.TrialsPlanned, IsUnpredictable: r.simulates()}
	// Simulated variants differ widely in their cost, and each core has a trial that is partly done.
	if status.IsUnpredictable && done < max(len(r.Matrix.Variants), 2*runtime.GOMAXPROCS(0)) {
		return status
	}
	remaining := c.planned - time.Since(c.began)
	if done > 0 {
		perTrial := c.batchStart.Sub(c.began) / time.Duration(done)
		remaining = perTrial*time.Duration(r.Run.TrialsPlanned-done-len(c.profiles)) - time.Since(c.batchStart)
	}
	for _, d := range c.profiles {
		remaining += d
	}
	status.Remaining = max(0, remaining)
	return status
}

// reporter returns the Report function for a batch with the given number of jobs.
func (r *Runner) reporter(jobs int) func(lab.Activity) {
	var failed uint64
	return func(a lab.Activity) {
		failed += a.Interval.Errors
		r.observer.Show(&Progress{Status: r.status(), Activity: a, Running: jobs, Errors: failed})
	}
}
