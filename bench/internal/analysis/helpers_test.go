package analysis_test

import (
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// The IDs of the variants of a [pair].
const (
	baselineID = "v01"
	variantID  = "v02"
	bothIDs    = ""
)

// An edit changes a run before it is analyzed.
type edit func(*results.Run)

// edited applies edits to a run, and returns the run.
func edited(run *results.Run, edits ...edit) *results.Run {
	for _, apply := range edits {
		apply(run)
	}
	return run
}

// pair returns a run of six quiet repetitions, in which a variant is speedup times as fast as its baseline.
func pair(speedup float64, edits ...edit) *results.Run {
	run := runtest.Comparison(runtest.Throughputs{"x=a": runtest.Quiet, "x=b": runtest.Scaled(speedup, runtest.Quiet)})
	return edited(run, edits...)
}

func analyze(run *results.Run) *analysis.Analyzer { return analysis.New(runtest.Planned(run)) }

// compare compares the variant of a [pair] with its baseline.
func compare(run *results.Run, metric string) answer.Comparison {
	return analyze(run).Compare(metric, stats.Confidence, baselineID, variantID)[0]
}

// kindOf returns the kind of a warning, or "" for nil.
func kindOf(w *warning.Warning) warning.Kind {
	if w == nil {
		return ""
	}
	return w.Kind
}

func judgedBy(metric string) edit { return func(run *results.Run) { runtest.WithMetric(metric, run) } }

// configure gives a variant, or all if id is empty, settings of the form name=value.
func configure(id string, settings ...string) edit {
	return func(run *results.Run) {
		for _, v := range run.Variants {
			for _, setting := range settings {
				if name, value, _ := strings.Cut(setting, "="); id == "" || v.ID == id {
					v.Config[name] = value
				}
			}
		}
	}
}

// inTrials changes the trials of a variant, or of all if id is empty.
func inTrials(id string, change func(*results.Trial)) edit {
	return func(run *results.Run) { runtest.EditTrials(run, id, change) }
}

// inRepetition changes one trial of a variant.
func inRepetition(id string, repetition int, change func(*results.Trial)) edit {
	return func(run *results.Run) { change(runtest.TrialsOf(run, id)[repetition-1]) }
}

// giveUpOn makes the last two trials of a variant fail, so that it has failed although it has values.
func giveUpOn(id string) edit {
	return func(run *results.Run) {
		trials := runtest.TrialsOf(run, id)
		for _, t := range trials[len(trials)-results.MaxConsecutiveFailures:] {
			t.Downgrade(results.OutcomeFailed, "a node exited")
		}
	}
}

// The following functions are changes of a trial.

func overload(t *results.Trial)   { t.Overloaded = true }
func invalidate(t *results.Trial) { t.Downgrade(results.OutcomeInvalid, "broken") }

// timeOut makes so many operations fail that the p99 falls on one of them.
func timeOut(t *results.Trial) { runtest.SetErrors(t, 190, 10) }

// loseThroughput leaves a trial with too few waves of operations to tell its throughput.
func loseThroughput(t *results.Trial) {
	t.OpsPerS = 0
	t.Warnings.Add(warning.NoThroughput.New())
}

func warn(kind warning.Kind) func(*results.Trial) {
	return func(t *results.Trial) { t.Warnings.Add(kind.New()) }
}

func censor(metric string) func(*results.Trial) {
	return func(t *results.Trial) { t.CensoredMetrics = []string{metric} }
}

func setOperations(n uint64) func(*results.Trial) { return func(t *results.Trial) { t.Operations = n } }

// changeSpeed makes the second half of a closed loop's window so many times as fast as the first.
func changeSpeed(factor float64) func(*results.Trial) {
	return func(t *results.Trial) {
		t.WindowS = 1
		t.Series = []results.Point{{Operations: 1000}, {OffsetS: 0.5, Operations: uint64(1000 * factor)}}
	}
}
