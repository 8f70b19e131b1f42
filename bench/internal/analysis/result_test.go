package analysis_test

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/studytest"
)

func loadExperiment(t *testing.T, name string) *experiment.Experiment {
	t.Helper()
	e, err := experiment.Load(name, experiment.NewRegistry())
	require.NoError(t, err)
	return e
}

// simulate returns a run of an experiment in which each variant has a random throughput, with 1%
// noise between repetitions.
func simulate(t *testing.T, e *experiment.Experiment, seed uint64) *results.Run {
	t.Helper()
	matrix, err := experiment.Expand(e)
	require.NoError(t, err)
	run := &results.Run{Experiment: results.ExperimentInfo{
		Name:        e.Name,
		Question:    e.Question,
		Axes:        matrix.Axes,
		GroupBy:     e.GroupBy,
		Metric:      e.Metric,
		Margin:      experiment.Margin,
		Repetitions: e.Measure.Repetitions,
	}}
	random := rand.New(rand.NewPCG(seed, 1))
	for _, planned := range matrix.Variants {
		v := planned.Variant
		v.Config = maps.Clone(v.Config)
		run.Variants = append(run.Variants, v)
		level := 1000 + 1000*random.Float64()
		for repetition := 1; repetition <= e.Measure.Repetitions; repetition++ {
			opsPerS := level * math.Exp(0.01*random.NormFloat64())
			ns := int64(1e12 / opsPerS)
			trial := runtest.Trial(v.ID, repetition, opsPerS)
			trial.BytesPerS = opsPerS * planned.Settings.ValueSize.Mean()
			trial.DowntimeNs = ns
			trial.CatchUpS = float64(ns) / 1e9
			trial.Response = runtest.Overall(results.Latency{
				MeanNs: float64(ns), P50Ns: ns, P90Ns: 2 * ns, P99Ns: 3 * ns, P999Ns: 4 * ns, MaxNs: 5 * ns,
			})
			for _, op := range v.ReportedOperations() {
				trial.Response[op] = trial.Response[results.AllOperations]
			}
			if e.Measure.Repetitions < stats.MinRepetitions { // the experiment relies on short slices
				trial.ShortSlices = &results.ShortSlices{Group: repetition, Count: 20, LogVariance: 1e-4}
			}
			run.Trials = append(run.Trials, trial)
		}
	}
	return run
}

// Every built-in experiment asks a question, gets results with a confidence level, and has an A/A
// control if it compares anything.
func TestBuiltinExperiments(t *testing.T) {
	for i, name := range experiment.Names() {
		t.Run(name, func(t *testing.T) {
			e := loadExperiment(t, name)
			assert.Regexp(t, `\?$`, e.Question)
			run := simulate(t, e, uint64(i))
			doc := studytest.Describe(t, run)
			assert.NotEmpty(t, doc.Results)
			for _, result := range doc.Results {
				if result.Measured > 1 {
					assert.NotZero(t, result.Confidence, result.Conclusion)
				}
				assert.NotRegexp(t, `  | [:.,]`, result.Conclusion, "a name is missing")
			}
			isCompared := func(v *results.Variant) bool { return v.BaselineID != "" }
			isControl := func(v results.Variant) bool { return v.Role == results.RoleAA }
			if slices.ContainsFunc(run.MeasuredVariants(), isCompared) {
				assert.True(t, slices.ContainsFunc(run.Variants, isControl), "no A/A control")
			}
		})
	}
}

func TestConclusionFitsTheExperiment(t *testing.T) {
	inMemory := loadExperiment(t, "storage")
	require.NoError(t, inMemory.Set("storage", "memory"))
	for _, tt := range []struct {
		experiment *experiment.Experiment
		results    int
		want       string
	}{
		{ // The simulated MB/s grow with the value size.
			experiment: loadExperiment(t, "value-size"),
			results:    1,
			want:       `^Throughput is still rising at value-size=16MiB, the highest load measured\.$`,
		},
		{experiment: loadExperiment(t, "snapshot"), results: 1, want: `with events="join at 500ms" snapshot-rate=0`},
		// Being slower is no reason to turn off TLS.
		{experiment: loadExperiment(t, "tls"), results: 3, want: `^Trade-off: .* with tls=off; `},
		// There is nothing to choose from.
		{experiment: inMemory, results: 3, want: `^Measured throughput: .* ops/s\.$`},
	} {
		doc := studytest.Describe(t, simulate(t, tt.experiment, 3))
		assert.Len(t, doc.Results, tt.results, tt.experiment.Name)
		for _, result := range doc.Results {
			assert.Regexp(t, tt.want, result.Conclusion, tt.experiment.Name)
		}
	}
}

