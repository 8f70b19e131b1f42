package stats

import "math"

// Confidence of a run's comparisons.
const Confidence = 0.95

// InterimAnalysis is a point at which a run may stop: after that many blocks, by intervals of that confidence.
type InterimAnalysis struct {
	Repetitions int
	Confidence  float64
}

// InterimAnalyses returns the looks at a run of at most that many blocks. A run that stops at the first pleasing
// result finds differences that don't exist. So the looks share the permitted error, in proportion to
// their blocks, and all intervals hold with Confidence wherever the run stops (Bonferroni). A run that stops by
// the width of its intervals needs no such share.
func InterimAnalyses(most int) []InterimAnalysis {
	var looks []InterimAnalysis
	all := 0.0
	for n := 8.0; int(n) < most; n *= 1.6 {
		looks = append(looks, InterimAnalysis{Repetitions: int(n)})
		all += math.Floor(n)
	}
	looks = append(looks, InterimAnalysis{Repetitions: most})
	all += float64(most)
	for i := range looks {
		looks[i].Confidence = 1 - (1-Confidence)*float64(looks[i].Repetitions)/all
	}
	return looks
}

// PerComparisonConfidence returns the confidence of a single interval for a joint confidence of n intervals, whatever their
// dependence (Šidák, 1967).
func PerComparisonConfidence(confidence float64, n int) float64 {
	return math.Pow(confidence, 1/float64(max(n, 1)))
}
