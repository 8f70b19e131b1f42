package analysis_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestStageMetrics(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:5])
	runtest.SetStages(run, "v01",
		runtest.Breakdown{10e3, 1000e3, 50e3, 5e3, 300e3},
		runtest.Breakdown{12e3, 1100e3, 50e3, 5e3, 310e3},
		runtest.Breakdown{11e3, 900e3, 50e3, 5e3, 290e3},
		runtest.Breakdown{11e3, 1000e3, 50e3, 5e3, 300e3},
	)
	run.Trials[4].Stages = &results.Stages{InvalidReason: "the leader changed"}

	metrics := analysis.Summarize(run).Variants[0].Metrics
	for stage, want := range map[analysis.Stage]float64{
		analysis.StageQueue:       11e3,
		analysis.StageCommit:      1000e3,
		analysis.StageApply:       50e3,
		analysis.StageRespond:     5e3,
		analysis.StageOutsideRaft: 300e3,
	} {
		assert.InDelta(t, want, metrics[stage.MeanKey()].Center, 1, stage)
		assert.Equal(t, 4, metrics[stage.MeanKey()].N, stage)
		if stage != analysis.StageOutsideRaft {
			assert.InDelta(t, 10*want, metrics[stage.P99Key()].Center, 10, stage)
		}
	}
	assert.NotContains(t, metrics, analysis.StageOutsideRaft.P99Key(), "percentiles cannot be subtracted")

	mean := metrics[analysis.StageCommit.MeanKey()]
	assert.Less(t, mean.Lo, 1000e3)
	assert.Greater(t, mean.Hi, 1000e3)
	assert.Equal(t, 0.95, mean.Confidence)
	assert.Equal(t, 600e3, metrics[analysis.StepFollowerAppend.MeanKey()].Center)
	assert.Equal(t, 4.0, metrics[analysis.StepFollowerAppend.P99Key()].Center)
}

// If stages overlap, the remainder is negative. It is then not reported as a duration.
func TestNoNegativeStage(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:1])
	runtest.SetStages(run, "v01", runtest.Breakdown{10e3, 1000e3, 50e3, 5e3, -300e3})
	assert.NotContains(t, analysis.Summarize(run).Variants[0].Metrics, analysis.StageOutsideRaft.MeanKey())
}

// A result names the stage that loses the most time, but only if the loss is significant.
func TestAttribution(t *testing.T) {
	fast := []runtest.Breakdown{
		{10e3, 500e3, 50e3, 5e3, 300e3},
		{10e3, 510e3, 50e3, 5e3, 310e3},
		{10e3, 490e3, 50e3, 5e3, 290e3},
		{10e3, 500e3, 50e3, 5e3, 300e3},
		{10e3, 500e3, 50e3, 5e3, 300e3},
	}
	// slower adds the delays to one stage, cycling through them over the repetitions.
	slower := func(breakdowns []runtest.Breakdown, stage int, delays ...float64) []runtest.Breakdown {
		breakdowns = slices.Clone(breakdowns)
		for i := range breakdowns {
			breakdowns[i][stage] += delays[i%len(delays)]
		}
		return breakdowns
	}
	spread := slower(fast, runtest.InCommit, 200e3)
	for _, stage := range []int{runtest.InQueue, runtest.InApply, runtest.InRespond} {
		spread = slower(spread, stage, 100e3)
	}

	for _, tt := range []struct {
		name string
		slow []runtest.Breakdown
		want analysis.Attribution // without the variants and the interval; zero if there must be none
	}{
		{
			name: "commit",
			slow: slower(fast, runtest.InCommit, 900e3, 1000e3, 1100e3),
			want: analysis.Attribution{Stage: analysis.StageCommit, Step: analysis.StepFollowerAppend, Fraction: 1},
		},
		{
			name: "less than half",
			slow: spread,
			want: analysis.Attribution{Stage: analysis.StageCommit, Step: analysis.StepFollowerAppend, Fraction: 0.4},
		},
		{
			name: "queue",
			slow: slower(fast, runtest.InQueue, 400e3, 410e3),
			want: analysis.Attribution{Stage: analysis.StageQueue, Fraction: 1},
		},
		{
			name: "outside",
			slow: slower(fast, runtest.Outside, 400e3, 410e3),
			want: analysis.Attribution{Stage: analysis.StageOutsideRaft, Fraction: 1},
		},
		{name: "noise", slow: slower(fast, runtest.InCommit, 900e3, -900e3, 300e3, -200e3)},
		{name: "no difference", slow: fast},
		{name: "too few repetitions", slow: slower(fast, runtest.InCommit, 900e3)[:3]},
		{name: "no stages"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run := runtest.New(
				[]results.Variant{runtest.Baseline("v01", "chunking=raft"), runtest.Variant("v02", "chunking=fragment", "v01")},
				runtest.Throughputs{"v01": {100, 101, 99, 100, 100}, "v02": {200, 203, 198, 200, 201}},
			)
			runtest.SetStages(run, "v01", tt.slow...)
			runtest.SetStages(run, "v02", fast...)
			got := firstResult(run).Attribution
			if tt.want.Stage == "" {
				assert.Nil(t, got)
				return
			}
			require.NotNil(t, got)
			assert.Equal(t, []string{"v01", "v02"}, []string{got.Slower, got.Faster})
			assert.Equal(t, []analysis.Stage{tt.want.Stage, tt.want.Step}, []analysis.Stage{got.Stage, got.Step})
			assert.InDelta(t, tt.want.Fraction, got.Fraction, 1e-6)
		})
	}
}

