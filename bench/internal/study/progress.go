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
	// Done is the number of trials that have ended, and Planned the number that is currently planned.
	Done, Planned int
	// Remaining is the estimated time until the run ends, or 0 if the run has outlasted its estimate.
	Remaining time.Duration
}

// clock holds the estimated duration of a plan. It only informs the user, and never decides what is
// measured.
type clock struct {
	began    time.Time       // when the plan was made
	planned  time.Duration   // without the profiles
	profiles []time.Duration // for each trial that takes profiles and has not ended yet

	// Progress is measured in the estimated costs of the batches, because these differ widely.
	cost      time.Duration // of all batches, without the profiles
	ended     time.Duration // of those that have ended
	completed time.Duration // ended, plus what is known to be done of the others
	updated   time.Time     // when completed was set
}

// advance records how much is done beyond the batches that have ended.
func (c *clock) advance(cost time.Duration) {
	c.completed = c.ended + cost
	c.updated = time.Now()
}

// endBatch records that a batch with the given cost has ended.
func (c *clock) endBatch(cost time.Duration) {
	c.ended += cost
	c.advance(0)
}

// remaining extrapolates the time until the run ends from the work that is done. Until there is any, it uses
// the estimate.
func (c *clock) remaining() time.Duration {
	remaining := c.planned - time.Since(c.began)
	if c.completed > 0 {
		slowdown := float64(c.updated.Sub(c.began)) / float64(c.completed)
		remaining = time.Duration(slowdown*float64(max(0, c.cost-c.completed))) - time.Since(c.updated)
	}
	for _, d := range c.profiles {
		remaining += d
	}
	return max(0, remaining)
}

// total returns the expected duration with the profiles, rounded to seconds.
func (c *clock) total() time.Duration {
	total := c.planned
	for _, d := range c.profiles {
		total += d
	}
	return max(time.Second, total.Round(time.Second))
}

// Estimate returns the expected number of trials of the run and its duration, rounded to seconds. For
// a schedule that may end early, both are upper bounds.
func (r *Runner) Estimate() (trials int, duration time.Duration) {
	plan := r.Plan()
	c := r.newClock(plan)
	return plan.countTrials() + len(plan.Profiles), c.total()
}

// newClock estimates the duration of a plan.
func (r *Runner) newClock(plan Plan) clock {
	c := clock{
		began:    time.Now(),
		planned:  r.Planner.Cost(plan.Batches).Round(time.Second),
		profiles: plan.Profiles,
	}
	for _, b := range plan.Batches {
		c.cost += r.Planner.Cost([]lab.Batch{b})
	}
	return c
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
		if a.Completed > 0 {
			r.clock.advance(a.Completed)
		}
		status := Status{Done: len(r.Run.Trials), Planned: r.Run.TrialsPlanned, Remaining: r.clock.remaining()}
		r.observer.Show(&Progress{Status: status, Activity: a, Running: jobs, Errors: failed})
	}
}
