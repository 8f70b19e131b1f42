package stats

import "gonum.org/v1/gonum/stat/combin"

// Failures counts the failed ones among some trials.
type Failures struct{ Failed, Trials int }

// FewerThan reports whether f has a significantly lower share of failures than other, by Fisher's one-sided exact
// test (1935).
func (f Failures) FewerThan(other Failures, confidence float64) bool {
	ways := func(n, k int) float64 { return combin.GeneralizedBinomial(float64(n), float64(k)) }
	failed := f.Failed + other.Failed
	var p float64
	for own := max(0, failed-other.Trials); own <= f.Failed; own++ {
		p += ways(f.Trials, own) * ways(other.Trials, failed-own) / ways(f.Trials+other.Trials, failed)
	}
	return p <= 1-confidence
}
