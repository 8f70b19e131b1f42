package lab

import (
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/profile"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// Job asks for one trial.
type Job struct {
	// Variant is the configuration to measure. The lab corrects its Config where the servers or the
	// load turn out to differ from it.
	Variant *experiment.Variant
	// Kind and Repetition are recorded in the trial. Each repetition has different keys and values.
	Kind       string
	Repetition int
	// Baseline is the ID of the baseline of the variant's group, if that has one.
	Baseline string
	// Focus says what the trial is about.
	Focus results.Focus
	// Profile, if not nil, makes the trial take profiles. Its window replaces that of the batch.
	Profile *profile.Options
	// RecordingBudget, if not 0, makes the trial record a stretch of its messages. It is the number of
	// events for each node; see [Planner.RecordingBudget].
	RecordingBudget int
	// Failure, if not empty, is a problem that makes the trial pointless. The trial is recorded as
	// having failed with it, and no cluster is started.
	Failure string
}

// Batch is a set of trials that are measured together. The lab measures it as it is, and never
// changes it.
type Batch struct {
	// Jobs must not be empty. Several jobs require a Slicing other than Whole; see [Planner.Split].
	Jobs []Job
	// Next lists the jobs that are expected to follow, with the same context, Window, Policy and Seed. The
	// lab may begin simulated ones early.
	Next []Job

	// Window is the time for which each trial is measured, unless slow operations extend it.
	Window time.Duration
	// Slicing says how the windows are divided. A batch with a single job is measured in one piece.
	Slicing Slicing
	// Policy holds the remaining choices, which are usually the same for a whole run.
	Policy Policy

	// Seed determines the operations of the load, together with the repetition of a job.
	Seed uint64
	// Position determines the order of the slices, together with Seed. It should differ between
	// batches, as the number of earlier trials does.
	Position int
	// Attempt is the number of times that the same jobs have been measured before.
	Attempt int

	// Report, if not nil, is called at the start of each trial and after each interval. Calls never
	// overlap, and a slow call delays the trial. The keys of an external store may be deleted after
	// Measure has returned, which is reported too.
	Report func(Activity) `json:"-"`
}

// Slicing says how the trials of a batch share the machine.
type Slicing int

const (
	// Whole gives a trial one uninterrupted window.
	Whole Slicing = iota
	// Long interleaves the trials in slices of typically 20 response times.
	Long
	// Short spends most of the time in slices of 6 response times, which give the most precise ratios
	// to the baseline. It requires variants that all have the same load.
	Short
)

// usesShortSlices reports whether the batch is measured in short slices.
func (b *Batch) usesShortSlices() bool { return len(b.Jobs) > 1 && b.Slicing == Short }

// Activity is what a trial is doing.
type Activity struct {
	// Job is the job of the trial.
	Job Job
	// Interval is the most recent interval of its load. It is zero at the start of a trial.
	Interval load.Interval
	// Keys is set while the trial loads or deletes its keys. Interval then counts keys.
	Keys *KeyProgress
	// Interim is set instead of Interval in the reports that a simulated trial makes between its intervals.
	Interim *Interim
}

// Interim is the state of a trial between two intervals.
type Interim struct {
	// Throughput is the recent number of operations or keys per virtual second.
	Throughput float64
	// Fraction is the part of the expected warm-up and window that has passed, from 0 to 1.
	Fraction float64
	// Elapsed is the real time that this part has taken.
	Elapsed time.Duration
}

const actionLoading = "loading"

// KeyProgress is the progress of loading or deleting a trial's keys.
type KeyProgress struct {
	// Action is "loading" or "deleting".
	Action string
	// Done and Total are numbers of keys.
	Done, Total int
	// Elapsed is the real time since the action started, or since the child process did.
	Elapsed time.Duration
}

// String formats the progress like "1.2M of 10M".
func (k *KeyProgress) String() string {
	return humanize.Count(float64(k.Done)) + " of " + humanize.Count(float64(k.Total))
}
