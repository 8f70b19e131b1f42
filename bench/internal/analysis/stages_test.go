package analysis_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/load"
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

	metrics := runtest.Summarize(run).Variants[0].Metrics
	for s, want := range map[stage.Stage]float64{
		stage.Queue:       11e3,
		stage.Disk:        1000e3,
		stage.Apply:       50e3,
		stage.Respond:     5e3,
		stage.WriteClient: 300e3,
	} {
		assert.InDelta(t, want, metrics[s.Key(stage.AllRequests)].Center, 1, s)
		assert.Equal(t, 4, metrics[s.Key(stage.AllRequests)].N, s)
		assert.InDelta(t, 10*want, metrics[s.Key(stage.SlowestRequests)].Center, 10, s)
	}

	mean := metrics[stage.Disk.Key(stage.AllRequests)]
	assert.Less(t, mean.Lo, 1000e3)
	assert.Greater(t, mean.Hi, 1000e3)
}

// If stages overlap, the remainder is negative. It is then not reported as a duration.
func TestNoNegativeStage(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:1])
	runtest.SetStages(run, "v01", runtest.Breakdown{10e3, 1000e3, 50e3, 5e3, -300e3})
	v := runtest.Summarize(run).Variants[0]
	assert.NotContains(t, v.Metrics, stage.WriteClient.Key(stage.AllRequests))
	assert.Nil(t, v.Breakdown(stage.WritePath.Stages(), stage.AllRequests))
}

// The nodes of an overloaded open loop time other requests than its clients do. A long wait to be sent must
// not hide that. Tables of comparisons and results.json read the metrics, and all other outputs the breakdown.
func TestStagesAddUpOrAreWithheld(t *testing.T) {
	const serviceNs, responseNs = 740e6, 3600e6
	client := func(ns float64) results.ClientTime { return results.ClientTime{Count: 3000, MeanNs: ns, SlowestNs: ns} }
	for onNodesNs, isShown := range map[float64]bool{700e6: true, 760e6: true, 870e6: false, 2000e6: false} {
		recorded := func(names ...string) *results.Breakdown {
			times := []float64{0.25 * onNodesNs, 0.75 * onNodesNs}
			return &results.Breakdown{
				Count: 2000, Stages: names, Mean: times, Slowest: times,
				Service: client(serviceNs), Response: client(responseNs),
			}
		}
		run := runtest.OneLoad(runtest.Quiet[:1])
		run.Trials[0].Stages = &results.Stages{Writes: recorded("queue", "disk"), Gets: recorded("confirm", "catchup")}
		v := runtest.Summarize(run).Variants[0]

		for _, path := range stage.Paths {
			for _, subset := range []stage.Subset{stage.AllRequests, stage.SlowestRequests} {
				name := fmt.Sprintf("%s with %v ns on the nodes", path.Total().Key(subset), onNodesNs)
				b := v.Breakdown(path.Stages(), subset)
				assert.Equal(t, isShown, b != nil, name)
				var sumNs float64
				for _, s := range path.Stages() {
					sumNs += v.Metrics[s.Key(subset)].Center
					assert.InDelta(t, b.Of(s), v.Metrics[s.Key(subset)].Center, 1, name)
				}
				if isShown {
					assert.InDelta(t, responseNs, sumNs, 1, name)
					assert.InDelta(t, responseNs-serviceNs, b.Of(path.Unsent()), 1, name)
				}
			}
		}
	}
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
	spread := slower(fast, runtest.InDisk, 200e3)
	for _, stage := range []int{runtest.InQueue, runtest.InApply, runtest.InRespond} {
		spread = slower(spread, stage, 100e3)
	}

	for _, tt := range []struct {
		name string
		slow []runtest.Breakdown
		fast []runtest.Breakdown // if not the usual
		want answer.Attribution  // without the variants and the interval; zero if there must be none
	}{
		{
			name: "disk",
			slow: slower(fast, runtest.InDisk, 900e3, 1000e3, 1100e3),
			want: answer.Attribution{Stage: stage.Disk, Fraction: 1},
		},
		{
			name: "less than half",
			slow: spread,
			want: answer.Attribution{Stage: stage.Disk, Fraction: 0.4},
		},
		{
			name: "queue",
			slow: slower(fast, runtest.InQueue, 400e3, 410e3),
			want: answer.Attribution{Stage: stage.Queue, Fraction: 1},
		},
		{
			name: "outside",
			slow: slower(fast, runtest.Outside, 400e3, 410e3),
			want: answer.Attribution{Stage: stage.WriteClient, Fraction: 1},
		},
		{
			name: "two stages cancel, and the rest is the disk",
			slow: slower(slower(fast, runtest.InApply, 2500e3), runtest.InDisk, 1600e3),
			fast: slower(fast, runtest.InQueue, 2500e3),
		},
		{
			name: "another stage makes up for a little",
			slow: slower(fast, runtest.InDisk, 2000e3),
			fast: slower(fast, runtest.InQueue, 500e3),
			want: answer.Attribution{Stage: stage.Disk, Fraction: 1},
		},
		{
			name: "the nodes of the faster variant timed other requests too",
			slow: slower(fast, runtest.InDisk, 900e3),
			fast: slower(slower(fast, runtest.InDisk, 900e3), runtest.Outside, -900e3),
		},
		{
			name: "the nodes of the slower variant timed other requests too",
			slow: slower(slower(slower(fast, runtest.InQueue, 400e3), runtest.InDisk, 900e3), runtest.Outside, -900e3),
		},
		{name: "noise", slow: slower(fast, runtest.InDisk, 900e3, -900e3, 300e3, -200e3)},
		{name: "no difference", slow: fast},
		{name: "too few repetitions", slow: slower(fast, runtest.InDisk, 900e3)[:3]},
		{name: "no stages"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run := runtest.New(
				[]results.Variant{runtest.Baseline("v01", "chunking=raft"), runtest.Variant("v02", "chunking=fragment")},
				runtest.Throughputs{"v01": {100, 101, 99, 100, 100}, "v02": {200, 203, 198, 200, 201}},
			)
			runtest.SetStages(run, "v01", tt.slow...)
			if tt.fast == nil {
				tt.fast = fast
			}
			runtest.SetStages(run, "v02", tt.fast...)
			got := runtest.FirstResult(run).Attribution
			if tt.want.Stage == "" {
				assert.Nil(t, got)
				return
			}
			require.NotNil(t, got)
			assert.Equal(t, []string{"v01", "v02"}, []string{got.Slower, got.Faster})
			assert.Equal(t, tt.want.Stage, got.Stage)
			assert.InDelta(t, tt.want.Fraction, got.Fraction, 1e-6)
		})
	}
}

