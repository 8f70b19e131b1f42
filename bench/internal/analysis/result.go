package analysis

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Result is the outcome of comparing the variants that ran under the same conditions.
type Result struct {
	// Kind is the conclusion that the measurements support.
	Kind ResultKind `json:"kind"`
	// Conditions are the settings under which the result holds.
	Conditions map[string]string `json:"conditions"`
	// Metric is the key of the primary metric, by which the variants are compared.
	Metric string `json:"metric"`
	// Variants are the IDs of the variants. The baseline comes first, except in a load sweep.
	Variants []string `json:"variants"`
	// Measured is the number of variants that have a valid trial and did not fail.
	Measured int `json:"measured"`
	// Repetitions is the smallest number of repetitions behind any of the comparisons.
	Repetitions int `json:"repetitions"`
	// MinRepetitions is the number of repetitions that a confidence interval needs.
	MinRepetitions int `json:"min_repetitions"`
	// Best is the ID of the recommended variant. That is the baseline, unless another variant is
	// significantly better. It is empty if no variant has a value for the metric.
	Best string `json:"best"`
	// Contenders are the IDs of the variants that Best is not significantly better than: beating the
	// baseline does not imply beating the runner-up. It is set only if Kind is UseBest.
	Contenders []string `json:"contenders,omitempty"`
	// Baseline is the ID of the variant that the others are compared with: the experiment's baseline
	// or, if that did not work, the first variant that did.
	Baseline string `json:"baseline"`
	// Comparisons compare each of the other variants with Baseline. If the result recommends a
	// variant, failures come first, followed by the significant differences from large to small.
	Comparisons []Comparison `json:"comparisons"`
	// Confidence is the level at which all intervals hold simultaneously. It is 0 if there are too
	// few repetitions for an interval.
	Confidence float64 `json:"confidence"`
	// Combined is the joint effect of all settings that a ranking recommends, if it was measured.
	Combined *Comparison `json:"combined,omitempty"`
	// Attribution names the stage of a write that explains the difference, if it is known.
	Attribution *Attribution `json:"attribution,omitempty"`

	// Search is the outcome of the rate search. It and the fields below are set if Kind is MaxRate.
	Search *results.SearchResult `json:"search,omitempty"`
	// LimitNs is the latency limit of the SLO.
	LimitNs int64 `json:"limit_ns,omitempty"`
	// Diagnosis helps to explain the outcome of the search.
	Diagnosis *SearchDiagnosis `json:"diagnosis,omitempty"`
}

// ResultKind is the type of conclusion that a [Result] draws.
type ResultKind string

// Kinds of results.
const (
	NoData        ResultKind = "no-data"      // no variant has a value for the metric
	Inconclusive  ResultKind = "inconclusive" // the measurements support no recommendation
	SingleVariant ResultKind = "single"       // there is only one variant, so nothing to compare
	UseBest       ResultKind = "use"          // Best beats the baseline, or nothing else works
	KeepBaseline  ResultKind = "keep"         // no variant is significantly better than the baseline
	TradeOff      ResultKind = "trade-off"    // variants differ in guarantees, or favor different operation types
	LoadSweep     ResultKind = "load-sweep"   // only the load differs, and throughput saturates at Best
	Ranking       ResultKind = "ranking"      // each variant changes one setting; Comparisons ranks them
	MaxRate       ResultKind = "max-rate"     // Search has the highest rate that meets the SLO
	Tuned         ResultKind = "tuned"        // the result of the tune command; see results.Tuning
)

// MaxDetailedResults is the number of results that a report states one by one. If a run measures
// one change under more loads than that, [Summary.Loads] summarizes them.
const MaxDetailedResults = 4

// guaranteeAxes are the settings that change the store's guarantees or the faults it faces. Users
// don't choose them by speed alone, so comparing them yields a TradeOff and not a recommendation.
var guaranteeAxes = []string{"storage", "sync", "read", "tls", "topology", "events"}

