package studytest

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/runtest"
)

// LoadExperiment returns a built-in experiment.
func LoadExperiment(t *testing.T, name string) *experiment.Experiment {
	t.Helper()
	e, err := experiment.Load(name, experiment.NewRegistry())
	require.NoError(t, err)
	return e
}

// Simulate returns a run of an experiment in which each variant has a random throughput, with 1%
// noise between repetitions.
func Simulate(t *testing.T, e *experiment.Experiment, seed uint64) *results.Run {
	t.Helper()
	matrix, err := experiment.Expand(e)
	require.NoError(t, err)
	run := &results.Run{Design: matrix.Design, Experiment: results.ExperimentInfo{
		Name:        e.Name,
		Question:    e.Question,
		Axes:        matrix.Axes,
		BuiltIn:     study.NewRun(e, matrix).Experiment.BuiltIn,
		Metric:      e.Metric,
		Columns:     e.Columns,
		Reasons:     e.Reasons(),
		Repetitions: e.Measure.Repetitions,
	}}
	random := rand.New(rand.NewPCG(seed, 1)) //nolint:gosec // reproducible test data
	levels := map[string]float64{}
	for _, planned := range matrix.Variants {
		v := planned.Variant
		v.Config = maps.Clone(v.Config)
		run.Variants = append(run.Variants, v)
		level := 1000 + 1000*random.Float64()
		if v.Role == results.RoleAA {
			level = levels[matrix.Design.GroupOf(v.ID).Control.Original]
		}
		levels[v.ID] = level
		for repetition := 1; repetition <= e.Measure.Repetitions; repetition++ {
			opsPerS := level * math.Exp(0.01*random.NormFloat64())
			ns := int64(1e12 / opsPerS)
			trial := runtest.Trial(v.ID, repetition, opsPerS)
			trial.BytesPerS = opsPerS * planned.Spec().Load.SmallSizes().Mean()
			trial.DowntimeNs = ns
			trial.CatchUpS = float64(ns) / 1e9
			trial.Response = runtest.Overall(results.Latency{
				Count:  trial.Operations,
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