// With noisy repetitions, a plain t-interval would extend below zero.
func TestStageIntervalsAreNotNegative(t *testing.T) {
	run := runtest.OneLoad(slices.Repeat([]float64{1000}, 6))
	fast := runtest.Breakdown{1e3, 0, 1, 1, 1}
	slow := runtest.Breakdown{1e3, 900e3, 1, 1, 1}
	runtest.SetStages(run, "v01", fast, fast, fast, fast, fast, slow)
	mean := runtest.Summarize(run).Variants[0].Metrics[stage.Disk.Key(stage.AllRequests)]
	assert.Equal(t, []float64{0, 150e3, 0.95}, []float64{mean.Lo, mean.Center, mean.Confidence})
}

// stalledWrites are those of an open loop in which the disk stalled once.
func stalledWrites(count uint64) *results.Breakdown {
	return &results.Breakdown{
		Count:    count,
		Stages:   []string{"disk", "replication", "commit"},
		Mean:     []float64{2e6, 3e6, 0},
		Slowest:  []float64{200e6, 4e6, 0},
		Service:  results.ClientTime{Count: count, MeanNs: 6e6, SlowestNs: 206e6},
		Response: results.ClientTime{Count: count, MeanNs: 6.5e6, SlowestNs: 250e6},
	}
}

func TestBreakdownAddsUpToTheResponseTime(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:1])
	run.Trials[0].Stages = &results.Stages{Writes: stalledWrites(2000)}
	want := &stage.Breakdown{TotalNs: 250e6, Parts: []stage.Time{
		{Stage: stage.WriteUnsent, MeanNs: 44e6},
		{Stage: stage.Replication, MeanNs: 4e6},
		{Stage: stage.Disk, MeanNs: 200e6},
		{Stage: stage.WriteClient, MeanNs: 2e6},
	}}
	v := runtest.Summarize(run).Variants[0]
	assert.Equal(t, want, v.Breakdown(stage.WritePath.Stages(), stage.SlowestRequests))
	assert.Nil(t, v.Breakdown(stage.GetPath.Stages(), stage.AllRequests))
}

