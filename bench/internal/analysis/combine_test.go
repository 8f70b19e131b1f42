package analysis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// requests are those of one trial: the latencies of the acknowledged ones, and the number of failed
// ones.
type requests struct {
	latenciesUs []uint32
	failed      int
}

// duringSnapshots returns the summary of trials whose requests were all due during a snapshot.
func duringSnapshots(trials ...requests) (*analysis.Samples, *answer.VariantSummary) {
	run := runtest.OneLoad(slices.Repeat([]float64{1000}, len(trials)))
	for i, t := range runtest.TrialsOf(run, "") {
		h := load.NewHistogram()
		completions := slices.Repeat([]load.Completion{{End: time.Second, Failed: true}}, trials[i].failed)
		for _, us := range trials[i].latenciesUs {
			h.Record(time.Duration(us)*time.Microsecond, 1)
			completions = append(completions, load.Completion{End: time.Second, ServiceUs: us})
		}
		t.Operations = uint64(h.TotalCount())
		t.Errors = uint64(trials[i].failed)
		t.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, t.Errors)}
		t.Response = runtest.Overall(results.NewLatency(h, t.Errors))
		t.Activity = []results.NodeActivity{{SnapshotsSent: []results.Span{{DurationNs: 10e9}}}}
		t.ActivityResult = results.NewActivityResult(t.Activity, completions)
	}
	a := analysis.New(runtest.Planned(run))
	return a.Samples("v01"), &a.Summarize().Variants[0]
}

// Neither the errors nor any percentile falls if a trial has more failures.
func TestMoreFailuresLowerNothing(t *testing.T) {
	metrics := []string{results.MetricFailedOps, results.MetricSnapshotP99}
	for _, m := range results.Percentiles(results.AllOperations) {
		metrics = append(metrics, m.Key)
	}
	trial := rapid.Custom(func(t *rapid.T) requests {
		latencies := rapid.SliceOfN(rapid.Uint32Range(1, 1e6), 1, 5).Draw(t, "latencies")
		return requests{
			latenciesUs: slices.Repeat(latencies, rapid.IntRange(1, 100).Draw(t, "copies")),
			failed:      rapid.SampledFrom([]int{0, 0, 1, 3, 500}).Draw(t, "failed"),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		trials := rapid.SliceOfN(trial, 1, 5).Draw(t, "trials")
		before, _ := duringSnapshots(trials...)
		for i := range trials {
			more := slices.Clone(trials)
			more[i].failed += rapid.IntRange(1, 20).Draw(t, "more")
			after, _ := duringSnapshots(more...)
			for _, metric := range metrics {
				require.GreaterOrEqual(t, after.Estimate(metric).Center, before.Estimate(metric).Center, metric)
			}
		}
	})
}

func TestErrorsAreAMeanPerTrial(t *testing.T) {
	for first, want := range []float64{250.5, 250.75} {
		run := runtest.OneLoad(runtest.Quiet[:4])
		for i, failed := range []int{first, 1, 1, 1000} {
			runtest.SetErrors(&run.Trials[i], 1000, failed)
		}
		assert.Equal(t, want, runtest.Summarize(run).Variants[0].Metrics[results.MetricFailedOps].Center)
	}
}

func TestSnapshotLatencyMergesTheTrials(t *testing.T) {
	healthy := func(n int) requests { return requests{latenciesUs: slices.Repeat([]uint32{5000}, n)} }
	failing := healthy(500)
	failing.failed = 500
	_, v := duringSnapshots(healthy(1000), failing, failing, failing)
	assert.EqualValues(t, results.FailedLatencyNs, v.Metrics[results.MetricSnapshotP99].Center)

	_, v = duringSnapshots(healthy(50), healthy(49))
	assert.NotContains(t, v.Metrics, results.MetricSnapshotP99)
	_, v = duringSnapshots(healthy(50), healthy(50))
	assert.InEpsilon(t, 5e6, v.Metrics[results.MetricSnapshotP99].Center, 0.001)
}

// One of two trials is slow, and has a tenth of the operations.
func TestQuotientsAreSumsOverSums(t *testing.T) {
	run := runtest.OneLoad([]float64{1000, 100})
	run.Variants[0].Config["op"] = "mixed"
	for i, trial := range runtest.TrialsOf(run, "") {
		puts := []uint64{550, 0}[i]
		meanNs := []float64{1e6, 10e6}[i]
		trial.Response["put"] = results.Latency{Count: puts, MeanNs: meanNs}
		trial.Response["get"] = results.Latency{Count: trial.Operations - puts, MeanNs: meanNs}
		trial.WindowS = 1
		trial.Counters = map[string]uint64{"wal_fsyncs": 110}

		batches := load.NewHistogram()
		size := []uint64{8, 2}[i]
		batches.Record(time.Duration(size), trial.Operations)
		trial.Stages = &results.Stages{OnLeader: map[string]results.Distribution{"commands_per_proposal": {
			Count: trial.Operations, Mean: float64(size), P99: size, Histogram: results.NewHistogram(batches, 0),
		}}}
	}

	metrics := runtest.Summarize(run).Variants[0].Metrics
	throughput := metrics[results.MetricThroughput].Center
	batches := answer.LeaderHistogram("commands_per_proposal")
	for metric, want := range map[string]float64{
		results.MetricFsyncs:  220.0 / 1100,
		"get-mean-latency-ns": (450*1e6 + 100*10e6) / 550,
		"put-ops/s":           throughput / 2,
		"get-ops/s":           throughput / 2,
		batches.MeanKey():     8200.0 / 1100,
		batches.P99Key():      8,
	} {
		assert.InEpsilon(t, want, metrics[metric].Center, 1e-9, metric)
	}
}

// Both trials have 100 puts per second, and the longer one has fewer gets.
func TestThroughputOfATypeIsNotAboveAllTrials(t *testing.T) {
	run := runtest.OneLoad([]float64{400, 200})
	run.Variants[0].Config = map[string]string{"op": "mixed", "read-ratio": "0.5"}
	for i, trial := range runtest.TrialsOf(run, "") {
		seconds := []uint64{1, 10}[i]
		trial.Operations *= seconds
		trial.Response["put"] = results.Latency{Count: 100 * seconds}
		trial.Response["get"] = results.Latency{Count: trial.Operations - 100*seconds}
	}
	puts := runtest.Summarize(run).Variants[0].Metrics["put-ops/s"].Center
	assert.LessOrEqual(t, puts, 100.0)
	assert.Greater(t, puts, 90.0)
}
