package stats

import (
	"fmt"
	"math"
	"slices"

	"golang.org/x/perf/benchmath"
	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"
)

// MinRepetitions is the least number of blocks for a conclusion.
const MinRepetitions = 4

// Estimate is a figure with an interval. Lo and Hi are 0 below MinRepetitions blocks.
type Estimate struct {
	Center     float64 `json:"center"`
	Lo         float64 `json:"lo"`
	Hi         float64 `json:"hi"`
	Confidence float64 `json:"confidence"` // of the interval; may be less than asked, 0 without one
	N          int     `json:"n"`          // blocks behind it
	// Censored tells that Center is only a lower bound, because some values were censored. It has no interval.
	Censored bool `json:"censored,omitempty"`
}

// HasInterval reports whether there is an interval.
func (e Estimate) HasInterval() bool { return e.Confidence > 0 }

// SampleSizeWarning returns a warning about too few blocks for a conclusion, else "".
func SampleSizeWarning(repetitions int) string {
	if repetitions >= MinRepetitions {
		return ""
	}
	return fmt.Sprintf("it takes %d valid repetitions, not %d", MinRepetitions, repetitions)
}

// MedianInterval returns the median of a variant's values and benchstat's
// interval, which assumes no distribution; its Confidence is never less than
// asked. Below 6 blocks (at 95 %) benchstat has none: the interval is then the
// whole range, at a confidence of 93.75 % for 5 blocks and 87.5 % for 4. It
// leaves out values that are not finite.
func MedianInterval(values []float64, confidence float64) Estimate {
	values = slices.DeleteFunc(slices.Clone(values), notFinite)
	n := len(values)
	if n == 0 {
		return Estimate{}
	}
	thresholds := benchmath.DefaultThresholds
	sample := benchmath.NewSample(values, &thresholds)
	s := benchmath.AssumeNothing.Summary(sample, confidence)
	e := Estimate{Center: s.Center, N: n}
	switch {
	case !math.IsInf(s.Lo, 0) && !math.IsInf(s.Hi, 0):
		e.Lo, e.Hi, e.Confidence = s.Lo, s.Hi, s.Confidence
	case n >= MinRepetitions:
		// All values on one side of the median: 2 * 0.5^n.
		e.Lo, e.Hi, e.Confidence = sample.Values[0], sample.Values[n-1], 1-math.Pow(0.5, float64(n-1))
	}
	return e
}

// Mean returns the arithmetic mean of a variant's values and its t-interval. Use
// it for parts of a figure: means add up, medians do not. It leaves out values
// that are not finite.
func Mean(values []float64, confidence float64) Estimate {
	finite := slices.DeleteFunc(slices.Clone(values), notFinite)
	n := len(finite)
	if n == 0 {
		return Estimate{}
	}
	e := Estimate{Center: stat.Mean(finite, nil), N: n}
	if n < MinRepetitions {
		return e
	}
	half := studentQuantile(n-1, confidence) * standardError(finite)
	e.Lo, e.Hi, e.Confidence = e.Center-half, e.Center+half, confidence
	return e
}

// Jackknife returns a positive figure of all blocks with the interval that follows from the same figure without each of
// them, in turn.
func Jackknife(figure float64, without []float64, confidence float64) Estimate {
	e := Estimate{Center: figure, N: len(without)}
	if e.N < MinRepetitions {
		return e
	}
	each := standardError(logRatios(without, slices.Repeat([]float64{figure}, e.N)))
	spread := math.Exp(studentQuantile(e.N-1, confidence) * float64(e.N-1) * each)
	e.Lo, e.Hi, e.Confidence = figure/spread, figure*spread, confidence
	return e
}

// PairedDifference returns the mean of a - b within each block and its t-interval. It leaves out incomplete
// blocks.
func PairedDifference(a, b []float64, confidence float64) Estimate {
	var differences []float64
	for i, x := range a {
		if i < len(b) {
			differences = append(differences, x-b[i])
		}
	}
	return Mean(differences, confidence)
}

// PairedRatio returns the ratio of a variant's values to the baseline's: the centre of the ratios within each
// block, and its interval. It leaves out blocks in which either is missing or not positive.
func PairedRatio(variant, baseline []float64, confidence float64) Estimate {
	return PairedRatios([][]float64{variant}, baseline, confidence)[0]
}

// logRatios returns log(a/b) for each complete block.
func logRatios(a, b []float64) []float64 {
	var logs []float64
	for i := range min(len(a), len(b)) {
		if a[i] > 0 && b[i] > 0 && !notFinite(a[i]) && !notFinite(b[i]) {
			logs = append(logs, math.Log(a[i])-math.Log(b[i]))
		}
	}
	return logs
}

func standardError(x []float64) float64 { return stat.StdDev(x, nil) / math.Sqrt(float64(len(x))) }

// studentQuantile returns the half-width of a two-sided t-interval in standard errors.
func studentQuantile(degrees int, confidence float64) float64 {
	return distuv.StudentsT{Sigma: 1, Nu: float64(degrees)}.Quantile((1 + confidence) / 2)
}

func notFinite(x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) }

// Direction tells whether higher or lower figures are better.
type Direction bool

// Directions.
const (
	HigherIsBetter Direction = true
	LowerIsBetter  Direction = false
)

// Verdict compares a variant with its baseline.
type Verdict string

// Verdicts.
const (
	Better       Verdict = "better"
	Worse        Verdict = "worse"
	Equivalent   Verdict = "equivalent"   // no significant difference, and equivalent within EquivalenceMargin
	Inconclusive Verdict = "inconclusive" // no interval, or one that is too wide for any other verdict
)

// Significant reports whether a ratio's interval excludes 1. It is the rule of all comparisons.
func (e Estimate) Significant() bool { return e.HasInterval() && (e.Lo > 1 || e.Hi < 1) }

// Verdict returns the verdict for a ratio to the baseline.
func (e Estimate) Verdict(direction Direction) Verdict {
	switch {
	case !e.Significant() && e.Equivalent():
		return Equivalent
	case !e.Significant():
		return Inconclusive
	case (e.Lo > 1) == bool(direction):
		return Better
	}
	return Worse
}

// MaxFactor returns the largest difference within a ratio's interval, as a factor of at least 1.
func (e Estimate) MaxFactor() float64 { return max(e.Hi, 1/e.Lo) }

// EquivalenceMargin is the largest difference that a report may call no difference: 0.1 is 10%.
const EquivalenceMargin = 0.1

// Equivalent reports whether the whole interval of a ratio lies within EquivalenceMargin of 1. An interval that
// includes 1 and is wider than that is inconclusive: it shows neither a difference nor the absence of one.
func (e Estimate) Equivalent() bool {
	return e.HasInterval() && e.Lo >= 1-EquivalenceMargin && e.Hi <= 1+EquivalenceMargin
}
