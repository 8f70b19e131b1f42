package runtest

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
)

// WithSizes compares two variants of equal throughput under a mix of value sizes. The small
// requests of the second take twice as long.
func WithSizes(metric string) *results.Run {
	run := Comparison(Throughputs{"lanes=a": Quiet, "lanes=b": Quiet})
	run.Experiment.Metric = metric
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"op": "put", "large-value-size": "4MiB", "large-value-ratio": "0.01"}
		for _, t := range TrialsOf(run, v.ID) {
			small := int64(1+i)*1e6 + int64(t.Repetition)
			t.Response["small"] = results.Latency{Count: 990, MeanNs: float64(small), P99Ns: small}
			t.Response["large"] = results.Latency{Count: 10, MeanNs: 1e8, P99Ns: 1e8}
		}
	}
	return run
}

// Drifting returns a run of two variants with six repetitions. The speed of each variant changes
// by the given fraction over ten intervals, and the noise of adjacent intervals is correlated.
func Drifting(drift map[string]float64, rate string) *results.Run {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // reproducible test data
	run := New([]results.Variant{Variant("v01", "a=1"), Variant("v02", "a=2")}, nil)
	for i := range run.Variants {
		v := &run.Variants[i]
		v.Config = map[string]string{"rate": rate}
		for repetition := 1; repetition <= 6; repetition++ {
			t := Trial(v.ID, repetition, 0)
			t.WindowS = 1
			noise := 0.0
			for interval := range 10 {
				noise = 0.8*noise + 0.03*random.NormFloat64()
				speed := (1 + drift[v.ID]*float64(interval)/9) * (1 + noise)
				p := results.Point{OffsetS: float64(interval) / 10, Operations: 1000, P50Ns: int64(1e6 / speed)}
				if rate == "0" {
					p.Operations = uint64(1000 * speed)
				}
				t.Series = append(t.Series, p)
			}
			t.Series = append(t.Series, results.Point{OffsetS: 1, Operations: 1}) // the drain
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

// Timeouts returns an open-loop run of two variants. The second responds ten times faster, but
// has the given error rate in each repetition.
func Timeouts(errorRates []float64) *results.Run {
	variants := []results.Variant{
		Baseline("v01", "attempt-timeout=0s"),
		Variant("v02", "attempt-timeout=5ms"),
	}
	for i := range variants {
		variants[i].Config = map[string]string{"rate": "5000"}
	}
	run := &results.Run{
		Complete:   true,
		Variants:   variants,
		Experiment: results.ExperimentInfo{Metric: results.MetricAuto, Axes: []string{"attempt-timeout"}},
	}
	random := rand.New(rand.NewPCG(21, 22)) //nolint:gosec // reproducible test data
	const operations = 2000
	addTrial := func(id string, repetition int, minLatencyNs, errorRate float64) {
		failed := int(errorRate * operations)
		h := load.NewHistogram()
		for range operations - failed {
			h.Record(time.Duration((1+random.Float64())*minLatencyNs), 1)
		}
		trial := Trial(id, repetition, float64(operations-failed))
		trial.Errors = uint64(failed)
		trial.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, trial.Errors)}
		trial.Response = Overall(results.NewLatency(h, trial.Errors))
		run.Trials = append(run.Trials, trial)
	}
	for i, errorRate := range errorRates {
		addTrial("v01", i+1, 50e6, 0)
		addTrial("v02", i+1, 5e6, errorRate)
	}
	return run
}

// Curve returns a comparison of variants with the given mean throughputs. The machine drifts
// between its six repetitions, and each trial has the given relative noise.
func Curve(seed uint64, noise float64, opsPerS map[string]float64) *results.Run {
	random := rand.New(rand.NewPCG(seed, 1)) //nolint:gosec // reproducible test data
	byName := Throughputs{}
	for _, name := range slices.Sorted(maps.Keys(opsPerS)) {
		for _, speed := range Noisy {
			byName[name] = append(byName[name], opsPerS[name]*speed/1000*math.Exp(noise*random.NormFloat64()))
		}
	}
	return Comparison(byName)
}

// SixLoads compares two builds under six loads, of which the new build is 15% faster on average. A
// repetition that is fast under one load is slow under the next. first, if it is not nil, replaces
// the new build's throughputs under the first load.
func SixLoads(first []float64) *results.Run {
	before := Throughputs{}
	after := Throughputs{}
	for i := range 6 {
		name := fmt.Sprintf("clients=%d", i+1)
		before[name] = Quiet
		after[name] = []float64{1200, 1100, 1200, 1100, 1200, 1100}
		if i%2 > 0 {
			slices.Reverse(after[name])
		}
	}
	if first != nil {
		after["clients=1"] = first
	}
	return TwoBuilds(Of(before), Of(after))
}

// Downtime returns a run of one variant that is down for the given time in each of 40 repetitions.
// If censored is set, that time is only a lower bound.
func Downtime(d time.Duration, censored bool) *results.Run {
	run := WithMetric(results.MetricDowntime, OneLoad(slices.Repeat([]float64{1000}, 40)))
	return EditTrials(run, "", func(t *results.Trial) {
		t.DowntimeNs = int64(d) + int64(t.Repetition)
		if censored {
			t.CensoredMetrics = []string{results.MetricDowntime}
		}
	})
}

// Doubtful returns a run with four kinds of warnings.
func Doubtful() *results.Run {
	run := New([]results.Variant{
		Variant("v01", "a=1"),
		WithRole(results.RoleAA, Variant("v02", "a=1")),
	}, Throughputs{
		"v01": {100, 101, 99, 100, 100},
		"v02": {120, 121, 119, 120, math.NaN()},
	})
	run.Trials[0].Warnings.Add(warning.Election.New())
	run.Warnings.Add(warning.TargetNote.New("note", "3 keys are left"))
	return run
}

// BothLoops compares two batching strategies in a closed and in an open loop, each with an A/A control.
// batching=linger has half the throughput in the first, and half the latency in the second.
func BothLoops() *results.Run {
	b := NewBuilder(1, results.ExperimentInfo{
		Axes:        []string{"rate", "batching"},
		Metric:      results.MetricAuto,
		Repetitions: 4,
		DurationS:   1,
	})
	for _, load := range []struct {
		rate                       string
		lingerOpsPerS, lingerP50Ns float64
	}{
		{rate: "rate=0", lingerOpsPerS: 5e3, lingerP50Ns: 2e6},
		{rate: "rate=10000", lingerOpsPerS: 10e3, lingerP50Ns: 0.5e6},
	} {
		baseline := b.AddMeasured(10e3, 1e6, load.rate, "batching=greedy")
		baseline.Baseline = true
		b.AddMeasured(load.lingerOpsPerS, load.lingerP50Ns, load.rate, "batching=linger")
		b.AddVariant(results.RoleAA, 10e3, 1e6, load.rate, "batching=greedy")
	}
	b.AddTrials()
	return b.Run
}

// WithControl adds an A/A control with the given throughputs to a run, for the baseline with the given ID.
func WithControl(run *results.Run, baselineID string, opsPerS []float64) *results.Run {
	control := *run.Variant(baselineID)
	control.ID += "-aa"
	control.Role = results.RoleAA
	control.Baseline = false
	run.Variants = append(run.Variants, control)
	run.Trials = append(run.Trials, New([]results.Variant{control}, Throughputs{control.ID: opsPerS}).Trials...)
	return run
}

// WithTails leaves the metric of a run to the analysis, and gives its variants these p99 latencies in
// microseconds, one for each repetition. It returns the run.
func WithTails(run *results.Run, p99s ...[]float64) *results.Run {
	for i, v := range run.Variants {
		EditTrials(run, v.ID, func(t *results.Trial) {
			p99 := int64(1e3 * p99s[i][t.Repetition-1])
			t.Response = Overall(results.Latency{Count: t.Operations, P50Ns: p99 / 2, P99Ns: p99})
		})
	}
	return WithMetric(results.MetricAuto, run)
}