// If an experiment compares two builds, all results are about the builds, whatever else it varies.
func TestBuildsAreComparedWithEachOther(t *testing.T) {
	speedOfCalls := map[string]float64{"batched": 4, "unary-raw": 2, "unary": 1}
	speedOfBuild := map[string]float64{"old": 1, "new": 0.8}
	for _, name := range []string{"quick", "small-values", "chunk-size", "concurrency"} {
		e := loadExperiment(t, name)
		require.NoError(t, e.SetVary("batching", []string{"greedy", "none"}))
		require.NoError(t, e.SetVary("server-bin", []string{"old", "new"}))
		run := simulate(t, e, 1)
		for _, v := range run.Variants {
			for _, trial := range runtest.TrialsOf(run, v.ID) {
				trial.OpsPerS = 1000 * speedOfCalls[v.Config["calls"]] * speedOfBuild[v.Config["server-bin"]]
				trial.BytesPerS = 256 * trial.OpsPerS
			}
		}
		for _, result := range studytest.Describe(t, run).Results {
			const want = "Keep server-bin=old: server-bin=new lowers throughput (-20%, 95% CI [-20%, -20%])."
			assert.Equal(t, want, result.Conclusion, "%s: %v", name, result.Conditions)
		}
	}
}

// If noise may hide a large gain, throughput has not saturated and the baseline is not recommended.
func TestNoiseHidesGain(t *testing.T) {
	for _, axis := range []string{"clients", "codec"} {
		run := runtest.Of(runtest.Throughputs{axis + "=1": {100, 100, 100, 100}, axis + "=2": {100, 150, 300, 600}})
		run.Variants[0].Baseline = true
		assert.Regexp(t, `^Inconclusive: the confidence intervals are too wide to rank the variants; `+
			`a gain of up to \d+% over \w+=1 is not ruled out\. So far, \w+=2 is inconclusive`,
			studytest.FirstResult(t, run).Conclusion)
	}
}

// The possible gain is the upper bound for throughput, and the lower bound for latency.
func TestMaxPossibleGain(t *testing.T) {
	comparisons := []analysis.Comparison{
		{Ratio: stats.Estimate{Lo: 5, Hi: 9, Confidence: stats.Confidence}},
		{Ratio: stats.Estimate{Lo: 0.9, Hi: 1.25, Confidence: stats.Confidence}},
		{Ratio: stats.Estimate{Center: 3}},
	}
	for metric, want := range map[string]float64{"ops/s": 0.25, "p99-latency-ns": 0.1} {
		result := analysis.Result{Metric: metric, Comparisons: comparisons}
		assert.InDelta(t, want, result.MaxPossibleGain(), 1e-9, metric)
	}
}

// One change under many loads gets one conclusion. It is more precise than that of each load,
// because here a repetition that is fast under one load is slow under the next.
func TestGeomeanOverLoads(t *testing.T) {
	before := runtest.Throughputs{}
	after := runtest.Throughputs{}
	for i, name := range []string{"clients=1", "clients=2", "clients=3", "clients=4", "clients=5", "clients=6"} {
		before[name] = runtest.Quiet
		after[name] = []float64{1200, 1100, 1200, 1100, 1200, 1100}
		if i%2 > 0 {
			slices.Reverse(after[name])
		}
	}
	assert.Equal(t, "Use server-bin=new instead of server-bin=old: on average over 6 loads, "+
		"server-bin=new raises throughput (+15%, 95% CI [+15%, +15%]).",
		studytest.Describe(t, runtest.TwoBuilds(runtest.Of(before), runtest.Of(after))).Conclusion)

	after["clients=1"] = runtest.Scaled(0.8, runtest.Quiet)
	assert.Regexp(t, `^Compared with server-bin=old: .* \(\+8%, .* Exceptions: -20% throughput .* at clients=1\.$`,
		studytest.Describe(t, runtest.TwoBuilds(runtest.Of(before), runtest.Of(after))).Conclusion, "the average must not hide a loss")
}

// Without a baseline, the first variant under each load takes its place.
func TestGeomeanWithoutBaseline(t *testing.T) {
	byName := runtest.Throughputs{"clients=1": runtest.Quiet}
	for _, clients := range []string{"2", "4", "8", "16", "32"} {
		byName["clients="+clients+"/codec=a"] = runtest.Quiet
		byName["clients="+clients+"/codec=b"] = runtest.Scaled(0.5, runtest.Quiet)
	}
	run := runtest.Of(byName)
	run.Experiment.Axes = []string{"clients", "codec"}
	run.Experiment.Repetitions = 6
	assert.Equal(t, "Keep codec=a: on average over 5 loads, codec=b lowers throughput (-50%, 95% CI [-50%, -50%]).",
		studytest.Describe(t, run).Conclusion)
}

