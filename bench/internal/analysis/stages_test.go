package analysis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
)

// staged gives every trial of a run stages: a variant's parts by block, the first
// of them queue, commit, apply, answer and outside.
func staged(run *results.Run, parts map[string][][]float64) {
	for i := range run.Trials {
		t := &run.Trials[i]
		p := parts[t.Variant]
		if p == nil || t.Repetition < 1 || t.Repetition > len(p) || p[t.Repetition-1] == nil {
			continue
		}
		stages := p[t.Repetition-1]
		inside := stages[:4]
		t.Stages = &results.Stages{
			Writes: &results.Breakdown{
				Count: 80000, Stages: []string{"queue", "commit", "apply", "respond"},
				Mean: inside, P50: inside, P99: tenfold(inside),
			},
			OnLeader:    map[string]results.Distribution{"stage_append_nanos": {Count: 10, Mean: stages[1] / 10, P50: 1, P99: 2}},
			OnFollowers: map[string]results.Distribution{"stage_durable_nanos": {Count: 10, Mean: 0.6 * stages[1], P50: 3, P99: 4}},
		}
		whole := floats.Sum(stages)
		t.Service = map[string]results.Latency{"put": {MeanNs: whole, P50Ns: int64(whole), P99Ns: int64(10 * whole), MaxNs: int64(20 * whole)}}
	}
}

func tenfold(values []float64) []float64 {
	var out []float64
	for _, v := range values {
		out = append(out, 10*v)
	}
	return out
}

func TestStageSummary(t *testing.T) {
	run := synthetic(nil, []results.Variant{variant("v01", "chunking=raft", results.RoleMeasured, "", "")}, map[string][]float64{"v01": {100, 101, 99, 100, 100}})
	staged(run, map[string][][]float64{"v01": {
		{10e3, 1000e3, 50e3, 5e3, 300e3}, {12e3, 1100e3, 50e3, 5e3, 310e3}, {11e3, 900e3, 50e3, 5e3, 290e3}, {11e3, 1000e3, 50e3, 5e3, 300e3}, nil,
	}})
	run.Trials[4].Stages = &results.Stages{InvalidReason: "the leader changed"}
	figures := Summarize(run).Variants[0].Metrics
	for stage, want := range map[string]float64{"queue": 11e3, "commit": 1000e3, "apply": 50e3, "respond": 5e3, "client": 300e3} {
		mean := figures[writePrefix+stage+MeanSuffix]
		assert.InDelta(t, want, mean.Center, 1, stage)
		assert.Equal(t, 4, mean.N, stage)
		if stage != "client" {
			assert.InDelta(t, 10*want, figures[writePrefix+stage+P99Suffix].Center, 10, stage)
		}
	}
	assert.NotContains(t, figures, StageOutsideRaft+P99Suffix, "percentiles can't be subtracted")
	commit := figures[writePrefix+"commit"+MeanSuffix]
	require.Less(t, commit.Lo, 1000e3, "commit: %+v", commit)
	require.Greater(t, commit.Hi, 1000e3, "commit: %+v", commit)
	require.Equal(t, 0.95, commit.Confidence, "commit: %+v", commit)
	assert.Equal(t, 600e3, figures[followerPrefix+"stage_durable_nanos"+MeanSuffix].Center)
	assert.EqualValues(t, 4, figures[followerPrefix+"stage_durable_nanos"+P99Suffix].Center)
}

// Stages that overlap leave less than no time over. No duration is negative.
func TestNoNegativeStage(t *testing.T) {
	run := synthetic(nil, []results.Variant{variant("v01", "chunking=raft", results.RoleMeasured, "", "")}, map[string][]float64{"v01": {100}})
	staged(run, map[string][][]float64{"v01": {{10e3, 1000e3, 50e3, 5e3, -300e3}}})
	assert.NotContains(t, Summarize(run).Variants[0].Metrics, writePrefix+"client"+MeanSuffix)
}

