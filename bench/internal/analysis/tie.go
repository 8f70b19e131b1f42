package analysis

import "slices"

// A simulation leaves out CPU time, which is all that sets some variants apart. It also has so little noise
// that it finds differences which are smaller than its own error. Variants within the equivalence margin of
// the best one therefore tie, even if they differ significantly.

// tiedForBest returns the best variant of a simulated result, followed by those that tie with it. It returns
// nil if there are none.
func (a *Analyzer) tiedForBest(r *Result) []string {
	if !a.samples[r.Baseline].Variant.IsSimulated() {
		return nil
	}
	sorted := Result{Baseline: r.Baseline, Comparisons: slices.Clone(r.Comparisons)}
	sorted.SortComparisons()
	best := firstImprovement(&sorted)

	exercised := []string{r.Baseline}
	for _, c := range r.WithoutFailures() {
		exercised = append(exercised, c.Variant)
	}
	tied := []string{best}
	for _, c := range a.compare(r.Metric, a.samples[best], exercised...) {
		if c.Ratio.Equivalent() && !slices.ContainsFunc(c.ByOperation, differsClearly) {
			tied = append(tied, c.Variant)
		}
	}
	if len(tied) == 1 {
		return nil
	}
	return tied
}

func differsClearly(c Comparison) bool { return c.Ratio.Significant() && !c.Ratio.Equivalent() }

// IsTie reports whether a simulated curve has several values on its plateau, so that it recommends none.
func (c *Curve) IsTie() bool { return c.Simulated && c.Plateau != nil && len(c.Plateau.Values) > 1 }
