package gate_test

import (
	"slices"
	"testing"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

func TestWording(t *testing.T) {
	against := func(after *results.Run) *results.Run { return runtest.TwoBuilds(runtest.OneLoad(runtest.Quiet), after) }
	steady := runtest.OneLoad(slices.Repeat(runtest.Quiet, 20))
	runs := map[string]*results.Run{
		"passed":                       runtest.TwoBuilds(steady, steady),
		"passed, with few repetitions": against(runtest.OneLoad(runtest.Quiet)),
		"regression":                   against(runtest.OneLoad(runtest.Scaled(0.9, runtest.Quiet))),
		"regression: errors":           runtest.Timeouts([]float64{0.005, 0.005, 0.005, 0.005}),
		"regression: a violation": against(runtest.EditTrials(runtest.OneLoad(runtest.Quiet), "", func(t *results.Trial) {
			t.Violations = []string{"key 7 is missing"}
		})),
		"regression: slow starts": runtest.TwoBuilds(steady,
			runtest.OneLoad(slices.Repeat(slices.Concat(runtest.Quiet, []float64{500}), 17))),
		"regression: a lower bound": runtest.TwoBuilds(
			runtest.Downtime(time.Second, false), runtest.Downtime(time.Minute, true)),
		"inconclusive":         against(runtest.OneLoad(runtest.MayGain)),
		"inconclusive: errors": runtest.Timeouts([]float64{0.03, 0, 0.03, 0}),
		"not compared":         runtest.FailVariant(against(runtest.OneLoad(runtest.Quiet)), "v01-old", "unknown flag"),
	}
	for _, run := range runs {
		run.Experiment.MaxRegression = 0.05
	}
	studytest.CheckWording(t, runs)
}
