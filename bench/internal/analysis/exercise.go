package analysis

import (
	"maps"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/kv/setting"
)

// Two values of a setting measure alike if the load gives the setting nothing to do, and that is no
// reason to recommend either. This file tells such comparisons from the counters that each setting
// declares as its evidence. Package experiment rejects the settings whose lack of effect is certain
// before a run.

// Unexercised describes variants that the load cannot tell apart from another one.
type Unexercised struct {
	// Variants are the IDs of the variants.
	Variants []string `json:"variants"`
	// Setting is the name of the setting in which they differ.
	Setting string `json:"setting"`
	// Lacks is the counter that the load would have to raise; see [results.EvidenceOf].
	Lacks string `json:"lacks"`
	// ValueSize is the size in bytes of values that would reach all limits, if Lacks is about a size.
	ValueSize int64 `json:"value_size,omitempty"`
	// Smaller is set for a curve whose smaller values did have an effect. It compares them with the
	// first of Variants, which is the smallest value that is large enough.
	Smaller []Comparison `json:"smaller,omitempty"`
}

// isRuledOut reports whether a trial has a counter, and the counter shows no effect. A node of an older
// build lacks some counters, and a trial in which a node has exited lacks all.
func isRuledOut(t *results.Trial, counter string) bool {
	n, isCounted := t.Counters[counter]
	if counter == results.CounterCompressionSaved {
		// Keys and headers shrink even if the values are random. A saving that is too small to be a
		// relevant gain on a saturated link says nothing about values that do compress.
		return isCounted && float64(n) <= stats.EquivalenceMargin*float64(t.Counters[results.CounterWireBytes])
	}
	return isCounted && n == 0
}

// mayHaveCounted reports whether any of the counters shows an effect in a trial of any of the variants,
// or is unknown.
func (a *Analyzer) mayHaveCounted(counters []string, variants ...*results.Variant) bool {
	for _, v := range variants {
		for _, t := range a.Run.TrialsOf(v.ID, results.TrialMeasured) {
			if slices.ContainsFunc(counters, func(counter string) bool { return !isRuledOut(t, counter) }) {
				return true
			}
		}
	}
	return false
}

// unexercised returns what the load lacks for a comparison, or nil if any of the settings that differ
// may have had an effect.
func (a *Analyzer) unexercised(c *Comparison) *Unexercised {
	v := &a.samples[c.Variant].Variant
	baseline := &a.samples[c.Baseline].Variant
	if c.Problem != nil || v.Target() != results.TargetRaftkv {
		return nil
	}

	evidence := a.Run.Experiment.Evidence
	var found *Unexercised
	for _, axis := range a.Run.Experiment.Axes {
		if !differIn(axis, v, baseline) {
			continue
		}
		counters := evidence[axis]
		if len(counters) == 0 || a.mayHaveCounted(counters, v, baseline) {
			return nil
		}
		found = &Unexercised{Variants: []string{v.ID}, Setting: axis, Lacks: counters[0]}
	}
	// An axis also acts through the defaults that are derived from it, as max-message-size does through
	// chunk-size.
	hasEffect := func(name string) bool {
		return v.Setting(name) != baseline.Setting(name) && a.mayHaveCounted(evidence[name], v, baseline)
	}
	if found == nil || slices.ContainsFunc(slices.Collect(maps.Keys(evidence)), hasEffect) {
		return nil
	}

	switch lacking := results.EvidenceOf(found.Lacks); {
	case lacking.NeedsWrites && !a.mayHaveCounted([]string{results.CounterCommands}, v, baseline):
		found.Lacks = results.CounterCommands
	case lacking.SizeSetting != "":
		key := lacking.SizeSetting
		if setting.NameOf(found.Setting) == key {
			key = found.Setting
		}
		found.ValueSize = int64(max(LoadValue(v.Setting(key)), LoadValue(baseline.Setting(key))))
	}
	return found
}

// isUnreached reports whether the counters show that v never reached its value of an axis, so that a
// larger one would change nothing. That includes the defaults that are derived from the axis, which are
// the settings in which v differs from its neighbor on it.
func (a *Analyzer) isUnreached(axis string, v, neighbor *results.Variant) bool {
	evidence := a.Run.Experiment.Evidence
	if len(evidence[axis]) == 0 || v.Target() != results.TargetRaftkv {
		return false
	}
	for name, counters := range evidence {
		if (name == axis || v.Setting(name) != neighbor.Setting(name)) && a.mayHaveCounted(counters, v) {
			return false
		}
	}
	return true
}

// setAsideUnexercised moves the comparisons of settings that the load did not exercise to
// Result.Unexercised, so that no advice rests on them.
func (a *Analyzer) setAsideUnexercised(r *Result) {
	var exercised []Comparison
	for _, c := range r.Comparisons {
		if u := a.unexercised(&c); u != nil {
			r.Unexercised = append(r.Unexercised, *u)
		} else {
			exercised = append(exercised, c)
		}
	}
	r.Comparisons = exercised
}

// findUnexercised withdraws the plateau of a curve if it includes the highest values, and the load cannot
// tell those apart. They are the same measurement, so they would always form a plateau.
func (a *Analyzer) findUnexercised(c *Curve, metric string) {
	ids := c.variantIDs()
	highest := a.samples[ids[len(ids)-1]]
	if !highest.Worked() {
		return
	}
	var found *Unexercised
	first := len(ids) - 1 // of the values that the load cannot tell apart
	for _, comparison := range slices.Backward(a.compare(metric, highest, ids...)) {
		u := a.unexercised(&comparison)
		if u == nil {
			break
		}
		found = u
		first = slices.Index(ids, comparison.Variant)
	}
	alike := ids[first:]
	isOnPlateau := func(id string) bool { return slices.Contains(c.Plateau.Values, c.Point(id).Value) }
	if found == nil || c.Plateau != nil && !slices.ContainsFunc(alike, isOnPlateau) {
		return
	}

	found.Variants = alike
	found.Smaller = a.compare(metric, a.samples[alike[0]], ids[:first]...)
	c.Unexercised = found
	c.Plateau = nil
	if slices.Contains(alike, c.Best) && c.Point(alike[0]).MaxLoss != nil {
		c.Best = alike[0] // only noise ranks them
		c.Slopes = nil
		a.findSlopes(c, metric)
	}
	c.Slopes = slices.DeleteFunc(c.Slopes, func(s Slope) bool { return slices.Contains(alike, s.Comparison.Variant) })
}
