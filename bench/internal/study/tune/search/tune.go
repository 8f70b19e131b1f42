// Package search searches for the configuration with the best score, and confirms its gain over the
// starting point on fresh clusters. It does no I/O and reads no clock: a [Measurer] runs the
// clusters and reports the time that it spent. docs/tuning-method.md describes the method.
package search

import (
	"context"
	"fmt"
	"time"

	"raftlab/bench/internal/stats"
)

// Setting is a setting that the search may change.
type Setting struct {
	// Name identifies the setting in errors.
	Name string
	// Values are the candidate values. Values[0] is the starting value.
	Values []string
}

// Config holds, for each setting of a [Space], an index into its values. The starting point is
// all zeros.
type Config []int

// Space is the set of configurations to search.
type Space struct {
	// Settings are the settings that the search may change.
	Settings []Setting
	// Valid rejects impossible combinations, and those in which a change has no effect. It must be
	// cheap, since it is called thousands of times. If it is nil, all combinations are valid.
	Valid func(Config) bool
	// Hints are configurations that are likely to be good, such as the target's defaults. They are
	// measured first. Hints that are invalid or equal to the starting point are ignored.
	Hints []Config
}

// Options control a search.
type Options struct {
	// Budget is the total time that the measurer should spend. If a stage ends so late that the rest
	// does not hold the shortest confirmation, the search exceeds the budget to complete it.
	Budget time.Duration
	// Seed determines all random choices.
	Seed uint64
	// MaxClusters is the largest number of configurations in a [Stage]. It must be at least 4. The
	// default is 16.
	MaxClusters int
	// ClusterOverhead is a first guess of the time that each cluster of a stage costs apart from
	// being measured: start, warm-up, verification and shutdown. The search replaces the guess with
	// what the measurer reports in [Outcome].
	ClusterOverhead time.Duration
	// MinMeasurement is the shortest time for which it makes sense to measure a cluster. A measurer
	// that cannot interleave clusters sets it to the length of one trial. The default is 250 ms.
	MinMeasurement time.Duration
}

// StageKind says what a [Stage] is for.
type StageKind string

// The kinds of stages. A search usually has several stages of each kind, and may return to
// screening when it has found a much better configuration.
const (
	// Screen measures hints and single changes.
	Screen StageKind = "screen"
	// Mix measures combinations of the changes that survived screening.
	Mix StageKind = "mix"
	// Race measures the most promising configurations.
	Race StageKind = "race"
	// Prune measures the winner without some of its changes.
	Prune StageKind = "prune"
	// Confirm measures the winner beside the starting point, and nothing else.
	Confirm StageKind = "confirm"
)

// Stage is a group of clusters to measure side by side. Scores are compared only within a stage.
type Stage struct {
	// Kind says what the stage is for.
	Kind StageKind
	// Configs has one element for each fresh cluster, and may contain duplicates. The order is
	// randomized, and a measurer that cannot interleave should keep to it.
	Configs []Config
	// Measurement is the time for which to measure each cluster, summed over its time slices. It is
	// at least [Options.MinMeasurement].
	Measurement time.Duration
}

// Measurement is the result of one cluster.
type Measurement struct {
	// Score is the natural logarithm of a quantity for which higher is better, such as log(ops/s)
	// or -log(p99). It must be finite unless Failure is set.
	Score float64
	// Failure is set if the cluster did not start, returned errors or lost a write. It excludes the
	// configuration from the search.
	Failure error
	// Unsafe marks a Failure that broke a guarantee, such as a lost write. That may be rare, so a
	// cluster that passes clears no change: all settings that the configuration changes keep their
	// starting values from then on.
	Unsafe bool
}

// Outcome is the result of a [Stage].
type Outcome struct {
	// Measurements has one element for each element of [Stage.Configs].
	Measurements []Measurement
	// Elapsed is the time that the stage took.
	Elapsed time.Duration
	// Overhead is the part of Elapsed in which no cluster was being measured.
	Overhead time.Duration
}