// Conclusive reports whether the measurements were sufficient for a conclusion.
func (r *Result) Conclusive() bool { return r.Kind != Inconclusive }

// SignificantlyBest reports whether Best is significantly better than every other working variant.
func (r *Result) SignificantlyBest() bool {
	return r.Kind == UseBest && r.Best != r.Baseline && len(r.Contenders) == 0
}

// MaxPossibleGain returns the largest improvement over the baseline that the intervals of the
// insignificant comparisons do not rule out, as a fraction: 0.25 is 25%.
func (r *Result) MaxPossibleGain() float64 {
	gain := 0.0
	for _, c := range r.Comparisons {
		switch {
		case !c.Ratio.HasInterval(), c.Ratio.Significant():
		case direction(r.Metric) == stats.HigherIsBetter:
			gain = max(gain, c.Ratio.Hi-1)
		default:
			gain = max(gain, 1-c.Ratio.Lo)
		}
	}
	return gain
}

// MayHideGain reports whether a variant without a significant gain could still beat the baseline
// by more than the equivalence margin.
func (r *Result) MayHideGain() bool {
	return r.MaxPossibleGain() > stats.EquivalenceMargin || r.Warning() != nil || r.Unmeasured() != nil
}

// Unmeasured returns the comparisons of the variants that did not fail but have no valid trial.
func (r *Result) Unmeasured() []Comparison {
	var unmeasured []Comparison
	for _, c := range r.Comparisons {
		if c.Problem != nil && !c.Fails() {
			unmeasured = append(unmeasured, c)
		}
	}
	return unmeasured
}

// Warning returns the first warning that invalidates one of the comparisons, or nil.
func (r *Result) Warning() *Warning {
	for _, c := range r.Comparisons {
		if c.Warning != nil {
			return c.Warning
		}
	}
	return nil
}

// evaluateGroups returns one Result for each group of variants.
func (s *summarizer) evaluateGroups() []Result {
	var all []Result
	for _, v := range s.run.MeasuredVariants() {
		group := s.groupOf(v)
		if group[0] != v { // the group has been evaluated already
			continue
		}
		i := slices.IndexFunc(group, func(v *results.Variant) bool { return v.Baseline })
		if i > 0 && s.loadAxis == "" { // move the baseline to the front
			baseline := group[i]
			group = slices.Insert(slices.Delete(group, i, i+1), 0, baseline)
		}
		all = append(all, s.evaluateGroup(group))
	}
	return all
}

// evaluateGroup compares the variants of one group and draws a conclusion.
func (s *summarizer) evaluateGroup(group []*results.Variant) Result {
	metric := s.primaryMetric(group[0])
	r := Result{Kind: NoData, Conditions: s.conditionsOf(group[0]), Metric: metric}
	var working []*variantSamples
	for _, v := range group {
		r.Variants = append(r.Variants, v.ID)
		samples := s.samples[v.ID]
		if !samples.Worked() {
			continue
		}
		r.Measured++
		if !samples.percentileFailed(metric) && len(samples.values[metric]) > 0 {
			working = append(working, samples)
		}
	}
	if len(working) == 0 {
		return r
	}

	s.setBaseline(&r, working[0])
	r.Kind = s.classify(&r, group, working)
	switch r.Kind {
	case Ranking:
		s.rank(&r)
	case LoadSweep:
		s.findSaturation(&r, working)
	case UseBest:
		slices.SortStableFunc(r.Comparisons, orderComparisons)
		s.selectBest(&r)
		r.Contenders = s.contenders(&r)
		r.Attribution = s.attribute(&r)
	case KeepBaseline:
		slices.SortStableFunc(r.Comparisons, orderComparisons)
		r.Attribution = s.attribute(&r)
	case TradeOff:
		s.selectBest(&r)
		r.Attribution = s.attribute(&r)
	case NoData, Inconclusive, SingleVariant, MaxRate, Tuned:
	}

	// Both of these kinds claim that nothing is better, which wide intervals cannot support.
	if (r.Kind == LoadSweep || r.Kind == KeepBaseline) && r.MayHideGain() {
		r.Kind = Inconclusive
	}
	return r
}

