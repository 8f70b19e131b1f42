package analysis

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// A variant that has slowed down during calibration is warmed up for longer than that took. But the time
// depends on the speed of the machine, so its trials may still have measured the fast phase. That can
// only flatter the variant, and by no more than the factor of the slowdown. Advice that this could
// explain is withheld.

// CheckSlowdown returns a warning if the trials of a variant may not have outlasted a slowdown, and
// otherwise nil. check may be nil. If it has held for long enough, it settles the doubt.
//
// A variant is its baseline with some changes, so it may have the baseline's slowdown even if no pilot
// has shown that. The warning is about the variant in which the slowdown was seen.
func CheckSlowdown(run *results.Run, id string, check *Sustained) *results.Warning {
	v := run.Variant(id)
	if baseline := run.Variant(v.BaselineID); v.Slowdown == nil && baseline.Config["target"] == v.Config["target"] {
		v = baseline
	}
	if v.Slowdown == nil || v.HasEvents() { // the time to recover from an event hardly depends on speed
		return nil
	}
	isEarly := func(t *results.Trial) bool { return t.Operations > 0 && !v.Slowdown.IsOutlastedBy(t.LoadS-t.WindowS) }
	trials := run.TrialsOf(id, results.TrialMeasured)
	isSettled := check != nil && check.Outcome == Held && v.Slowdown.IsOutlastedBy(check.DurationS/2)
	if isSettled || !slices.ContainsFunc(trials, isEarly) {
		return nil
	}
	w := results.WarnDeferredWork.New("variant", v.Label(), "factor", fmt.Sprintf("%.1fx", v.Slowdown.Factor),
		"after", humanize.Seconds(v.Slowdown.AfterS), "warmup", v.Slowdown.SafeWarmup())
	return new(w.About(v.ID))
}

// checkSlowdowns returns one warning for the run, about the variant that needs the longest warm-up.
func checkSlowdowns(run *results.Run) []results.Warning {
	var latest []results.Warning
	var afterS float64
	for _, v := range run.MeasuredVariants() {
		if w := CheckSlowdown(run, v.ID, nil); w != nil && v.Slowdown != nil && v.Slowdown.AfterS > afterS {
			latest = []results.Warning{*w}
			afterS = v.Slowdown.AfterS
		}
	}
	return latest
}

// Doubt returns the warning of [CheckSlowdown] for the side of a comparison that a claim favors, unless
// the claim would hold even if that side had been measured in its fast phase. check is the run's
// sustained check, or nil.
func Doubt(run *results.Run, c *Comparison, claim Claim, check *Sustained) *results.Warning {
	favored := c.Variant
	if claim.IsUpperBound {
		favored = c.Baseline
	}
	if check != nil && (check.Variant != c.Variant || check.Baseline != c.Baseline) {
		check = nil
	}
	w := CheckSlowdown(run, favored, check)
	if isTail := results.MetricByKey(c.Metric).Quantile > 0.5; w == nil || isTail { // the factor does not bound stalls
		return w
	}
	factor := run.Variant(w.Variants[0]).Slowdown.Factor
	if claim.SupportedBy(c.Metric, stats.Estimate{Lo: c.Ratio.Lo / factor, Hi: c.Ratio.Hi * factor}) {
		return nil
	}
	return w
}

// applySlowdowns withdraws a comparison whose verdict a slowdown could explain.
func (a *Analyzer) applySlowdowns(c *Comparison) {
	if a.IgnoresSlowdowns || !c.Ratio.HasInterval() || a.samples[c.Variant].Variant.Role == results.RoleAA {
		return
	}
	if c.Verdict != stats.Worse {
		c.Warning = Doubt(a.Run, c, ClaimBetter, a.sustained)
	}
	if c.Verdict != stats.Better && c.Warning == nil {
		c.Warning = Doubt(a.Run, c, ClaimWorse, a.sustained)
	}
	if c.Warning != nil {
		c.Ratio = stats.Estimate{}
		c.Verdict = stats.Inconclusive
	}
}