// The slowest 1% need 1,000 writes in all trials and 100 in each, however many gets the load has.
func TestSlowestStagesNeedSamples(t *testing.T) {
	for _, tt := range []struct {
		trials int
		writes uint64
		want   bool
	}{
		{trials: 1, writes: 999},
		{trials: 1, writes: 1000, want: true},
		{trials: 4, writes: 250, want: true},
		{trials: 20, writes: 99},
	} {
		run := runtest.OneLoad(slices.Repeat([]float64{1000}, tt.trials))
		for _, trial := range runtest.TrialsOf(run, "") {
			trial.Stages = &results.Stages{Writes: stalledWrites(tt.writes)}
		}
		v := runtest.Summarize(run).Variants[0]
		stages := stage.WritePath.Stages()
		assert.NotNil(t, v.Breakdown(stages, stage.AllRequests), "%+v", tt)
		assert.Equal(t, tt.want, v.Breakdown(stages, stage.SlowestRequests) != nil, "%+v", tt)
		_, hasTotal := v.Metrics[stage.WritePath.Total().Key(stage.SlowestRequests)]
		assert.Equal(t, tt.want, hasTotal, "%+v", tt)
	}
}

// timed returns 2,000 requests that all spend the given milliseconds in each stage.
func timed(msByStage map[string]float64) *results.Breakdown {
	b := &results.Breakdown{Count: 2000, Stages: slices.Sorted(maps.Keys(msByStage))}
	var totalNs float64
	for _, name := range b.Stages {
		b.Mean = append(b.Mean, 1e6*msByStage[name])
		totalNs += 1e6 * msByStage[name]
	}
	b.Slowest = b.Mean
	b.Response = results.ClientTime{Count: b.Count, MeanNs: totalNs, SlowestNs: totalNs}
	b.Service = b.Response
	return b
}

// blamedStage returns the stage that explains a difference in a metric, or "" if none does.
func blamedStage(metric string, faster, slower *results.Stages) stage.Stage {
	a := analyze(pair(0.5,
		inTrials(baselineID, func(t *results.Trial) { t.Stages = faster }),
		inTrials(variantID, func(t *results.Trial) { t.Stages = slower })))
	if attribution := analysis.Attribute(metric, a.Samples(baselineID), a.Samples(variantID)); attribution != nil {
		return attribution.Stage
	}
	return ""
}

// Only the stages of the requests that a metric is about can explain it.
func TestAttributionFollowsTheMetric(t *testing.T) {
	stages := func(diskMs, confirmMs float64) *results.Stages {
		return &results.Stages{
			Writes: timed(map[string]float64{"disk": diskMs}),
			Gets:   timed(map[string]float64{"confirm": confirmMs}),
		}
	}
	writesLoseMore := stages(9, 3)
	getsLoseMore := stages(3, 9)
	for _, tt := range []struct {
		metric string
		slower *results.Stages
		want   stage.Stage
	}{
		{metric: results.MetricThroughput, slower: writesLoseMore, want: stage.Disk},
		{metric: results.MetricThroughput, slower: getsLoseMore, want: stage.Confirm},
		{metric: results.MetricP99, slower: writesLoseMore, want: stage.Disk},
		{metric: "get-p99-latency-ns", slower: writesLoseMore, want: stage.Confirm},
		{metric: "put-p99-latency-ns", slower: getsLoseMore, want: stage.Disk},
		{metric: "insert-p99-latency-ns", slower: getsLoseMore, want: stage.Disk},
		{metric: "scan-p99-latency-ns", slower: getsLoseMore},
		{metric: "small-p99-latency-ns", slower: writesLoseMore},
		{metric: results.MetricDowntime, slower: writesLoseMore},
	} {
		assert.Equal(t, tt.want, blamedStage(tt.metric, stages(1, 1), tt.slower), tt.metric)
	}
}

