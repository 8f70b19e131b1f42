package explain

import (
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// This file decides which changes are worth a trial.

// outlook bounds the gain of a change by the arithmetic, given what the baseline has measured.
type outlook struct {
	matrix *experiment.Matrix
	usual  results.Arithmetic // of the baseline

	// At most one of these is positive: the throughput or the p99 of the baseline, whichever judges it. Neither is
	// if the arithmetic has no say, as for a catch-up or a load that fails.
	opsPerS, latencyS float64
}

// newOutlook returns the outlook of a load, whose baseline has had one trial and is judged by the given metric.
func newOutlook(m *experiment.Matrix, baseline *results.Trial, metric string) outlook {
	v := &m.Variants[0]
	o := outlook{matrix: m, usual: arithmetic.Of(v.Spec())}
	// The formulas do not tell how a change divides the latency between small and large or reads and writes.
	isUniform := len(v.OperationTypes()) == 0
	switch {
	case baseline.Outcome != results.OutcomeOK, baseline.Errors > 0, v.HasEvents(), !isUniform:
	case baseline.OpsPerS > minSpeedup*ceilingOf(&o.usual): // a formula is in doubt
	case results.IsThroughput(metric):
		// If the baseline slightly exceeds its ceiling, so may a change.
		o.opsPerS = min(baseline.OpsPerS, ceilingOf(&o.usual))
	case results.IsLatency(metric) && results.MetricByKey(metric).Quantile <= 0.99:
		o.latencyS = time.Duration(baseline.Response[results.AllOperations].P99Ns).Seconds()
	}
	return o
}

// ceilingOf returns the lowest ceiling in ops/s, which may be infinite.
func ceilingOf(a *results.Arithmetic) float64 {
	if opsPerS, ok := a.MaxThroughput(); ok {
		return opsPerS
	}
	return math.Inf(1)
}

// isCapped reports whether the baseline's throughput is at its lowest ceiling.
func (o *outlook) isCapped() bool { return o.opsPerS*minSpeedup > ceilingOf(&o.usual) }

// after returns the arithmetic of the load after a change, and whether the change is valid.
func (o *outlook) after(c experiment.Change) (results.Arithmetic, bool) {
	spec, ok := o.matrix.SpecAfter(c)
	if !ok {
		return results.Arithmetic{}, false
	}
	return arithmetic.Of(spec), true
}

// maxSpeedup returns the largest gain that the arithmetic allows a change. It may be infinite.
func (o *outlook) maxSpeedup(c experiment.Change) float64 {
	switch a, ok := o.after(c); {
	case !ok:
		return 0
	case o.opsPerS > 0:
		return ceilingOf(&a) / o.opsPerS
	case o.latencyS > 0:
		return o.latencyS / a.MinLatency.Seconds
	}
	return math.Inf(1)
}

// lift returns the factor by which a change raises the lowest ceiling. It is 1 if there is none to raise, and
// otherwise 0 for an invalid change.
func (o *outlook) lift(c experiment.Change) float64 {
	usual, hasCeiling := o.usual.MaxThroughput()
	if !hasCeiling {
		return 1
	}
	a, ok := o.after(c)
	if !ok {
		return 0
	}
	return ceilingOf(&a) / usual
}

// pointsTo reports whether the arithmetic expects a gain from a change, as opposed to only leaving room for one.
func (o *outlook) pointsTo(c experiment.Change) bool {
	a, _ := o.after(c)
	return o.lift(c) >= minSpeedup || a.MinLatency.Seconds*minSpeedup < o.usual.MinLatency.Seconds
}

// pairs returns the pairs of changes that raise the lowest ceiling together, although neither does so alone. For
// example, a unary RPC and inflight-messages=1 each make an append wait for the one before. Two settings form only
// one pair, with the first values that will do.
func (o *outlook) pairs(changes []experiment.Change) [][]experiment.Change {
	hidden := xslices.Filter(changes, func(c experiment.Change) bool { return o.lift(c) < minSpeedup })
	var pairs [][]experiment.Change
	for i, first := range hidden {
		for _, second := range hidden[i+1:] {
			pair := []experiment.Change{first, second}
			isKnown := func(other []experiment.Change) bool { return slices.Equal(namesOf(other), namesOf(pair)) }
			if !slices.ContainsFunc(pairs, isKnown) && o.lift(experiment.Combine(pair)) >= minSpeedup {
				pairs = append(pairs, pair)
			}
		}
	}
	return pairs
}