// The answer says which stage loses most, when the blocks bear it out and only then.
func TestWhy(t *testing.T) {
	fast := [][]float64{{10e3, 500e3, 50e3, 5e3, 300e3}, {10e3, 510e3, 50e3, 5e3, 310e3}, {10e3, 490e3, 50e3, 5e3, 290e3}, {10e3, 500e3, 50e3, 5e3, 300e3}, {10e3, 500e3, 50e3, 5e3, 300e3}}
	changed := func(stage int, by ...float64) [][]float64 {
		var out [][]float64
		for i, row := range fast {
			row = slices.Clone(row)
			row[stage] += by[i%len(by)]
			out = append(out, row)
		}
		return out
	}
	var spread [][]float64 // over all stages
	for _, row := range fast {
		spread = append(spread, []float64{row[0] + 100e3, row[1] + 200e3, row[2] + 100e3, row[3] + 100e3, row[4]})
	}
	for _, c := range []struct {
		name  string
		slow  [][]float64
		want  string // in the answer's Why; "" for none
		never string
	}{
		{"commit", changed(1, 900e3, 1000e3, 1100e3), "A write takes 980 µs longer (876 µs to 1.08 ms) with chunking raft than with chunking fragment, most of it in replication, above all the followers' logs.", ""},
		{"less than half", spread, "40 % of it in replication", "most"},
		{"queue", changed(0, 400e3, 410e3), "404 µs longer (397 µs to 411 µs) with chunking raft than with chunking fragment, most of it in waiting to be proposed.", "Part"},
		{"outside", changed(4, 400e3, 410e3), "most of it in time outside the leader's stages", "Part"},
		{"noise", changed(1, 900e3, -900e3, 300e3, -200e3), "", "longer"},
		{"nothing", fast, "", "longer"},
		{"too few blocks", changed(1, 900e3)[:3], "", "longer"},
		{"no stages", nil, "", "longer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			variants := []results.Variant{variant("v01", "chunking=raft", results.RoleMeasured, "", ""), variant("v02", "chunking=fragment", results.RoleMeasured, "v01", "")}
			variants[0].Baseline = true
			run := synthetic(nil, variants, map[string][]float64{"v01": {100, 101, 99, 100, 100}, "v02": {200, 203, 198, 200, 201}})
			staged(run, map[string][][]float64{"v01": c.slow, "v02": fast})
			why := fmt.Sprint(Summarize(run).Results[0].Attribution)
			if !strings.Contains(why, c.want) || c.never != "" && strings.Contains(why, c.never) {
				t.Errorf("why: %s\nwant %q, never %q", why, c.want, c.never)
			}
		})
	}
}

// With noisy repetitions, a t-interval would reach below zero and beyond the slowest write.
func TestStageIntervalsArePossible(t *testing.T) {
	run := arms("a", map[string][]float64{"clients=1": quiet[:4]})
	staged(run, map[string][][]float64{"v01": {{1e3, 1e3, 1, 1, 1}, {1e3, 1e3, 1, 1, 1}, {1e3, 900e3, 1, 1, 1}, {1e3, 900e3, 1, 1, 1}}})
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.Stages.Writes.P99 = trial.Stages.Writes.Mean
		trial.Service["put"] = results.Latency{MaxNs: 1e6}
	}
	commit := Summarize(run).Variants[0].Metrics[writePrefix+"commit"+MeanSuffix]
	assert.Equal(t, []float64{0, 450.5e3, 1e6}, []float64{commit.Lo, commit.Center, commit.Hi})
}

// A step that took longer than the slowest write is not shown as a part of a write, nor subtracted from one.
func TestNoStageOutlastsTheSlowestWrite(t *testing.T) {
	run := arms("a", map[string][]float64{"clients=1": quiet[:4]})
	staged(run, map[string][][]float64{"v01": slices.Repeat([][]float64{{1e6, 10e6, 1e6, 1e6, 1e6}}, 4)})
	for i := range run.Trials {
		run.Trials[i].Stages.OnFollowers["stage_step_nanos"] = results.Distribution{Count: 10, Mean: 1e6, P99: 290e6}
	}
	step := followerPrefix + "stage_step_nanos"
	figures := Summarize(run).Variants[0].Metrics
	assert.Equal(t, 280e6, figures[step+P99Suffix].Center, "the upper bound of a bucket is cut to the slowest write")
	assert.Contains(t, figures, StepRoundTrip+MeanSuffix)

	run.Trials[2].Stages.OnFollowers["stage_step_nanos"] = results.Distribution{Count: 10, Mean: 2e6, P99: 3890e6}
	figures = Summarize(run).Variants[0].Metrics
	for _, figure := range []string{step + MeanSuffix, step + P99Suffix, StepRoundTrip + MeanSuffix} {
		assert.NotContains(t, figures, figure)
	}
	assert.Contains(t, figures, writePrefix+"commit"+MeanSuffix)
}

// etcd times its fsyncs, but not the writes to its WAL. If those get slow, the client is not to blame.
func TestUnaccountedTime(t *testing.T) {
	run := arms("a", map[string][]float64{"disk=fast": quiet, "disk=slow": scaled(0.2, quiet)})
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.Stages = &results.Stages{Writes: &results.Breakdown{Stages: []string{"fsync of the log", "apply"}, Mean: []float64{500e3, 50e3}}}
		trial.Service = map[string]results.Latency{"put": {MeanNs: 1e9 / trial.OpsPerS, MaxNs: 1e9}}
	}
	summary := Summarize(run)
	assert.Contains(t, fmt.Sprint(summary.Results[0].Attribution), "most of it in time that no stage accounts for.")
	assert.NotContains(t, summary.Variants[0].Metrics, StageOutsideRaft+MeanSuffix)
}