// The large writes make up the slowest of all, and lose their time in another stage than the small ones.
func TestSlowestRequestsAreOfTheRankedSize(t *testing.T) {
	stages := func(factor float64) *results.Stages {
		all := timed(map[string]float64{"flow_control": 100 * factor})
		all.SetPart(results.Small, timed(map[string]float64{"disk": factor}))
		all.SetPart(results.Large, timed(map[string]float64{"flow_control": 100 * factor}))
		return &results.Stages{Writes: all}
	}
	assert.Equal(t, stage.Disk, blamedStage("small-p99-latency-ns", stages(1), stages(9)))
	assert.Empty(t, blamedStage("small-p50-latency-ns", stages(1), stages(9)))

	for metric, want := range map[string]stage.Subset{
		results.MetricP99:      stage.SlowestSmall,
		"large-p99-latency-ns": stage.SlowestLarge,
	} {
		run := runtest.WithSizes(metric)
		runtest.EditTrials(run, run.Variants[0].ID, func(t *results.Trial) { t.Stages = stages(1) })
		v := runtest.Summarize(run).Variants[0]
		for _, subset := range []stage.Subset{stage.SlowestRequests, stage.SlowestSmall, stage.SlowestLarge} {
			assert.Equal(t, subset == want, v.Breakdown(stage.WritePath.Stages(), subset) != nil, "%s: %s", metric, subset)
		}
	}
}

// If the slowest requests of one side are withheld, the whole latency of the other would seem to be the difference.
func TestNoAttributionWithoutTheSlowestRequests(t *testing.T) {
	few := timed(map[string]float64{"disk": 1})
	few.Count = 100
	slower := timed(map[string]float64{"disk": 2})
	assert.Empty(t, blamedStage(results.MetricP99, &results.Stages{Writes: few}, &results.Stages{Writes: slower}))
}

// In each trial, 2% of the writes wait 100 ms for the disk.
func TestDiskTimeOfSlowestRequests(t *testing.T) {
	const stall = 100 * time.Millisecond
	for name, change := range map[string]edit{
		"one trial has no slowest 1%": inRepetition("v01", 1, func(t *results.Trial) {
			t.Stages.Writes.Count = 99
			t.Stages.Writes.Slowest = []float64{0, 0}
		}),
		"the p99 falls on a failure": inTrials("v01", timeOut),
	} {
		run := runtest.OneLoad(runtest.Quiet)
		runtest.EditTrials(run, "", func(t *results.Trial) { setWrites(t, time.Millisecond, stall, 40) })
		got := analyze(edited(run, change)).Samples("v01").Estimate(stage.Disk.Key(stage.SlowestRequests))
		assert.InEpsilon(t, float64(stall), got.Center, results.MaxBucketWidth, name)
	}
}

// Eight clients of a closed loop take 4 ms in three trials, and 40 ms in one that has a tenth of
// the requests. The mean of the four trials would be 13 ms, and blame the disk.
func TestStagesAddUpToTheMeanOfTheHistogram(t *testing.T) {
	run := runtest.OneLoad([]float64{2000, 2000, 2000, 200})
	for _, trial := range runtest.TrialsOf(run, "") {
		latency := 8 * time.Second / time.Duration(trial.Operations)
		h := load.NewHistogram()
		h.Record(latency, trial.Operations)
		trial.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, 0)}
		trial.Response = runtest.Overall(results.NewLatency(h, 0))
		client := results.ClientTime{Count: trial.Operations, MeanNs: float64(latency)}
		trial.Stages = &results.Stages{Writes: &results.Breakdown{
			Count:    trial.Operations,
			Stages:   []string{"replication", "disk"},
			Mean:     []float64{3e6, float64(latency) - 3e6},
			Response: client,
			Service:  client,
		}}
	}
	v := runtest.Summarize(run).Variants[0]
	stages := v.Breakdown(stage.WritePath.Stages(), stage.AllRequests)
	_, meanNs := v.Latency.Tail(0)
	assert.InEpsilon(t, meanNs, stages.TotalNs, results.MaxBucketWidth)
	assert.InEpsilon(t, 32e9/6200, stages.Of(stage.Replication)+stages.Of(stage.Disk), 1e-9)
}

// Clients time a read-modify-write as a whole, so their latencies cannot tell which trial had the slowest writes.
func TestSlowestWritesOfReadModifyWrites(t *testing.T) {
	run := runtest.OneLoad(runtest.Quiet[:2])
	for i, stall := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond} {
		trial := &run.Trials[i]
		setWrites(trial, time.Millisecond, stall, 40)
		trial.Stages.Writes.Response = results.ClientTime{}
		trial.Stages.Writes.Service = results.ClientTime{}
	}
	got := analyze(run).Samples("v01").Estimate(stage.Disk.Key(stage.SlowestRequests))
	assert.InEpsilon(t, 200e6, got.Center, results.MaxBucketWidth)
}
