package analysis

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// steadyMargin is the largest change between the halves of a window without a warning.
const steadyMargin = 0.1

// Drift returns the speed of the second half of the trials' windows over that of the first:
// throughput or, at a fixed rate, one over the median latency. Near 1, a longer warm-up would not
// change the results. A single trial can't show that: neighbouring intervals share their noise, and it
// looks like a trend.
func Drift(run *results.Run) stats.Estimate { return windowChange(run, "", confidence) }

// windowChange is the Drift of one variant or, for "", of all.
func windowChange(run *results.Run, variant string, confidence float64) stats.Estimate {
	paced := map[string]bool{} // by the IDs of the variants
	for i := range run.Variants {
		paced[run.Variants[i].ID] = run.Variants[i].Rate() > 0
	}
	var first, second []float64
	var repetitions []int
	for _, t := range run.TrialsOf(variant, results.TrialMeasured) {
		if t.Outcome != results.OutcomeOK || len(t.Events) > 0 {
			continue
		}
		early, late := halves(t, paced[t.Variant])
		repetitions = append(repetitions, t.Repetition)
		first = append(first, early)
		second = append(second, late)
	}
	if run.Experiment.Interleaved {
		first, second = meanByBlock(repetitions, first), meanByBlock(repetitions, second)
	}
	return stats.PairedRatio(second, first, confidence)
}

// halves returns the speed in each half of a trial's window.
func halves(t *results.Trial, openLoop bool) (first, second float64) {
	window := Window(t)
	half := len(window) / 2
	return speed(window[:half], openLoop), speed(window[len(window)-half:], openLoop)
}

// Window returns a trial's time series without the drain, and without an interval that the end cuts short.
func Window(t *results.Trial) []results.Point {
	window := t.Series
	for len(window) > 1 && window[len(window)-1].OffsetS+0.9*window[1].OffsetS > t.WindowS {
		window = window[:len(window)-1]
	}
	return window
}

// meanByBlock returns the geometric mean of each block's values. Trials side by side share the drift of
// the machine, so they count once.
func meanByBlock(repetitions []int, values []float64) []float64 {
	byBlock := map[int][]float64{}
	for i, x := range values {
		if !math.IsNaN(x) {
			byBlock[repetitions[i]] = append(byBlock[repetitions[i]], x)
		}
	}
	var means []float64
	for _, repetition := range slices.Sorted(maps.Keys(byBlock)) {
		means = append(means, stat.GeometricMean(byBlock[repetition], nil))
	}
	return means
}

// speed returns the number of operations in some intervals or, in an open loop, one over their
// mean median latency; NaN for fewer than 10 operations.
func speed(points []results.Point, openLoop bool) float64 {
	operations, latency, answered := 0.0, 0.0, 0.0
	for _, p := range points {
		operations += float64(p.Operations)
		if p.Operations > 0 {
			latency, answered = latency+float64(p.P50Ns), answered+1
		}
	}
	switch {
	case operations < 10:
		return math.NaN()
	case openLoop:
		return answered / latency
	}
	return operations
}

// IsSteady reports whether a Drift is proven to be negligible.
func IsSteady(change stats.Estimate) bool {
	return change.HasInterval() && change.MaxFactor() <= 1+steadyMargin
}

// RunToRunNoise is the noise of ChangeSince between two runs of one build: four runs of quick within six hours differed
// by that much.
const RunToRunNoise = 0.1

// ChangeSince returns the throughput of a run over that of an earlier one: the geometric mean over equal variants, and
// the lowest ratio of any of them. Each is relative to bare gRPC in its own run. Plain figures can't be compared, since
// a shared machine does twice as much in one hour as in another. Both results are NaN if no variant is in both runs.
func ChangeSince(earlier, run *results.Run) (mean, lowest float64) {
	before, now := newSummarizer(earlier), newSummarizer(run)
	var ratios []float64
	for _, v := range run.MeasuredVariants() {
		for _, old := range earlier.MeasuredVariants() {
			ratio := now.samples[v.ID].estimate(results.MetricEchoFraction).Center / before.samples[old.ID].estimate(results.MetricEchoFraction).Center
			if ratio > 0 && sameSettings(v, old) {
				ratios = append(ratios, ratio)
			}
		}
	}
	if len(ratios) == 0 {
		return math.NaN(), math.NaN()
	}
	return stat.GeometricMean(ratios, nil), slices.Min(ratios)
}

// sameSettings reports whether variants of two builds agree on all settings known to both, wherever the
// builds are.
func sameSettings(a, b *results.Variant) bool {
	for key, value := range a.Config {
		if other, ok := b.Config[key]; ok && other != value && key != results.ServerBinKey {
			return false
		}
	}
	return maps.Equal(a.Params, b.Params)
}
