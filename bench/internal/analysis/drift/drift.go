package drift

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// Margin is the largest change between the halves of a trial that counts as a steady state.
const Margin = 0.1

// Of returns the speed in the second half of the measurement windows relative to the first,
// over all trials of a run. Speed is throughput in a closed loop, and the inverse of the median
// latency in an open loop. A ratio near 1 means that a longer warm-up would not change the results.
//
// A single trial cannot show this, because the noise in adjacent intervals is correlated and looks
// like a trend.
func Of(run *results.Run) stats.Estimate { return ofVariant(run, "", stats.Confidence) }

// ofVariant returns the Drift of one variant, or of all variants if id is empty.
func ofVariant(run *results.Run, id string, level float64) stats.Estimate {
	var first, second []float64
	var repetitions []int
	for _, t := range run.TrialsOf(id, results.TrialMeasured) {
		if t.Outcome != results.OutcomeOK || !ShouldBeSteady(t) {
			continue
		}
		early, late := SpeedByHalf(t, run.Variant(t.Variant))
		repetitions = append(repetitions, t.Repetition)
		first = append(first, early)
		second = append(second, late)
	}
	// Interleaved trials share the machine's drift, so each repetition counts as one sample.
	if run.Experiment.Interleaved {
		first = meanByRepetition(repetitions, first)
		second = meanByRepetition(repetitions, second)
	}
	return stats.PairedRatio(second, first, level)
}

// Check returns one warning if the run as a whole was not steady. Otherwise it returns one
// for each variant that was not, since opposite drifts cancel out in the average.
func Check(run *results.Run) []warning.Warning {
	isLarge := func(drift stats.Estimate) bool {
		return drift.Significant() && max(drift.Center, 1/drift.Center) > 1+Margin
	}
	if drift := Of(run); isLarge(drift) {
		return []warning.Warning{newWarning(run, drift)}
	}
	variants := run.MeasuredVariants()
	level := stats.PerComparisonConfidence(stats.Confidence, len(variants))
	var warnings []warning.Warning
	for _, v := range variants {
		if drift := ofVariant(run, v.ID, level); isLarge(drift) {
			w := newWarning(run, drift).About(v.ID)
			w.Subject = v.Name
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// ShouldBeSteady reports whether neither events nor a growing queue are known to change a trial's speed.
func ShouldBeSteady(t *results.Trial) bool { return len(t.Events) == 0 && !t.Overloaded }

// SpeedByHalf returns the speed in each half of a trial's measurement window.
func SpeedByHalf(t *results.Trial, v *results.Variant) (first, second float64) {
	points := t.SeriesInWindow()
	half := len(points) / 2
	openLoop := v.Rate() > 0
	first = speed(points[:half], openLoop)
	second = speed(points[len(points)-half:], openLoop)

	// Even at a constant speed, each client may complete one more operation in one of the halves.
	tolerance := float64(param.Clients.Of(v.Config))
	if v.Thinks() { // the counts vary at most like those of a Poisson process
		const deviations = 3
		tolerance += deviations * math.Sqrt(first+second)
	}
	if !openLoop && math.Abs(second-first) <= tolerance {
		return first, first
	}
	return first, second
}

// speed returns the number of operations in some intervals or, in an open loop, the inverse of the
// mean of their median latencies. It returns NaN if there are too few operations to tell.
func speed(points []results.Point, openLoop bool) float64 {
	const minOperations = 10
	var operations, latencySum, activeIntervals float64
	for _, p := range points {
		if p.Operations > 0 {
			operations += float64(p.Operations)
			latencySum += float64(p.P50Ns)
			activeIntervals++
		}
	}
	switch {
	case operations < minOperations:
		return math.NaN()
	case openLoop:
		return activeIntervals / latencySum
	}
	return operations
}

// meanByRepetition returns the geometric mean of the values of each repetition. values[i] belongs
// to repetitions[i].
func meanByRepetition(repetitions []int, values []float64) []float64 {
	grouped := map[int][]float64{}
	for i, value := range values {
		if !math.IsNaN(value) {
			grouped[repetitions[i]] = append(grouped[repetitions[i]], value)
		}
	}
	var means []float64
	for _, repetition := range slices.Sorted(maps.Keys(grouped)) {
		means = append(means, stat.GeometricMean(grouped[repetition], nil))
	}
	return means
}

func newWarning(run *results.Run, drift stats.Estimate) warning.Warning {
	remedy := run.DriftRemedy(drift.Center)
	return warning.Drift.New("flag", "--"+remedy.Option, "length", remedy.Length).WithEstimate(drift)
}
