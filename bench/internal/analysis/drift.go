package analysis

import (
	"maps"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// steadyMargin is the largest change between the halves of a trial that counts as a steady state.
const steadyMargin = 0.1

// Keys of Samples.halves.
const (
	firstHalf  = "first"
	secondHalf = "second"
)

// Drift returns the speed in the second half of the measurement windows relative to the first,
// over all trials of a run. Speed is throughput in a closed loop, and the inverse of the median
// latency in an open loop. A ratio near 1 means that a longer warm-up would not change the results.
//
// A single trial cannot show this, because the noise in adjacent intervals is correlated and looks
// like a trend.
func Drift(run *results.Run) stats.Estimate { return variantDrift(run, "", confidence) }

// variantDrift returns the Drift of one variant, or of all variants if id is empty.
func variantDrift(run *results.Run, id string, level float64) stats.Estimate {
	var first, second []float64
	var repetitions []int
	for _, t := range run.TrialsOf(id, results.TrialMeasured) {
		if t.Outcome != results.OutcomeOK || !shouldBeSteady(t) {
			continue
		}
		early, late := speedByHalf(t, run.Variant(t.Variant))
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

// checkDrift returns one warning if the run as a whole was not steady. Otherwise it returns one
// for each variant that was not, since opposite drifts cancel out in the average.
func checkDrift(run *results.Run) []results.Warning {
	isLarge := func(drift stats.Estimate) bool {
		return drift.Significant() && max(drift.Center, 1/drift.Center) > 1+steadyMargin
	}
	if drift := Drift(run); isLarge(drift) {
		return []results.Warning{driftWarning(run, drift)}
	}
	variants := run.MeasuredVariants()
	level := stats.PerComparisonConfidence(confidence, len(variants))
	return checkEach(run, variants, func(run *results.Run, v *results.Variant) (results.Warning, bool) {
		drift := variantDrift(run, v.ID, level)
		w := driftWarning(run, drift)
		w.Subject = v.Name
		return w, isLarge(drift)
	})
}

// shouldBeSteady reports whether neither events nor a growing queue are known to change a trial's speed.
func shouldBeSteady(t *results.Trial) bool { return len(t.Events) == 0 && !t.Overloaded }

// addHalves records the speed in each half of a trial that should be steady.
func (s *Samples) addHalves(t *results.Trial) {
	if shouldBeSteady(t) {
		first, second := speedByHalf(t, &s.Variant)
		s.halves.set(firstHalf, t.Repetition, first)
		s.halves.set(secondHalf, t.Repetition, second)
	}
}

// speedups returns the speed in the second half of each trial relative to the first.
func (s *Samples) speedups() []float64 {
	return divide(s.halves[secondHalf], s.halves[firstHalf])
}

// Window returns the part of a trial's time series that lies within the measurement window. It
// leaves out the drain and a truncated last interval. The result aliases t.Series.
func Window(t *results.Trial) []results.Point {
	points := t.Series
	for len(points) > 1 {
		interval := points[1].OffsetS
		if points[len(points)-1].OffsetS+0.9*interval <= t.WindowS {
			break
		}
		points = points[:len(points)-1]
	}
	return points
}

// speedByHalf returns the speed in each half of a trial's measurement window.
func speedByHalf(t *results.Trial, v *results.Variant) (first, second float64) {
	points := Window(t)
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

func driftWarning(run *results.Run, drift stats.Estimate) results.Warning {
	flag, length := DriftRemedy(run, drift)
	return withEstimate(results.WarnDrift.New("flag", flag, "length", length), drift)
}

// DriftRemedy returns the flag to raise against a [Drift], and a value for it.
func DriftRemedy(run *results.Run, drift stats.Estimate) (flag string, length time.Duration) {
	flag = "--duration"
	if drift.Center > 1 {
		flag = "--warmup"
	}
	return flag, humanize.SuggestedDuration(2 * run.LongestWindowS())
}
