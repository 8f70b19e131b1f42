package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/runtest"
)

// There is no advice if a follower may not keep up, unless that was an exception.
func TestFollowerInDoubt(t *testing.T) {
	kinds := map[int]answer.Kind{1: answer.UseGood, len(runtest.Quiet): answer.Inconclusive}
	for affected, want := range kinds {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet)})
		for _, trial := range runtest.TrialsOf(run, "v02")[:affected] {
			trial.Warnings.Add(warning.FollowerBehind.New("node", 3, "lag", "500 ms"))
		}
		assert.Equal(t, want, runtest.FirstResult(run).Kind)
	}
}

// One put that was not durable suffices, however fast the variant is, and even if it is the baseline.
func TestVariantThatIsNotDurableIsNeverAdvised(t *testing.T) {
	fast := runtest.Scaled(2, runtest.Quiet)
	for id, throughputs := range map[string]runtest.Throughputs{
		"v01": {"a=1": fast, "a=2": runtest.Quiet},
		"v02": {"a=1": runtest.Quiet, "a=2": fast},
	} {
		run := runtest.Comparison(throughputs)
		runtest.TrialsOf(run, id)[1].Fsyncs = &results.FsyncCheck{Puts: 1000, Unsynced: 1}
		result := runtest.FirstResult(run)
		assert.Equal(t, answer.Failed, result.Row(id).Advice, id)
		assert.Equal(t, answer.ProblemNotDurable, result.Row(id).Problem.Kind, id)
		assert.NotEqual(t, id, result.Best)
	}
}

// A window can end before a follower has received its snapshot, or has returned from a fault.
func TestUnfinishedCatchUp(t *testing.T) {
	for _, tt := range []struct {
		warning  warning.Kind
		censored []string
		want     answer.Kind
	}{
		{warning: warning.FollowerStalled, want: answer.Inconclusive},
		{warning: warning.NotCaughtUp, censored: []string{results.MetricJoinKeys}, want: answer.Inconclusive},
		{warning: warning.NotCaughtUp, censored: []string{results.MetricCatchUp}, want: answer.UseGood},
	} {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet)})
		for _, trial := range runtest.TrialsOf(run, "v02") {
			trial.Warnings.Add(tt.warning.New())
			trial.CensoredMetrics = tt.censored
		}
		assert.Equal(t, tt.want, runtest.FirstResult(run).Kind, "%+v", tt)
	}
}

// A variant whose follower may not keep up does not win because all others have failed.
func TestOnlyWorkingVariantIsInDoubt(t *testing.T) {
	for _, survivor := range []string{"v01", "v02"} {
		run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Quiet, "a=3": runtest.Quiet})
		for i := range run.Trials {
			if trial := &run.Trials[i]; trial.Variant == survivor {
				trial.Warnings.Add(warning.FollowerBehind.New())
			} else {
				trial.Downgrade(results.OutcomeFailed, "node 3 was behind")
			}
		}
		assert.Equal(t, answer.Inconclusive, runtest.FirstResult(run).Kind, survivor)
	}
}

// A variant with an error rate above 1% is not recommended, however fast its other operations are.
func TestErrorRateExcludesVariant(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(1.5, runtest.Quiet)})
	for _, trial := range runtest.TrialsOf(run, "v02") {
		trial.Errors = trial.Operations / 30
	}
	result := runtest.FirstResult(run)
	assert.Equal(t, answer.KeepBaseline, result.Kind)
	require.True(t, result.Comparisons()[0].Fails())
	assert.Equal(t, answer.ProblemErrorRate, result.Comparisons()[0].Problem.Kind)
	assert.InDelta(t, 0.032, result.Comparisons()[0].Problem.ErrorRate, 0.001)
}
