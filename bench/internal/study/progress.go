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
	// Remaining is the estimated time until the run ends.
	Remaining time.Duration
}

// clock holds the estimated duration of a run.
type clock struct {
	planned    time.Duration   // without the extra trials
	profiles   []time.Duration // for each trial that takes profiles and has not ended yet
	sustained  []time.Duration // for each trial of the sustained check
	announced  time.Duration   // for the whole run, as the user has last been told
	batchStart time.Time       // of the current batch
}

// extras returns the expected duration of each trial that follows the planned batches.
func (c *clock) extras() []time.Duration { return slices.Concat(c.profiles, c.sustained) }

// Estimate returns the expected number of trials of the run and its duration, rounded to seconds. For
// a schedule that may end early, both are upper bounds.
func (s *Session) Estimate() (trials int, duration time.Duration) {
	plan := s.Plan()
	return CountTrials(plan.Batches...) + len(plan.Profiles) + len(plan.Sustained), s.Duration(plan)
}

// Duration returns the expected duration of a plan with its extra trials, rounded to seconds.
func (s *Session) Duration(plan Plan) time.Duration { return s.newClock(plan).announced }

// newClock estimates the duration of a plan.
func (s *Session) newClock(plan Plan) clock {
	c := clock{profiles: plan.Profiles, sustained: plan.Sustained}
	c.planned = s.Planner.Cost(plan.Batches).Round(time.Second)
	total := c.planned
	for _, d := range c.extras() {
		total += d
	}
	c.announced = total.Round(time.Second)
	return c
}

// TimeLeft returns what remains of the estimated duration, without the extra trials. It may be negative.
func (s *Session) TimeLeft() time.Duration { return s.clock.planned - time.Since(s.Run.Started) }

// status extrapolates the time until the run ends from the completed trials. Until there are any, it
// uses the estimate.
func (s *Session) status() Status {
	c := &s.clock
	done := len(s.Run.Trials)
	remaining := s.TimeLeft()
	if done > 0 {
		perTrial := max(0, c.batchStart.Sub(s.Run.Started)-s.Planner.PilotTime()) / time.Duration(done)
		remaining = perTrial*time.Duration(s.Run.TrialsPlanned-done-len(c.extras())) - time.Since(c.batchStart)
	}
	for _, d := range c.extras() {
		remaining += d
	}
	return Status{Done: done, Planned: s.Run.TrialsPlanned, Remaining: max(0, remaining)}
}

// Reporter returns the Report function for a batch with the given number of jobs. It is for a
// schedule that calls the lab itself, and so knows best how far it has got.
func (s *Session) Reporter(jobs int, status func() Status) func(lab.Activity) {
	var failed uint64
	return func(a lab.Activity) {
		failed += a.Interval.Errors
		s.observer.Show(&Progress{Status: status(), Activity: a, Running: jobs, Errors: failed})
	}
}

// Notify tells the user something at once.
func (s *Session) Notify(message string) { s.observer.Notify(message) }

// CostsChanged implements lab.Listener. It estimates the duration of the run again, and tells the user
// if the result is far from what was announced.
func (s *Session) CostsChanged(reason string) {
	const (
		minChange         = 10 * time.Second
		minRelativeChange = 0.1
	)
	if s.Refit != nil {
		s.Refit()
		s.Run.Experiment.DurationS = s.Experiment.Measure.Duration.Seconds()
	}
	c := &s.clock
	revised := s.newClock(s.Plan())
	c.planned = revised.planned
	if len(s.Run.Trials) == 0 { // later, the profiles may already be in progress
		c.profiles = revised.profiles
	}

	total := revised.announced
	change := (total - c.announced).Abs()
	if change >= minChange && change.Seconds() >= minRelativeChange*c.announced.Seconds() {
		s.Notify(fmt.Sprintf("%s, so the run will take about %v instead of %v", reason, total, c.announced))
		c.announced = total
	}
}