// With noisy repetitions, a plain t-interval would extend below zero and beyond the slowest write.
func TestStageIntervalsAreClamped(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:4])
	fast := runtest.Breakdown{1e3, 1e3, 1, 1, 1}
	slow := runtest.Breakdown{1e3, 900e3, 1, 1, 1}
	runtest.SetStages(run, "v01", fast, fast, slow, slow)
	for _, trial := range runtest.TrialsOf(run, "") {
		trial.Stages.Writes.P99 = trial.Stages.Writes.Mean
		trial.Service["put"] = results.Latency{MaxNs: 1e6}
	}
	mean := analysis.Summarize(run).Variants[0].Metrics[analysis.StageCommit.MeanKey()]
	assert.Equal(t, []float64{0, 450.5e3, 1e6}, []float64{mean.Lo, mean.Center, mean.Hi})
}

// A step that took longer than the slowest write is neither shown as part of a write nor subtracted
// from one.
func TestNoStageOutlastsSlowestWrite(t *testing.T) {
	const step = analysis.StepFollowerQueue
	run := runtest.OneLoad(runtest.Quiet[:4])
	runtest.SetStages(run, "v01", slices.Repeat([]runtest.Breakdown{{1e6, 10e6, 1e6, 1e6, 1e6}}, 4)...)
	for _, trial := range runtest.TrialsOf(run, "") {
		trial.Stages.OnFollowers[step.Name()] = results.Distribution{Count: 10, Mean: 1e6, P99: 290e6}
	}
	metrics := analysis.Summarize(run).Variants[0].Metrics
	assert.Equal(t, 280e6, metrics[step.P99Key()].Center, "a bucket's upper bound is clamped to the slowest write")
	assert.Contains(t, metrics, analysis.StepRoundTrip.MeanKey())

	run.Trials[2].Stages.OnFollowers[step.Name()] = results.Distribution{Count: 10, Mean: 2e6, P99: 3890e6}
	metrics = analysis.Summarize(run).Variants[0].Metrics
	for _, key := range []string{step.MeanKey(), step.P99Key(), analysis.StepRoundTrip.MeanKey()} {
		assert.NotContains(t, metrics, key)
	}
	assert.Contains(t, metrics, analysis.StageCommit.MeanKey())
}

// etcd times its fsyncs, but not the writes to its WAL. If those get slow, the time must not be
// attributed to the client.
func TestUnaccountedTime(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"disk=fast": runtest.Quiet, "disk=slow": runtest.Scaled(0.2, runtest.Quiet)})
	for _, trial := range runtest.TrialsOf(run, "") {
		writes := &results.Breakdown{Stages: []string{"WAL fsync", "apply"}, Mean: []float64{500e3, 50e3}}
		trial.Stages = &results.Stages{Writes: writes}
		trial.Service = map[string]results.Latency{"put": {MeanNs: 1e9 / trial.OpsPerS, MaxNs: 1e9}}
	}
	assert.Equal(t, analysis.StageUnaccounted, firstResult(run).Attribution.Stage)
	assert.NotContains(t, analysis.Summarize(run).Variants[0].Metrics, analysis.StageOutsideRaft.MeanKey())
}
