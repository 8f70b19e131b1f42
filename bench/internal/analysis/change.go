package analysis

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
)

// RunToRunNoise is how much [ChangeSince] varies between runs of the same build. Four runs of the
// quick experiment within six hours differed by this much.
const RunToRunNoise = 0.1

// ChangeSince returns a run's throughput relative to an earlier run's: the geometric mean over the
// variants that both runs have, and the lowest ratio of any of them. Both results are NaN if the
// runs have no variant in common.
//
// Each throughput is first normalized by that of the echo server in the same run. Absolute numbers
// are not comparable, since a shared machine can be twice as fast in one hour as in the next.
func ChangeSince(earlier, run *results.Run) (mean, lowest float64) {
	before := New(earlier)
	after := New(run)
	var ratios []float64
	for _, v := range run.MeasuredVariants() {
		current := after.samples[v.ID].Estimate(results.MetricEchoFraction).Center
		for _, old := range earlier.MeasuredVariants() {
			ratio := current / before.samples[old.ID].Estimate(results.MetricEchoFraction).Center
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

// sameSettings reports whether variants of two builds agree on every setting that both builds
// know, apart from the path of the server binary.
func sameSettings(a, b *results.Variant) bool {
	for name, value := range a.Config {
		if other, ok := b.Config[name]; ok && other != value && name != results.ServerBinKey {
			return false
		}
	}
	return maps.Equal(a.Params, b.Params)
}
