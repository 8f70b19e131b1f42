package study

import (
	"fmt"
	"slices"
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
	pilots     int             // the number of trials that had been recorded by then
	planned    time.Duration   // without the extra trials
	profiles   []time.Duration // for each trial that takes profiles and has not ended yet
	sustained  []time.Duration // for each trial of the sustained check
	batchStart time.Time       // of the current batch
}

// total returns the expected duration with the extra trials, rounded to seconds.
func (c clock) total() time.Duration {
	total := c.planned
	for _, d := range c.extras() {
		total += d
	}
	return total.Round(time.Second)
}

// extras returns the expected duration of each trial that follows the planned batches.
func (c clock) extras() []time.Duration { return slices.Concat(c.profiles, c.sustained) }

// Estimate returns the expected number of trials of the run and its duration, rounded to seconds. For
// a schedule that may end early, both are upper bounds.
func (r *Runner) Estimate() (trials int, duration time.Duration) {
	plan := r.Plan()
	return CountTrials(plan.Batches...) + len(plan.Profiles) + len(plan.Sustained), r.newClock(plan).total()
}

// newClock estimates the duration of a plan.
func (r *Runner) newClock(plan Plan) clock {
	return clock{
		began:     time.Now(),
		pilots:    len(r.Run.Trials),
		planned:   (r.Planner.CalibrationCost(plan.Calibration) + r.Planner.Cost(plan.Batches)).Round(time.Second),
		profiles:  plan.Profiles,
		sustained: plan.Sustained,
	}
}

// status extrapolates the time until the run ends from the completed trials. Until there are any, it
// uses the estimate.
func (r *Runner) status() Status {
	c := &r.clock
	done := len(r.Run.Trials)
	remaining := c.planned - time.Since(c.began)
	if done > c.pilots {
		perTrial := c.batchStart.Sub(c.began) / time.Duration(done-c.pilots)
		remaining = perTrial*time.Duration(r.Run.TrialsPlanned-done-len(c.extras())) - time.Since(c.batchStart)
	}
	for _, d := range c.extras() {
		remaining += d
	}
	return Status{Done: done, Planned: r.Run.TrialsPlanned, Remaining: max(0, remaining)}
}

// Reporter returns the Report function for a batch with the given number of jobs. It is for a
// schedule that calls the lab itself, and so knows best how far it has got.
func (r *Runner) Reporter(jobs int, status func() Status) func(lab.Activity) {
	var failed uint64
	return func(a lab.Activity) {
		failed += a.Interval.Errors
		r.observer.Show(&Progress{Status: status(), Activity: a, Running: jobs, Errors: failed})
	}
}

// Notify tells the user something at once.
func (r *Runner) Notify(message string) { r.observer.Notify(message) }

// reviseEstimate tells the user if the plan that follows calibration takes much more or less time than
// was announced.
func (r *Runner) reviseEstimate(plan Plan, announced time.Duration) {
	const (
		minChange         = 10 * time.Second
		minRelativeChange = 0.1
	)
	total := (time.Since(r.Run.Started) + r.clock.total()).Round(time.Second)
	change := (total - announced).Abs()
	if len(plan.Batches) > 0 && change >= minChange && change.Seconds() >= minRelativeChange*announced.Seconds() {
		reason := r.Planner.DescribeCalibration(plan.Calibration)
		r.Notify(fmt.Sprintf("%s, so the run will take about %v instead of %v", reason, total, announced))
	}
}