// classify returns the kind of a result whose variants have been compared with working[0].
func (s *summarizer) classify(r *Result, group []*results.Variant, working []*variantSamples) ResultKind {
	experiment := &s.run.Experiment
	baseline := working[0]
	hasTrueBaseline := baseline.variant.Baseline
	allOthersFailed := len(working) == 1 && !hasTrueBaseline && r.Unmeasured() == nil
	variesInGroup := func(axis string) bool { return varies(group, axis) }
	improves := func(c Comparison) bool { return c.Improves(experiment.Margin) }
	improvesSomeOperation := func(c Comparison) bool {
		return c.Verdict == stats.Better || c.anyOperationIs(stats.Better, experiment.Margin)
	}

	switch {
	case len(group) == 1 && !baseline.tooShort(r.Metric):
		return SingleVariant
	case len(group) == 1, r.Repetitions < r.MinRepetitions, r.Warning() != nil && !experiment.OneAtATime:
		return Inconclusive
	case hasTrueBaseline && experiment.OneAtATime && !variesInGroup(results.ServerBinKey):
		return Ranking
	case hasTrueBaseline && slices.ContainsFunc(slices.Concat(guaranteeAxes, experiment.GuaranteeAxes), variesInGroup):
		return TradeOff
	case s.loadAxis != "" && len(working) > 1:
		return LoadSweep
	case allOthersFailed, slices.ContainsFunc(r.Comparisons, improves):
		return UseBest
	case slices.ContainsFunc(r.Comparisons, improvesSomeOperation):
		return TradeOff
	}
	return KeepBaseline
}

// setBaseline compares a result's variants with one of them, which becomes the best for now.
func (s *summarizer) setBaseline(r *Result, baseline *variantSamples) {
	r.Baseline = baseline.variant.ID
	r.Best = baseline.variant.ID
	r.Comparisons = s.compare(r.Metric, baseline, r.Variants...)

	r.Repetitions = len(baseline.values[r.Metric])
	for _, c := range r.Comparisons {
		if c.isValid() {
			r.Repetitions = min(r.Repetitions, c.Ratio.N)
		}
	}
	r.Confidence = 0
	r.MinRepetitions = minRepetitions(r.Metric, baseline)
	if r.Repetitions >= r.MinRepetitions {
		r.Confidence = s.confidence
	}
}

// findSaturation advances the baseline to the first load that no other load significantly beats.
func (s *summarizer) findSaturation(r *Result, loads []*variantSamples) {
	isBetter := func(c Comparison) bool { return c.Verdict == stats.Better }
	for _, next := range loads[1:] {
		if slices.ContainsFunc(r.Comparisons, isBetter) {
			s.setBaseline(r, next)
		}
	}
	slices.SortStableFunc(r.Comparisons, orderComparisons)
}

// selectBest recommends the first variant that improves on the baseline, if there is one.
func (s *summarizer) selectBest(r *Result) {
	for _, c := range r.Comparisons {
		if c.Improves(s.run.Experiment.Margin) {
			r.Best = c.Variant
			return
		}
	}
}

// contenders returns the variants that the best one is not significantly better than. The best has
// to beat every one of them, so the tests need no correction for multiple comparisons (an
// intersection-union test).
func (s *summarizer) contenders(r *Result) []string {
	best := s.samples[r.Best]
	var ids []string
	for _, c := range r.Comparisons {
		if c.Variant == r.Best || c.Fails() {
			continue
		}
		other := s.samples[c.Variant]
		lead := stats.PairedRatio(best.values[r.Metric], other.values[r.Metric], s.confidence)
		if isPooled(r.Metric, other) {
			lead = s.pooledRatios(r.Metric, s.confidence, other, []*variantSamples{best})[0]
		}
		if lead.Verdict(direction(r.Metric)) != stats.Better {
			ids = append(ids, c.Variant)
		}
	}
	return ids
}