// Measurer measures configurations.
type Measurer interface {
	// Measure starts a fresh cluster for each configuration of the stage, measures the clusters,
	// interleaved in time slices if it can, and stops them. It must not modify the configurations.
	// An error ends the search; the failure of a cluster belongs in its [Measurement].
	Measure(ctx context.Context, stage Stage) (Outcome, error)
}

// Verdict says how a search ended.
type Verdict string

// The verdicts of a search.
const (
	// Improved means that the confirmation found a significant gain.
	Improved Verdict = "improved"
	// NothingBetter means that no gain was confirmed, or only a marginal one that the search
	// contradicts. See [Result.MaxGain].
	NothingBetter Verdict = "nothing-better"
	// Unconfirmed means that the search was interrupted, or that a candidate failed in its
	// confirmation and left no time for the next one.
	Unconfirmed Verdict = "unconfirmed"
)

// Failure is a configuration that was excluded because one of its clusters failed.
type Failure struct {
	// Config is the configuration of the cluster.
	Config Config
	// Err is the [Measurement.Failure] of the cluster.
	Err error
}

// Result is the result of a search. Gains are ratios to the starting point of the quantity whose
// logarithm is the score, so that 1.25 means 25% more throughput, or a p99 that is 20% lower.
type Result struct {
	// Verdict says how the search ended.
	Verdict Verdict
	// Advice is the configuration to use. It is the starting point unless the verdict is Improved.
	Advice Config
	// Candidate is the best configuration that the search found. It is the starting point if the
	// search ended before anything else looked better, or if everything else failed.
	Candidate Config
	// Gain is the gain of Candidate with its 95% confidence interval, computed from the stages of
	// kind Confirm alone. If the verdict is Unconfirmed, it is the search's own estimate, which is
	// optimistic and has no interval.
	Gain stats.Estimate
	// MaxGain is set if the verdict is NothingBetter: a larger gain than this ratio is unlikely
	// among the configurations that were measured. It is 0 if the measurements support no such bound.
	MaxGain float64
	// Doubtful lists the changes of Advice that the search did not show to contribute to the gain.
	Doubtful []Change
	// Suspects are the indexes of the settings that an unsafe configuration changed; see
	// [Measurement.Unsafe].
	Suspects []int
	// Failures are the configurations that failed, in the order in which they did.
	Failures []Failure
	// Untested lists the single changes that were never measured, for lack of time or of a valid
	// combination.
	Untested []Change
	// Configs is the number of different configurations that were measured.
	Configs int
	// Clusters is the number of clusters that were measured.
	Clusters int
	// Elapsed is the time that the measurer spent.
	Elapsed time.Duration
}

// Change gives one setting a value.
type Change struct {
	// Setting is an index into [Space.Settings].
	Setting int
	// Value is an index into [Setting.Values].
	Value int
}

// BudgetError reports that the budget cannot hold a screening and a confirmation.
type BudgetError struct {
	// Budget is the budget of the search.
	Budget time.Duration
	// Needed is a budget that would do, with a small margin.
	Needed time.Duration
	// Changes is the number of single changes to screen.
	Changes int
	// PerCluster is the least time that one cluster costs, including its overhead.
	PerCluster time.Duration
}

// Error implements the error interface.
func (e *BudgetError) Error() string {
	return fmt.Sprintf("budget=%v is too short: screening %d changes and confirming the winner needs about %v, "+
		"at %v per cluster; raise the budget or search fewer settings",
		e.Budget, e.Changes, e.Needed, e.PerCluster.Round(time.Millisecond))
}

// StartError reports that a cluster with the starting configuration failed, so that there is
// nothing to compare with.
type StartError struct {
	// Err is the [Measurement.Failure] of the cluster.
	Err error
}

// Error implements the error interface.
func (e *StartError) Error() string { return "the starting configuration failed: " + e.Err.Error() }

// Unwrap returns the failure of the cluster.
func (e *StartError) Unwrap() error { return e.Err }
