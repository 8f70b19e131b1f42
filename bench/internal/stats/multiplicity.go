package stats

import "math"

// InterimAnalysis is a point at which a run may examine its results and stop early.
type InterimAnalysis struct {
	// Repetitions is the number of repetitions after which the analysis takes place.
	Repetitions int
	// Confidence is the confidence level that the intervals of this analysis must use.
	Confidence float64
}

// InterimAnalyses returns a group sequential design for a run of at most maxRepetitions. The last
// element is the final analysis.
//
// A run that stops at the first significant result would report too many false positives. The
// analyses therefore split the permitted error rate among themselves, in proportion to their sample
// sizes (a weighted Bonferroni correction), so that the intervals hold with [Confidence] wherever
// the run stops. A run that stops based only on the width of its intervals needs no correction.
func InterimAnalyses(maxRepetitions int) []InterimAnalysis {
	const (
		firstAnalysis = 8.0 // repetitions
		growth        = 1.6
	)
	var analyses []InterimAnalysis
	total := 0.0
	for n := firstAnalysis; int(n) < maxRepetitions; n *= growth {
		analyses = append(analyses, InterimAnalysis{Repetitions: int(n)})
		total += math.Floor(n)
	}
	analyses = append(analyses, InterimAnalysis{Repetitions: maxRepetitions})
	total += float64(maxRepetitions)

	for i := range analyses {
		analyses[i].Confidence = 1 - (1-Confidence)*float64(analyses[i].Repetitions)/total
	}
	return analyses
}

// PerComparisonConfidence returns the confidence level that each of n two-sided intervals needs for
// all of them to hold simultaneously with the given confidence. This is the Šidák correction
// (Šidák, 1967), which is valid for normally distributed estimates however they are correlated.
func PerComparisonConfidence(confidence float64, n int) float64 {
	return math.Pow(confidence, 1/float64(max(n, 1)))
}
