// Package runtest builds synthetic runs for the tests of analyses and studies.
package runtest

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// Throughputs holds the ops/s of each variant in each repetition. NaN stands for an invalid trial.
type Throughputs map[string][]float64

// Throughputs of six repetitions.
var (
	Quiet = []float64{1000, 1002, 998, 1001, 999, 1000}
	Noisy = []float64{1000, 1300, 800, 1100, 900, 1050}

	// MayGain and MayLose have wide intervals relative to Quiet: [-15%, +15%] and [-26%, +2%].
	MayGain = []float64{1130, 870, 1130, 870, 1130, 870}
	MayLose = []float64{1000, 760, 1000, 760, 1000, 760}
)

// Scaled returns the values multiplied by a factor.
func Scaled(factor float64, values []float64) []float64 {
	var products []float64
	for _, x := range values {
		products = append(products, factor*x)
	}
	return products
}

// Variant returns a measured variant whose Params come from its name, such as "a=1/b=2".
func Variant(id, name string) results.Variant {
	v := results.Variant{
		ID:     id,
		Name:   name,
		Role:   results.RoleMeasured,
		Params: map[string]string{},
	}
	for setting := range strings.SplitSeq(name, "/") {
		if key, value, ok := strings.Cut(setting, "="); ok {
			v.Params[key] = value
		}
	}
	return v
}

// Baseline is like Variant for a baseline.
func Baseline(id, name string) results.Variant {
	v := Variant(id, name)
	v.Baseline = true
	return v
}

// WithRole returns the variant with another role.
func WithRole(role string, v results.Variant) results.Variant {
	v.Role = role
	return v
}

// Trial returns a valid measured trial of one second.
func Trial(variant string, repetition int, opsPerS float64) results.Trial {
	return results.Trial{
		Variant:    variant,
		Repetition: repetition,
		Kind:       results.TrialMeasured,
		Outcome:    results.OutcomeOK,
		LoadResult: results.LoadResult{Operations: uint64(opsPerS), OpsPerS: opsPerS},
	}
}

// New returns a run of the variants, with throughputs by variant ID.
func New(variants []results.Variant, byID Throughputs) *results.Run {
	run := &results.Run{
		Schema:     results.Schema,
		Variants:   variants,
		Experiment: results.ExperimentInfo{Name: "synthetic", Metric: "ops/s", Repetitions: 5},
	}
	for _, v := range variants {
		for _, axis := range slices.Sorted(maps.Keys(v.Params)) {
			if !slices.Contains(run.Experiment.Axes, axis) {
				run.Experiment.Axes = append(run.Experiment.Axes, axis)
			}
		}
		for i, opsPerS := range byID[v.ID] {
			t := Trial(v.ID, i+1, 0)
			if math.IsNaN(opsPerS) {
				t.Downgrade(results.OutcomeInvalid, "broken")
			} else {
				t = Trial(v.ID, i+1, opsPerS)
				t.Response = Overall(results.Latency{P50Ns: int64(1e9 / opsPerS), P99Ns: int64(2e9 / opsPerS)})
			}
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

// Overall returns the latencies of a load that has only one operation type.
func Overall(l results.Latency) map[string]results.Latency {
	return map[string]results.Latency{results.AllOperations: l}
}

// Of returns a complete run without a baseline, from throughputs by variant name. The variants
// get the IDs v01, v02 and so on, in the order of their names.
func Of(byName Throughputs) *results.Run {
	var variants []results.Variant
	byID := Throughputs{}
	for i, name := range slices.Sorted(maps.Keys(byName)) {
		v := Variant(fmt.Sprintf("v%02d", i+1), name)
		v.Config = map[string]string{"value-size": "256"}
		variants = append(variants, v)
		byID[v.ID] = byName[name]
	}
	run := New(variants, byID)
	run.Complete = true
	return run
}

// Comparison is like Of, but makes the first variant the baseline of the others.
func Comparison(byName Throughputs) *results.Run {
	run := Of(byName)
	run.Variants[0].Baseline = true
	return run
}

// TwoBuilds merges two runs with the same loads into one that compares an old and a new build. It
// appends "-old" and "-new" to the variant IDs.
func TwoBuilds(before, after *results.Run) *results.Run {
	run := &results.Run{Complete: true, Experiment: before.Experiment}
	run.Experiment.Axes = append([]string{param.ServerBin.Name}, run.Experiment.Axes...)
	run.Experiment.Repetitions = 6
	add := func(build string, from *results.Run) {
		for _, v := range from.Variants {
			v.Params = maps.Clone(v.Params)
			v.Params[param.ServerBin.Name] = build
			v.Baseline = build == "old"
			v.ID += "-" + build
			run.Variants = append(run.Variants, v)
		}
		for _, t := range from.Trials {
			t.Variant += "-" + build
			run.Trials = append(run.Trials, t)
		}
	}
	add("old", before)
	add("new", after)
	return run
}

// TrialsOf returns the measured trials of a variant, or of all variants if id is empty.
func TrialsOf(run *results.Run, id string) []*results.Trial {
	return run.TrialsOf(id, results.TrialMeasured)
}

// FailVariant makes all trials of a variant fail, and returns the run.
func FailVariant(run *results.Run, id, problem string) *results.Run {
	return EditTrials(run, id, func(t *results.Trial) { t.Downgrade(results.OutcomeFailed, problem) })
}

// SetErrors gives a trial successful operations of about 1 ms each, and some that failed.
func SetErrors(t *results.Trial, succeeded, failed int) {
	h := load.NewHistogram()
	for i := range succeeded {
		h.Record(time.Millisecond+time.Duration(i), 1)
	}
	t.Operations = uint64(succeeded)
	t.Errors = uint64(failed)
	t.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, t.Errors)}
	l := results.NewLatency(h, t.Errors)
	t.Response = Overall(l)
	t.Service = Overall(l)
}

// OneLoad returns a run of a single variant.
func OneLoad(opsPerS []float64) *results.Run { return Of(Throughputs{"clients=1": opsPerS}) }

// TwoLoads returns a run of two variants that differ in the number of clients.
func TwoLoads(first, second []float64) *results.Run {
	return Of(Throughputs{"clients=1": first, "clients=2": second})
}

// EditTrials calls edit for the measured trials of a variant, or of all variants if id is empty. It
// returns the run.
func EditTrials(run *results.Run, id string, edit func(*results.Trial)) *results.Run {
	for _, t := range TrialsOf(run, id) {
		edit(t)
	}
	return run
}

// WithMetric sets the primary metric of a run, and returns the run.
func WithMetric(metric string, run *results.Run) *results.Run {
	run.Experiment.Metric = metric
	for i := range run.Design.Groups {
		run.Design.Groups[i].Goal.Metric = metric
		run.Design.Groups[i].Goal.WeighsSideEffects = false
	}
	return run
}
