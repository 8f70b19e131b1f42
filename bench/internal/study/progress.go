package study

import (
	"time"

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
	// Remaining is the estimated time until the run ends, or 0 if the run has outlasted its estimate.
	Remaining time.Duration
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
// a schedule that may end early, both are upper bounds.
func (r *Runner) Estimate() (trials int, duration time.Duration) {
	plan := r.Plan()
	return plan.countTrials() + len(plan.Profiles), r.newClock(plan).total()
}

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
	remaining := c.planned - time.Since(c.began)
	if done > 0 {
		perTrial := c.batchStart.Sub(c.began) / time.Duration(done)
		remaining = perTrial*time.Duration(r.Run.TrialsPlanned-done-len(c.profiles)) - time.Since(c.batchStart)
	}
	for _, d := range c.profiles {
		remaining += d
	}
	return Status{Done: done, Planned: r.Run.TrialsPlanned, Remaining: max(0, remaining)}
}

// reporter returns the Report function for a batch with the given number of jobs.
func (r *Runner) reporter(jobs int) func(lab.Activity) {
	var failed uint64
	return func(a lab.Activity) {
		failed += a.Interval.Errors
		r.observer.Show(&Progress{Status: r.status(), Activity: a, Running: jobs, Errors: failed})
	}
}
