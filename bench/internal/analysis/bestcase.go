package analysis

import (
	"math"
	"slices"
	"strconv"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// BestCaseRatios returns the ratio of a variant's metric to its baseline's in each repetition,
// moved in the variant's favor by all that the warnings of [CheckComparable] can explain. A loss
// that remains is real. A repetition that lacks a value has NaN. The result is nil if there is no
// such bound.
//
// A short window leaves a range of throughputs, and is assumed to move any other metric by the same
// factor, as it does the latency by Little's law. A trial in which nothing completed has no other
// metric, so it is judged by that range alone. The other warnings have a direction but no size, so
// they either leave no bound, or cannot excuse the variant at all.
func BestCaseRatios(metric string, v, baseline *Samples) []float64 {
	is := func(w *results.Warning, kind results.WarningKind) bool { return w != nil && w.Kind == kind }
	variantMayBeBetter := is(checkWarm(v, baseline), results.WarnSpeedup)
	baselineMayBeWorse := is(checkWarm(baseline, v), results.WarnSlowdown) || baseline.IsCensored(metric) ||
		baseline.latentStall != nil || checkRecurring(baseline, baseline.followerWarnings) != nil
	if variantMayBeBetter || baselineMayBeWorse {
		return nil
	}
	exponent := 1.0
	if Direction(metric) != stats.HigherIsBetter {
		exponent = -1
	}

	measured := divide(v.Values(metric), baseline.Values(metric))
	ratios := sampleTable{}
	for _, t := range slices.Concat(v.trials, v.emptyTrials) {
		i := slices.IndexFunc(baseline.trials, func(b *results.Trial) bool { return b.Repetition == t.Repetition })
		if i < 0 {
			continue
		}
		b := baseline.trials[i]
		_, highest := v.throughputRange(t)
		lowest, _ := baseline.throughputRange(b)
		switch {
		case lowest <= 0:
			return nil
		case t.Operations == 0:
			ratios.set(metric, t.Repetition, math.Pow(highest/lowest, exponent))
		case t.Repetition <= len(measured):
			explained := (highest / t.OpsPerS) * (b.OpsPerS / lowest)
			ratios.set(metric, t.Repetition, measured[t.Repetition-1]*math.Pow(explained, exponent))
		}
	}
	return ratios[metric]
}

// throughputRange returns the throughputs, in ops/s, that are consistent with one of the variant's
// trials.
func (s *Samples) throughputRange(t *results.Trial) (lowest, highest float64) {
	lowest, highest = t.OpsPerS, t.OpsPerS
	if t.Warnings.Has(results.WarnShortWindow) {
		// Where the edges of the window fall changes the count by up to one operation per client.
		clients, _ := strconv.ParseFloat(s.Variant.Setting("clients"), 64)
		lowest = min(lowest, (float64(t.Operations)-clients)/t.WindowS)
		highest = max(highest, (float64(t.Operations)+clients)/t.WindowS)
	}
	return lowest, highest
}
