package stats

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"
)

// Band estimates the geometric mean of each point of a curve, with a confidence interval that
// leaves out the drift of the machine. points holds the values of each point, indexed by repetition.
//
// Drift moves all points of a repetition alike, so it changes the level of a curve but not its
// shape. Band therefore divides each repetition by its own mean before it estimates the variances
// (within-subject intervals: Cousineau, 2005, with the correction of Morey, 2008), and moderates
// them like [Intervals]. Each interval holds on its own, and says nothing about the level on
// another day.
//
// Only repetitions in which every point has a positive, finite value count. Band returns nil if
// there are fewer than two of them, or fewer than two points.
func Band(points [][]float64, confidence float64) []Estimate {
	if len(points) < 2 {
		return nil
	}
	logs := make([][]float64, len(points))
	residuals := make([][]float64, len(points))
	for repetition := range points[0] {
		isMissing := func(values []float64) bool {
			return repetition >= len(values) || values[repetition] <= 0 || !isFinite(values[repetition])
		}
		if slices.ContainsFunc(points, isMissing) {
			continue
		}
		level := 0.0
		for _, values := range points {
			level += math.Log(values[repetition]) / float64(len(points))
		}
		for i, values := range points {
			logs[i] = append(logs[i], math.Log(values[repetition]))
			residuals[i] = append(residuals[i], math.Log(values[repetition])-level)
		}
	}
	n := len(logs[0])
	if n < 2 {
		return nil
	}

	var variances []varianceEstimate
	for _, r := range residuals {
		v := sampleVariance(r)
		v.variance *= float64(len(points)) / float64(len(points)-1) // Morey's correction
		variances = append(variances, v)
	}
	prior := priorVariance(variances)

	var band []Estimate
	for i, v := range variances {
		posterior := prior.pool(v)
		halfWidth := tCriticalValue(posterior.df, confidence) * math.Sqrt(posterior.variance/float64(n))
		mean := stat.Mean(logs[i], nil)
		e := Estimate{Center: mean, Lo: mean - halfWidth, Hi: mean + halfWidth, Confidence: confidence, N: n}
		band = append(band, e.exp())
	}
	return band
}
