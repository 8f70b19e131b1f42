package analysis_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/studytest"
)

func TestMetricWithoutValues(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"a=1": {1}})
	run.Experiment.Metric = results.MetricDowntime
	assert.Equal(t, "No variant has a value for downtime.", studytest.FirstResult(t, run).Conclusion)
}

// The only variant with valid trials wins only after enough repetitions, and only if the others
// actually failed.
func TestOnlyOneVariantHasValidTrials(t *testing.T) {
	run := runtest.New([]results.Variant{runtest.Variant("v01", "tick=1", ""), runtest.Variant("v02", "", "")}, nil)
	run.Experiment.Metric = results.MetricDowntime
	for repetition := 1; repetition <= stats.MinRepetitions; repetition++ {
		valid := runtest.Trial("v01", repetition, 1)
		valid.DowntimeNs = 5e6
		invalid := runtest.Trial("v02", repetition, 0)
		invalid.Outcome = results.OutcomeInvalid
		run.Trials = append(run.Trials, valid, invalid)

		want := "Inconclusive: there are no valid trials of the baseline."
		if repetition < stats.MinRepetitions {
			want = fmt.Sprintf("Inconclusive: a confidence interval needs at least 4 valid repetitions, "+
				"and this run has %d.", repetition)
		}
		assert.Equal(t, want, studytest.FirstResult(t, run).Conclusion)
	}
	runtest.FailVariant(run, "v02", "broken")
	assert.Equal(t, "Use tick=1: no other variant handles this load.", studytest.FirstResult(t, run).Conclusion)
}

// The election counts as part of the downtime only if it fits into it, and a new leader is claimed
// only if one was elected.
func TestElectionWithinDowntime(t *testing.T) {
	const downtime = "Downtime after the leader was killed: 1 s"
	for _, tt := range []struct {
		election time.Duration
		censored []string
		want     string
	}{
		{election: 900 * time.Millisecond, want: downtime + ", including 900 ms to elect a new leader."},
		{
			election: 900 * time.Millisecond,
			censored: []string{results.MetricLeaderless},
			want:     downtime + ", including at least 900 ms without a new leader.",
		},
		{election: 1100 * time.Millisecond, want: downtime + "."},
		{election: 0, want: downtime + "."},
	} {
		run := runtest.Of(runtest.Throughputs{"clients=1": runtest.Quiet})
		run.Experiment.Metric = results.MetricDowntime
		run.Variants[0].Config["events"] = "kill leader at 1s"
		for _, trial := range runtest.TrialsOf(run, "") {
			trial.DowntimeNs = int64(time.Second)
			trial.LeaderlessNs = int64(tt.election)
			trial.CensoredMetrics = tt.censored
		}
		assert.Equal(t, tt.want, studytest.Describe(t, run).Conclusion)
	}
}
