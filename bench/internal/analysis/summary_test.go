package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestSummarize(t *testing.T) {
	run := runtest.New([]results.Variant{
		runtest.Baseline("v01", "chunking=raft"),
		runtest.Variant("v02", "chunking=fragment"),
		runtest.Variant("v03", "chunking=bounded"),
		runtest.Variant("v04", "chunking=none"),
		runtest.WithRole(results.RoleAA, runtest.Variant("v05", "chunking=raft")),
	}, runtest.Throughputs{
		"v01": {100, 101, 99, 100, 100},
		"v02": {200, 203, 198, 200, 201},
		"v03": {201, 202, 199, 201, 200},
		"v04": {100},
		"v05": {101, 100, 100, 99, 100},
	})
	runtest.FailVariant(run, "v04", "message too large")
	profile := runtest.Trial("v01", 0, 1)
	profile.Kind = results.TrialProfile // must not affect any metric
	run.Trials = append(run.Trials, profile)

	summary := runtest.Summarize(run)
	result := runtest.FirstResult(run)
	variants := summary.Variants
	baseline := variants[0]
	throughput := baseline.Metrics["ops/s"]
	assert.InDeltaSlice(t, []float64{99, 100, 101}, []float64{throughput.Lo, throughput.Center, throughput.Hi}, 0.01)
	assert.Equal(t, 5, baseline.Trials)
	assert.Nil(t, result.Rows[0].Comparison)

	twiceAsFast := result.Rows[1].Comparison
	assert.Equal(t, stats.Better, twiceAsFast.Verdict)
	assert.InDelta(t, 2, twiceAsFast.Ratio.Center, 0.02)

	failed := variants[3]
	assert.True(t, failed.Failed)
	assert.Equal(t, "message too large", failed.Error)
	assert.Zero(t, failed.Trials)
	assert.Empty(t, result.Rows[3].Comparison.Verdict)

	assert.Equal(t, stats.Equivalent, summary.Controls[0].Verdict, "the A/A control")

	assert.Equal(t, answer.UseGood, result.Kind)
	assert.Equal(t, []string{"v02", "v03"}, answer.VariantsOf(result.With(answer.Use)))
	assert.Equal(t, 0.95, result.Confidence)
}

// In an open loop the primary metric is p99 latency, unless the experiment names another.
func TestSummarizeOpenLoop(t *testing.T) {
	for _, tt := range []struct {
		metric string
		rates  string
		want   []string // the metric and the best variant of each result
	}{
		{metric: results.MetricAuto, rates: "500 0", want: []string{"p99-latency-ns v02", "ops/s v03"}},
		{metric: results.MetricAuto, rates: "500 500", want: []string{"p99-latency-ns v02"}},
		{metric: "ops/s", rates: "500 0", want: []string{"ops/s v01", "ops/s v03"}},
	} {
		var variants []results.Variant
		for i, rate := range strings.Fields(tt.rates) {
			for _, arm := range []string{"a", "b"} {
				id := fmt.Sprintf("v%02d", len(variants)+1)
				v := runtest.Variant(id, fmt.Sprintf("rate=%s/arm=%s%d", rate, arm, i))
				v.Config = map[string]string{"rate": rate}
				variants = append(variants, v)
			}
		}
		run := runtest.New(variants, runtest.Throughputs{
			"v01": {500, 500, 500, 500},
			"v02": {490, 490, 490, 490},
			"v03": {450, 451, 449, 450},
			"v04": {200, 201, 199, 200},
		})
		run.Experiment.Metric = tt.metric
		// The second variant of each pair has the lower latency.
		p99 := map[string]int64{"v01": 8e6, "v02": 4e6, "v03": 8e6, "v04": 5e6}
		for _, trial := range runtest.TrialsOf(run, "") {
			l := trial.Response[results.AllOperations]
			l.P99Ns = p99[trial.Variant] + int64(trial.Repetition)
			trial.Response = runtest.Overall(l)
			trial.Operations *= 2 // enough for a p99
		}

		var got []string
		for _, result := range runtest.Decide(run).Results {
			got = append(got, result.Metric+" "+result.Best)
		}
		assert.Equal(t, tt.want, got, "metric=%s, rates %s", tt.metric, tt.rates)
	}
}

// CPU time is attributed to the leader although a different node leads in each trial.
func TestCPUMetrics(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"n=1": {1e6, 1e6, 1e6}})
	for i, trial := range runtest.TrialsOf(run, "") {
		trial.WindowS = 1
		trial.Stages = &results.Stages{Leader: uint64(i + 1)}
		trial.Processes = map[string]results.Process{
			"node1": {CPUS: 1}, "node2": {CPUS: 1}, "node3": {CPUS: 1}, results.ProcessGenerator: {CPUS: 1},
		}
		trial.Processes[fmt.Sprint("node", i+1)] = results.Process{CPUS: 2}
	}
	run.Trials[2].Stages = &results.Stages{InvalidReason: "the leader changed"}

	metrics := runtest.Summarize(run).Variants[0].Metrics
	assert.InDelta(t, 2000, metrics[results.MetricLeaderCPU].Center, 1e-9)
}

func TestResourcesOfValidTrials(t *testing.T) {
	run := runtest.Of(runtest.Throughputs{"n=1": {1e6, 1e6, 1e6, 1e6}})
	for i, busy := range []float64{0.9, 0.2, 0.5, 0.1} {
		disk := results.Resource{Kind: results.ResourceDiskBandwidth, Node: uint64(i) + 1}
		run.Trials[i].Utilization = results.Utilizations{{Resource: disk, Busy: busy}}
		run.Trials[i].Counters = map[string]uint64{
			"append_size_reached": 10, "merged_append_size_reached": 1,
			"batch_count_reached":   0,   // a limit that was not reached
			results.CounterCommands: 100, // no limit at all
		}
	}
	run.Trials[3].Outcome = results.OutcomeInvalid

	v := runtest.Summarize(run).Variants[0]
	assert.Equal(t, run.Trials[2].Utilization, v.Utilization)
	assert.Equal(t, map[string]uint64{"append-size": 33}, v.LimitsHit)
}
