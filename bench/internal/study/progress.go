package study

import (
	"time"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/load"
)

// Observer follows a run. Its methods are never called concurrently, and a slow call delays the run.
type Observer interface {
	// Show is called at the start of each trial, after each interval, and between simulated intervals.
	Show(p *Progress)
	// Notify receives messages that the user needs even if the run never produces a report.
	Notify(message string)
}

// Progress is a snapshot of a run.
type Progress struct {
	Status
	// Activity repeats the latest Interval of the load if Interim is set.
	lab.Activity
	// Running is the number of trials in progress, which exceeds 1 if they are interleaved.
	Running int
	// Errors is the number of failed operations in these trials.
	Errors uint64
}

// Status says how far a run has got.
type Status struct {
	// Done is the number of trials that have ended, and Planned the number that is currently planned,
	// or 0 if that is unknown.
	Done, Planned int
	// Remaining is the estimated time until the run ends, or 0 if that is unknown.
	Remaining time.Duration
}

// reporter returns the Report function for a batch with the given number of jobs.
func (r *Runner) reporter(jobs int) func(lab.Activity) {
	var failed uint64
	var latest load.Interval
	return func(a lab.Activity) {
		failed += a.Interval.Errors
		if a.Interim != nil {
			a.Interval = latest
		}
		latest = a.Interval
		r.clock.observe(a)
		status := Status{Done: len(r.Run.Trials), Planned: r.Run.TrialsPlanned, Remaining: r.clock.remaining()}
		r.observer.Show(&Progress{Status: status, Activity: a, Running: jobs, Errors: failed})
	}
}
