package analysis

import (
	"cmp"
	"fmt"

	"raftlab/bench/internal/analysis/drift"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// Keys of Samples.halves.
const (
	firstHalf  = "first"
	secondHalf = "second"
)

// addHalves records the speed in each half of a trial that should be steady.
func (s *Samples) addHalves(t *results.Trial) {
	if drift.ShouldBeSteady(t) {
		first, second := drift.SpeedByHalf(t, &s.Variant)
		s.halves.set(firstHalf, t.Repetition, first)
		s.halves.set(secondHalf, t.Repetition, second)
	}
}

// speedups returns the speed in the second half of each trial relative to the first.
func (s *Samples) speedups() []float64 {
	return divide(s.halves[secondHalf], s.halves[firstHalf])
}

// CheckComparable returns the reason why a variant's metric cannot be compared with its
// baseline's, or nil if it can.
func CheckComparable(metric string, v, baseline *Samples) *warning.Warning {
	return cmp.Or(
		checkWithheld(metric, v),
		checkWithheld(metric, baseline),
		CheckCensored(metric, v),
		CheckCensored(metric, baseline),
		CheckReliable(v),
		CheckReliable(baseline),
		checkWarm(v, baseline),
		checkWarm(baseline, v),
	)
}

// CheckReliable warns if a variant can stall, or if its windows were too short or ended with a follower
// far behind.
func CheckReliable(v *Samples) *warning.Warning {
	return cmp.Or(v.latentFailure, checkRecurring(v, v.shortWindows), checkRecurring(v, v.spentBudgets),
		checkRecurring(v, v.followerWarnings))
}

// checkControlWorks warns if a variant has worked, but its own A/A control has stalled or left a follower behind. Its
// settings then handle the load only by chance.
func (a *Analyzer) checkControlWorks(v *Samples) *warning.Warning {
	c := a.Run.Design.GroupOf(v.Variant.ID).Control
	if c == nil || c.Original != v.Variant.ID || !v.Worked() || a.samples[c.Variant].Limit == nil {
		return nil
	}
	return new(warning.ControlFailed.New("variant", v.NameInSentence()).About(v.Variant.ID))
}

// checkRecurring returns the first of some warnings, of which each trial has at most one, if they recur.
func checkRecurring(v *Samples, warnings []warning.Warning) *warning.Warning {
	if !v.recurs(len(warnings)) {
		return nil
	}
	w := warnings[0]
	w.Subject = v.NameInSentence()
	return new(w.About(v.Variant.ID))
}

// CheckCensored warns if a variant's metric is only a lower bound.
func CheckCensored(metric string, v *Samples) *warning.Warning {
	e := v.Estimate(metric)
	if !e.Censored || results.IsFailedLatency(metric, e.Center) { // failures are reported as such
		return nil
	}
	m := results.MetricByKey(metric)
	w := warning.Censored.New("metric", m.Quantity, "variant", v.NameInSentence(), "value", m.FormatBound(e.Center))
	return cmp.Or(checkSnapshots(metric, v), new(w.About(v.Variant.ID).WithEstimate(e)))
}

// checkWarm warns if a variant was not in a steady state when it was measured: its speed changed
// significantly within its trials, and more than that of the other variant.
func checkWarm(v, other *Samples) *warning.Warning {
	const directions = 2
	level := stats.PerComparisonConfidence(stats.Confidence, directions)
	speedup := stats.PairedRatio(v.halves[secondHalf], v.halves[firstHalf], level)
	relative := stats.PairedRatio(v.speedups(), other.speedups(), level)
	var w warning.Warning
	switch {
	case !relative.HasInterval(): // speedup has an interval whenever relative does
		return nil
	case speedup.Lo > 1+drift.Margin && relative.Lo > 1:
		w = warning.Speedup.New("variant", v.NameInSentence(), "factor", fmt.Sprintf("%.1fx", speedup.Center))
	case 1/speedup.Hi > 1+drift.Margin && relative.Hi < 1:
		w = warning.Slowdown.New("variant", v.NameInSentence(), "share", humanize.Percent(1-speedup.Center))
	default:
		return nil
	}
	return new(w.About(v.Variant.ID).WithEstimate(speedup))
}
