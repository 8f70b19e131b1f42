package runner

import (
	"fmt"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// Progress is a snapshot of a running experiment.
type Progress struct {
	// First and Last are the numbers of the trials in progress, counted from 1. They differ if
	// trials are interleaved.
	First, Last int
	// Trials is the number of trials that are currently planned for the whole run.
	Trials int
	// Variant is the variant under load.
	Variant *results.Variant
	// Kind is the kind of the trial, such as results.TrialMeasured.
	Kind string
	// Rate is the offered load that an SLO search is trying, in operations per second, or 0.
	Rate float64
	// Interval is the most recent interval. It is zero at the start of a trial.
	Interval load.Interval
	// Errors is the number of failed operations in the trials in progress.
	Errors uint64
	// Remaining is the estimated time until the run ends.
	Remaining time.Duration
	// Keys is set while a trial loads or deletes its keys. Interval then counts keys.
	Keys *KeyProgress
}

// KeyProgress is the progress of loading or deleting a trial's keys.
type KeyProgress struct {
	// Action is "loading" or "deleting".
	Action string
	// Done and Total are numbers of keys.
	Done, Total int
	// Elapsed is the time since the action started.
	Elapsed time.Duration
}

// String formats the progress like "1.2M of 10M".
func (k *KeyProgress) String() string {
	return humanize.Count(float64(k.Done)) + " of " + humanize.Count(float64(k.Total))
}

// keyProgressReporter returns an interval callback that reports the progress of loading or
// deleting total keys.
func (t *trial) keyProgressReporter(action string, total int) func(load.Interval) {
	done := 0
	return func(iv load.Interval) {
		done += int(iv.Operations)
		keys := &KeyProgress{Action: action, Done: done, Total: total, Elapsed: iv.Offset + iv.Length}
		t.runner.reportProgress(t.job, iv, keys)
	}
}

// reportInterval reports an interval of a trial's load.
func (r *runner) reportInterval(j job, iv load.Interval) { r.reportProgress(j, iv, nil) }

func (r *runner) reportProgress(j job, iv load.Interval, keys *KeyProgress) {
	if r.Progress == nil {
		return
	}
	r.groupErrors += iv.Errors

	done := len(r.run.Trials)
	r.Progress(&Progress{
		First:     done + 1,
		Last:      done + len(r.group),
		Trials:    r.run.TrialsPlanned,
		Variant:   &r.run.Variants[j.variant],
		Kind:      j.kind,
		Rate:      j.rate,
		Interval:  iv,
		Errors:    r.groupErrors,
		Remaining: r.remainingTime(),
		Keys:      keys,
	})
}

// remainingTime extrapolates the time until the run ends from the completed trials. Until there are
// any, it uses the estimate.
func (r *runner) remainingTime() time.Duration {
	remaining := r.plannedDuration - time.Since(r.run.Started)
	if done := len(r.run.Trials); done > 0 {
		perTrial := max(0, r.groupStart.Sub(r.run.Started)-r.pilotTime) / time.Duration(done)
		remaining = perTrial*time.Duration(r.run.TrialsPlanned-done-len(r.pendingProfiles)) - time.Since(r.groupStart)
	}
	for _, d := range r.pendingProfiles {
		remaining += d
	}
	return max(0, remaining)
}

// reviseEstimate estimates the duration of the run again after a finding, which reason describes. It
// tells the user if the result is far from what was announced.
func (r *runner) reviseEstimate(reason string) {
	const (
		minChange         = 10 * time.Second
		minRelativeChange = 0.1
	)
	if r.stage != nil { // a search keeps to its budget
		return
	}
	if r.fitsWindow && len(r.run.Trials) == 0 {
		r.fitWindow()
		r.run.Experiment.DurationS = r.Experiment.Measure.Duration.Seconds()
	}
	_, r.plannedDuration = estimate(&r.Options)
	if len(r.run.Trials) == 0 { // later, the profiling trials may already be in progress
		r.pendingProfiles = r.estimateProfiles()
	}
	_, total := Estimate(r.Options)
	change := (total - r.announcedDuration).Abs()
	if change >= minChange && change.Seconds() >= minRelativeChange*r.announcedDuration.Seconds() {
		r.Notify(fmt.Sprintf("%s, so the run will take about %v instead of %v", reason, total, r.announcedDuration))
		r.announcedDuration = total
	}
}