// An interrupted run may be missing the load with the highest throughput.
func TestPeakThroughputOfInterruptedRun(t *testing.T) {
	run := simulate(t, loadExperiment(t, "quick"), 1)
	assert.NotContains(t, studytest.Describe(t, run).Conclusion, "so far")

	first := run.MeasuredVariants()[0].ID
	run.Trials = slices.DeleteFunc(run.Trials, func(trial results.Trial) bool { return trial.Variant != first })
	assert.Regexp(t, `^Peak throughput so far: [\d.]+k put ops/s`, studytest.Describe(t, run).Conclusion)

	run.Complete = true
	assert.NotContains(t, studytest.Describe(t, run).Conclusion, "so far")
}

// A variant is the best only if it beats the runner-up, however far it is ahead of the baseline.
func TestBestMustBeatRunnerUp(t *testing.T) {
	byName := runtest.Throughputs{
		"size=a": {10, 10.1, 9.9, 10},
		"size=b": {28.6, 27.8, 28.4, 28},
		"size=c": {28, 28.3, 27.8, 28.3},
	}
	result := studytest.FirstResult(t, runtest.Comparison(byName))
	assert.Equal(t, "v02", result.Best)
	assert.Equal(t, []string{"v03"}, result.Contenders)
	assert.False(t, result.SignificantlyBest())
	assert.Contains(t, result.Conclusion, "but not significantly better than size=c.")

	byName["size=c"] = runtest.Scaled(0.8, byName["size=c"])
	result = studytest.FirstResult(t, runtest.Comparison(byName))
	assert.True(t, result.SignificantlyBest())
	assert.NotContains(t, result.Conclusion, "but not")
}

// A wide interval is neither a reason to keep the baseline nor evidence of equivalence.
func TestNoAdviceFromWideIntervals(t *testing.T) {
	// Relative to quiet, the intervals are [-14%, +16%] and [-27%, +5%].
	mayGain := []float64{1130, 870, 1130, 870, 1130, 870}
	mayLose := []float64{1000, 760, 1000, 760, 1000, 760}
	ranking := func(a, b []float64) *results.Run {
		return runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": a, "b=1": b}, "a=1", "b=1")
	}
	latencyByLoad := runtest.Of(runtest.Throughputs{"clients=1": runtest.Quiet, "clients=2": runtest.Scaled(0.5, runtest.Quiet)})
	latencyByLoad.Experiment.Metric = "p99-latency-ns"

	for _, tt := range []struct {
		run  *results.Run
		want string
	}{
		{
			run:  runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": mayGain}),
			want: `^Inconclusive: .* up to 1\d% over codec=a is not ruled out\. So far, codec=b is inconclusive`,
		},
		{
			run:  runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": mayLose}),
			want: `^Keep codec=a: codec=b is inconclusive \(95% CI \[-2\d%, \+\d%\]\)\.$`,
		},
		{
			run:  runtest.Of(runtest.Throughputs{"clients=1": runtest.Quiet, "clients=2": mayGain}),
			want: `^Inconclusive: .* up to 1\d% over clients=1 is not ruled out\.`,
		},
		{
			run:  ranking(runtest.Quiet, mayGain),
			want: `^Inconclusive: .* up to \d+% over the baseline is not ruled out\.$`,
		},
		{
			run:  ranking(runtest.Scaled(0.5, runtest.Quiet), mayGain),
			want: `^Largest slowdown: a=1 \(-50%\)\. No improvement is significant, but a gain of up to \d+% over`,
		},
		{run: ranking(runtest.Quiet, mayLose), want: `^Keep the defaults\.$`},
		{run: latencyByLoad, want: `^No load has a significantly lower p99 latency than clients=1\.$`},
	} {
		assert.Regexp(t, tt.want, studytest.FirstResult(t, tt.run).Conclusion)
	}
}

// A variant that an interrupted run never measured has neither failed nor lost.
func TestUnmeasuredVariantIsNotJudged(t *testing.T) {
	for _, run := range []*results.Run{
		runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": runtest.Quiet}, "a=1", "b=1"),
		runtest.Ranking(runtest.Throughputs{"v00": runtest.Quiet, "a=1": runtest.Scaled(0.5, runtest.Quiet)}, "a=1", "b=1"),
		runtest.Comparison(runtest.Throughputs{"b=0": runtest.Quiet, "b=1": nil}),
		runtest.Comparison(runtest.Throughputs{"b=1": nil, "b=2": runtest.Quiet}),
	} {
		doc := studytest.Describe(t, run)
		assert.Contains(t, doc.Conclusion, "there are no valid trials of b=1")
		assert.NotRegexp(t, `Keep|Use|b=1 \(`, doc.Conclusion)
		assert.Empty(t, doc.Failures)
	}
}
