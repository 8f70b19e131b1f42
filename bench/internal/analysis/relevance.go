package analysis

import (
	"math"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// A warning is worth reading only if it could change a conclusion. Some kinds come with a measurement of
// how far they can have moved a metric. Such a warning becomes an observation if every verdict of the run
// would be the same with an interval that is wider by that much. The verdicts themselves are not touched.

// distortion returns the factor by which the cause of a warning may have changed a variant's metric. It is
// 1 if the variant is not affected, and infinite if the factor is unknown.
type distortion func(v *Samples, metric string) float64

// distortionOf returns nil for the kinds that always remain warnings: those about correctness, errors, lost
// data and the setup of a run, and those whose effect no measurement bounds.
func (a *Analyzer) distortionOf(w *results.Warning) distortion {
	ofSpeed := func(factor float64) distortion {
		return func(v *Samples, metric string) float64 {
			switch m := results.MetricByKey(metric); {
			case !concerns(w, v.Variant.ID):
				return 1
			case m.Quantile > 0.5 || v.Variant.HasEvents(): // the average speed does not bound stalls
				return math.Inf(1)
			}
			return factor
		}
	}
	switch w.Kind {
	case results.WarnControlDiffers, results.WarnControlInconclusive:
		return func(v *Samples, _ string) float64 {
			if !concerns(w, v.Variant.ID, v.Variant.BaselineID) {
				return 1
			}
			return w.Estimate.MaxFactor()
		}
	case results.WarnDrift:
		return ofSpeed(w.Estimate.MaxFactor())
	case results.WarnSteal, results.WarnBusyMachine:
		return ofSpeed(factorOfShare(w.Estimate.Center))
	case results.WarnLag:
		return a.lagDistortion
	default:
		return nil
	}
}

// concerns reports whether a warning is about the whole run, or about one of the given variants.
func concerns(w *results.Warning, ids ...string) bool {
	isListed := func(id string) bool { return slices.Contains(w.Variants, id) }
	return len(w.Variants) == 0 || slices.ContainsFunc(ids, isListed)
}

// factorOfShare returns the ratio of a whole to what is left of it without the given share.
func factorOfShare(share float64) float64 { return 1 / max(0, 1-share) }

// lagDistortion is the distortion of a latency that includes the longest lag of the variant's trials.
func (a *Analyzer) lagDistortion(v *Samples, metric string) float64 {
	var lagNs float64
	for _, t := range a.Run.TrialsOf(v.Variant.ID, results.TrialMeasured) {
		if t.Outcome == results.OutcomeOK {
			lagNs = max(lagNs, t.LagFraction*float64(t.Response[results.AllOperations].P99Ns))
		}
	}
	if lagNs == 0 || !results.IsLatency(metric) {
		return 1
	}
	return factorOfShare(lagNs / v.Estimate(metric).Center)
}

// weighWarnings moves the warnings that cannot change any conclusion of a summary to its observations.
func (a *Analyzer) weighWarnings(s *Summary) {
	if a.KeepsWarnings || len(s.Results) == 0 {
		return
	}
	// The control that matters need not be the worst one, which is the only one with a warning so far.
	isInconclusive := func(w results.Warning) bool { return w.Kind == results.WarnControlInconclusive }
	all := append(slices.DeleteFunc(s.Warnings, isInconclusive), inconclusiveControls(a.Run, s.Variants)...)
	verdicts := a.verdictsOf(s)
	s.Warnings = nil
	for _, w := range all {
		switch {
		case !a.couldChange(&w, s, verdicts):
			s.Observations.Add(w)
		case !isInconclusive(w) || !s.Warnings.Has(w.Kind): // all controls have the same remedy
			s.Warnings.Add(w)
		}
	}
}

// verdictsOf returns the comparisons that the conclusions of a summary state or rest on.
func (a *Analyzer) verdictsOf(s *Summary) []Comparison {
	verdicts := slices.Clone(s.Loads)
	addSignificant := func(comparisons []Comparison) {
		for _, c := range comparisons {
			if c.Ratio.Significant() {
				verdicts = append(verdicts, c)
			}
		}
	}
	for _, r := range s.Results {
		verdicts = append(verdicts, r.Comparisons...)
		for _, c := range r.Comparisons {
			addSignificant(c.ByOperation)
		}
		for _, j := range r.Advice.Undecided {
			if j.Gain != nil {
				verdicts = append(verdicts, *j.Gain, *j.Loss)
			}
		}
		for _, j := range slices.Concat(r.Advice.Good, r.Advice.Avoid) {
			if j.Evidence != nil {
				verdicts = append(verdicts, *j.Evidence)
			}
		}
	}
	return verdicts
}

// couldChange reports whether the cause of a warning could change one of the verdicts, or a result that
// consists of absolute values.
func (a *Analyzer) couldChange(w *results.Warning, s *Summary, verdicts []Comparison) bool {
	if w.Kind == results.WarnSteal || w.Kind == results.WarnBusyMachine {
		w = new(*w)
		w.Variants = a.Run.MachineDependentVariants()
	}
	distort := a.distortionOf(w)
	if distort == nil {
		return true
	}
	changesValues := func(r Result) bool {
		statesValues := r.Kind == LoadSweep || len(r.WithoutFailures()) == 0
		return statesValues && shiftsValues(w) && concerns(w, r.Variants...)
	}
	changesVerdict := func(c Comparison) bool {
		f := 1.0
		for _, v := range a.Run.MeasuredVariants() {
			if c.Load == Geomean || v.ID == c.Variant || v.ID == c.Baseline {
				f = max(f, distort(a.samples[v.ID], c.Metric))
			}
		}
		switch {
		case f == 1:
			return false
		case c.Fails(): // a slow machine can cause an overload, but no message gets larger on it
			return shiftsValues(w) && a.samples[c.Variant].Limit == nil
		case c.IsBound: // the margin stands in for its interval
			return c.factor() < f*(1+stats.EquivalenceMargin)
		case c.Verdict == stats.Inconclusive:
			// It claims nothing, but a withheld verdict and a result without any verdict need their reason.
			return c.Warning != nil || !s.hasVerdictBeside(c.Variant)
		}
		wider := c.Ratio
		wider.Lo /= f
		wider.Hi *= f
		return wider.Verdict(Direction(c.Metric)) != c.Verdict
	}
	return slices.ContainsFunc(s.Results, changesValues) || slices.ContainsFunc(verdicts, changesVerdict)
}

// hasVerdictBeside reports whether the result that covers a variant has a conclusive comparison.
func (s *Summary) hasVerdictBeside(id string) bool {
	isConclusive := func(c Comparison) bool { return c.Verdict != stats.Inconclusive }
	return slices.ContainsFunc(s.Results, func(r Result) bool {
		return slices.Contains(r.Variants, id) && slices.ContainsFunc(r.WithoutFailures(), isConclusive)
	})
}

// shiftsValues reports whether a warning says more about an absolute value than the range beside it does. An
// inconclusive control only shows that the repetitions scatter.
func shiftsValues(w *results.Warning) bool { return w.Kind != results.WarnControlInconclusive }

// WeighForValues returns the warnings and the observations for a reader who is shown the absolute values of
// the variants in place of the summary's conclusions.
func (s *Summary) WeighForValues() (warnings, observations results.Warnings) {
	for _, w := range slices.Concat(s.Warnings, s.Observations) {
		if shiftsValues(&w) {
			warnings.Add(w)
		} else {
			observations.Add(w)
		}
	}
	return warnings, observations
}

// WarnAboutValues turns the observations that could change an absolute value back into warnings. A study
// calls it if it states such values in addition to the verdicts.
func (s *Summary) WarnAboutValues() {
	warnings, observations := (&Summary{Observations: s.Observations}).WeighForValues()
	s.Warnings.Add(warnings...)
	s.Observations = observations
}
