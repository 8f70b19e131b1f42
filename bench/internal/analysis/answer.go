package analysis

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Result compares the variants that were measured under the same conditions.
type Result struct {
	Kind        ResultKind        `json:"kind"`
	Conditions  map[string]string `json:"conditions"`  // the settings under which it holds
	Metric      string            `json:"metric"`      // that decided
	Variants    []string          `json:"variants"`    // IDs of the variants compared, the baseline first unless load differs
	Measured    int               `json:"measured"`    // number of variants with results
	Repetitions int               `json:"repetitions"` // that these have in common
	// Best is the ID of the variant to use: the baseline, unless another is proven to be better. It is empty
	// without figures.
	Best string `json:"best"`
	// Contenders are the IDs of the variants that Best is not significantly better than, in an answer of kind Use.
	// Beating the baseline doesn't make a variant the best.
	Contenders []string `json:"contenders,omitempty"`
	// Baseline is the ID of the variant that Effects compare with: the experiment's baseline or, if that doesn't
	// work, the first variant that does.
	Baseline string `json:"baseline"`
	// Comparisons hold together with Confidence. Proven ones come first, the largest at the top.
	Comparisons []Comparison `json:"comparisons"`
	Confidence  float64      `json:"confidence"`
	// Combined is the joint effect of all settings that a ranking would advise; nil if it wasn't measured.
	Combined *Comparison `json:"combined,omitempty"`
	// Attribution explains the difference between the best and the others; nil if that is unknown.
	Attribution *Attribution `json:"attribution,omitempty"`
	// Search is the highest with Metric below LimitNs, if the run searched for it.
	Search   *results.SearchResult `json:"search,omitempty"`
	LimitNs  int64                 `json:"limit_ns,omitempty"`
	Sentence string                `json:"conclusion"` // all of this in words
}

// ResultKind is what an answer says.
type ResultKind string

// Kinds of answers.
const (
	NoData        ResultKind = "no-figure" // no variant has a value of the metric
	Inconclusive  ResultKind = "undecided" // more blocks are needed
	SingleVariant ResultKind = "single"    // one variant, which has a figure
	UseBest       ResultKind = "use"       // Best is better than the baseline, or nothing else works
	KeepBaseline  ResultKind = "keep"      // nothing is proven to be better than the baseline
	TradeOff      ResultKind = "trade-off" // variants differ in guarantees, or favor different operation types
	LoadSweep     ResultKind = "load"      // only load differs: Best is where throughput stops growing
	Ranking       ResultKind = "ranking"   // each variant changes one setting: Effects say which matter
	MaxRate       ResultKind = "rate"      // the highest rate that meets an objective
)

// mostFailed limits the failed part of the operations of an advised variant, beyond that of its baseline.
const mostFailed = 0.01

// mostPossible limits the possible gain of other variants. With more, nothing is decided.
const mostPossible = stats.EquivalenceMargin

// Conclusive reports whether the blocks were enough for an answer.
func (a *Result) Conclusive() bool { return a.Kind != Inconclusive }

// MaxPossibleGain returns the largest gain over the baseline within the intervals that show no significant difference.
func (a *Result) MaxPossibleGain() (most float64) {
	for _, e := range a.Comparisons {
		switch {
		case !e.Ratio.HasInterval(), e.Ratio.Significant():
		case direction(a.Metric) == stats.HigherIsBetter:
			most = max(most, e.Ratio.Hi-1)
		default:
			most = max(most, 1-e.Ratio.Lo)
		}
	}
	return most
}

// gainIsPossible reports whether a variant without a significant gain may still be clearly better than the baseline.
func (a *Result) gainIsPossible() bool {
	return a.MaxPossibleGain() > mostPossible || a.Caveat() != "" || a.unmeasured() != nil
}

// answers returns one answer for all variants under the same conditions.
func (s *summarizer) answers() []Result {
	var answers []Result
	for _, v := range s.run.MeasuredVariants() {
		if variants := s.alike(v); variants[0] == v { // else it is in an answer already
			i := slices.IndexFunc(variants, func(v *results.Variant) bool { return v.Baseline })
			if i > 0 && s.loadAxis == "" {
				baseline := variants[i]
				variants = slices.Insert(slices.Delete(variants, i, i+1), 0, baseline)
			}
			a := s.answer(variants)
			a.Sentence = s.sentence(&a) + s.operationWords(&a)
			answers = append(answers, a)
		}
	}
	return answers
}

// alike returns the measured variants under the same conditions.
func (s *summarizer) alike(v *results.Variant) []*results.Variant {
	conditions := s.conditionsOf(v)
	return slices.DeleteFunc(s.run.MeasuredVariants(), func(other *results.Variant) bool {
		return !maps.Equal(s.conditionsOf(other), conditions)
	})
}

// differ reports whether variants have several values of a setting.
func differ(variants []*results.Variant, axis string) bool {
	return slices.ContainsFunc(variants, func(v *results.Variant) bool { return v.Params[axis] != variants[0].Params[axis] })
}

// MaxDetailedResults limits the answers that a report spells out. With more, its table has the ratios.
const MaxDetailedResults = 4

// answer compares variants under the same conditions and gives the reason for a difference.
func (s *summarizer) answer(variants []*results.Variant) Result {
	metric := s.metric(variants[0])
	a := Result{Kind: NoData, Conditions: s.conditionsOf(variants[0]), Metric: metric}
	var working []*blockFigures
	for _, v := range variants {
		a.Variants = append(a.Variants, v.ID)
		b := s.samples[v.ID]
		if b.worked() {
			a.Measured++
		}
		if b.worked() && !b.fails(metric) && len(b.figures[metric]) > 0 {
			working = append(working, b)
		}
	}
	if len(working) == 0 {
		return a
	}
	baseline := working[0]
	s.compareWith(baseline, &a)
	isBetter := func(e Comparison) bool { return e.Verdict == stats.Better }
	margin := s.run.Experiment.Margin
	improves := func(e Comparison) bool { return e.improves(margin) }
	gains := func(e Comparison) bool { return isBetter(e) || e.anyOperation(stats.Better, margin) }
	othersFail := len(working) == 1 && !baseline.variant.Baseline && a.unmeasured() == nil
	guarantees := func(axis string) bool { return differ(variants, axis) }
	switch {
	case len(variants) == 1 && !baseline.tooShort(metric):
		a.Kind = SingleVariant
	case len(variants) == 1, a.Repetitions < stats.MinRepetitions, a.Caveat() != "" && !s.run.Experiment.OneAtATime:
		a.Kind = Inconclusive
	case baseline.variant.Baseline && s.run.Experiment.OneAtATime && !differ(variants, results.ServerBinKey):
		s.rank(&a)
	case baseline.variant.Baseline && slices.ContainsFunc([]string{"storage", "sync", "read", "tls", "topology", "events"}, guarantees):
		a.Kind = TradeOff
	case s.loadAxis != "" && len(working) > 1:
		a.Kind = LoadSweep
		for _, b := range working[1:] { // the first that no other beats
			if slices.ContainsFunc(a.Comparisons, isBetter) {
				s.compareWith(b, &a)
			}
		}
	case othersFail, slices.ContainsFunc(a.Comparisons, improves):
		a.Kind = UseBest
	case slices.ContainsFunc(a.Comparisons, gains): // for one operation type only
		a.Kind = TradeOff
	default:
		a.Kind = KeepBaseline
	}
	if a.Kind == UseBest || a.Kind == KeepBaseline || a.Kind == LoadSweep {
		slices.SortStableFunc(a.Comparisons, compareEffects)
	}
	if i := slices.IndexFunc(a.Comparisons, improves); i >= 0 && (a.Kind == UseBest || a.Kind == TradeOff) {
		a.Best = a.Comparisons[i].Variant
	}
	if a.Kind == UseBest {
		a.Contenders = s.contenders(&a)
	}
	if a.Kind == UseBest || a.Kind == KeepBaseline || a.Kind == TradeOff {
		a.Attribution = s.reason(&a)
	}
	if (a.Kind == LoadSweep || a.Kind == KeepBaseline) && a.gainIsPossible() {
		a.Kind = Inconclusive
	}
	return a
}

// contenders returns the variants that an answer's best one is not significantly better than. It has to beat each of
// them, so the comparisons need no correction for their number.
func (s *summarizer) contenders(a *Result) []string {
	var ids []string
	for _, e := range a.Comparisons {
		if e.Variant == a.Best || e.Fails() {
			continue
		}
		lead := stats.PairedRatio(s.samples[a.Best].figures[a.Metric], s.samples[e.Variant].figures[a.Metric], s.sure)
		if lead.Verdict(direction(a.Metric)) != stats.Better {
			ids = append(ids, e.Variant)
		}
	}
	return ids
}

// SignificantlyBest reports whether Best is significantly better than every other variant that works.
func (a *Result) SignificantlyBest() bool {
	return a.Kind == UseBest && a.Best != a.Baseline && len(a.Contenders) == 0
}

// unmeasured returns the names of the variants that have no valid trial although they did not fail.
func (a *Result) unmeasured() (names []string) {
	for _, e := range a.Comparisons {
		if e.Problem != "" && !e.Fails() {
			names = append(names, e.Name)
		}
	}
	return names
}

// compareWith fills in the effects of an answer's variants over one of them, which counts as the best.
func (s *summarizer) compareWith(baseline *blockFigures, a *Result) {
	a.Baseline, a.Best, a.Comparisons = baseline.variant.ID, baseline.variant.ID, s.compare(a.Metric, baseline, a.Variants...)
	a.Repetitions, a.Confidence = len(baseline.figures[a.Metric]), 0
	for _, e := range a.Comparisons {
		if e.Problem == "" && e.Caveat == "" {
			a.Repetitions = min(a.Repetitions, e.Ratio.N)
		}
	}
	if a.Repetitions >= stats.MinRepetitions {
		a.Confidence = s.sure
	}
}

// isCondition reports whether an axis is given rather than compared.
func (s *summarizer) isCondition(axis string) bool {
	return slices.Contains(s.answerBy, axis) || results.IsWorkloadSetting(axis) && s.loadAxis == ""
}

// splitByBaseline gives each baseline an answer of its own, by the axes in which baselines differ.
func (s *summarizer) splitByBaseline() {
	var axes []string
	for _, v := range slices.DeleteFunc(s.run.MeasuredVariants(), func(v *results.Variant) bool { return !v.Baseline }) {
		alike := slices.DeleteFunc(s.alike(v), func(v *results.Variant) bool { return !v.Baseline })
		for _, axis := range s.run.Experiment.Axes {
			if s.loadAxis == "" && differ(alike, axis) {
				axes = append(axes, axis)
			}
		}
	}
	s.answerBy = append(axes, s.answerBy...)
}

// LoadAxis returns the axis of an experiment on load alone, value-size or clients, else "".
func LoadAxis(run *results.Run) string {
	load := ""
	for _, axis := range run.Experiment.Axes {
		switch {
		case slices.Contains(run.Experiment.GroupBy, axis), axis == "keys":
		case axis != "value-size" && axis != "clients":
			return ""
		case load != "value-size": // clients may follow from the size
			load = axis
		}
	}
	return load
}

// conditionsOf returns a variant's conditions. Where it has none, as target direct has no calls, those of its
// baseline count.
func (s *summarizer) conditionsOf(v *results.Variant) map[string]string {
	conditions := map[string]string{}
	if baseline := s.samples[v.BaselineID]; baseline != nil {
		maps.Copy(conditions, baseline.variant.Params)
	}
	maps.Copy(conditions, v.Params)
	maps.DeleteFunc(conditions, func(axis, _ string) bool { return !s.isCondition(axis) })
	return conditions
}

// compareEffects orders failures first, then proven differences by size, then the others, the least certain last.
func compareEffects(a, b Comparison) int {
	rank := func(e *Comparison) (class int, size float64) {
		switch {
		case e.Problem != "":
			return 0, 0
		case e.Ratio.Significant():
			return 1, -e.factor()
		case e.Ratio.HasInterval():
			return 2, e.Ratio.MaxFactor()
		}
		return 3, 0
	}
	classA, sizeA := rank(&a)
	classB, sizeB := rank(&b)
	return cmp.Or(cmp.Compare(classA, classB), cmp.Compare(sizeA, sizeB))
}

// rank sorts the effects of single settings, and finds the variant to use: all better settings, if together
// they bring clearly more than the best one.
func (s *summarizer) rank(a *Result) {
	a.Kind = Ranking
	slices.SortStableFunc(a.Comparisons, compareEffects)
	margin := s.run.Experiment.Margin
	matters := func(e Comparison) bool { return e.Fails() || e.matters(margin) }
	if !slices.ContainsFunc(a.Comparisons, matters) && a.gainIsPossible() {
		a.Kind = Inconclusive
	}
	i := slices.IndexFunc(a.Comparisons, func(e Comparison) bool { return matters(e) && e.improves(margin) })
	if i < 0 {
		return
	}
	best := &a.Comparisons[i]
	if b := s.beside(a.Baseline, results.RoleCombined); b != nil {
		a.Combined = &s.compare(a.Metric, s.samples[a.Baseline], b.variant.ID)[0]
		if a.Combined.improves(margin) && a.Combined.factor() >= best.factor()*(1+margin) {
			best = a.Combined
		}
	}
	a.Best = best.Variant
}

// nameOf returns a variant's distinctive settings, without its conditions and its baseline's values. It
// is empty for a variant without alternative.
func (s *summarizer) nameOf(v *results.Variant) string {
	var parts []string
	alike, baseline := s.alike(v), s.samples[v.BaselineID]
	for _, axis := range s.run.Experiment.Axes {
		value, ok := v.Params[axis]
		unchanged := baseline != nil && axis != s.loadAxis && baseline.variant.Params[axis] == value
		another := func(v *results.Variant) bool { return v.Params[axis] != value }
		switch {
		case axis == "target" && s.comparesSystems():
			parts = append(parts, value)
		case ok && !s.isCondition(axis) && !unchanged && slices.ContainsFunc(alike, another):
			parts = append(parts, Setting(v, axis))
		}
	}
	return strings.Join(parts, ", ")
}

// Comparison is a variant's figure over that of its baseline. Answers, regression gates, tables and results.json
// show the same ones.
type Comparison struct {
	Variant  string         `json:"variant"`        // its ID
	Baseline string         `json:"baseline"`       // likewise
	Name     string         `json:"name"`           // such as "batching none"
	Ratio    stats.Estimate `json:"ratio,omitzero"` // to the baseline
	Verdict  stats.Verdict  `json:"verdict"`
	Problem  string         `json:"problem,omitempty"` // why the variant has no figure; of a gate also how much failed
	Metric   string         `json:"metric"`            // that both are compared by
	Load     string         `json:"load,omitempty"`    // the settings that both have
	// Caveat says why there is no Ratio although both sides have figures, such as a figure that is only a lower bound.
	Caveat string `json:"caveat,omitempty"`
	// ByOperation compares the operation types of a mixed load, except the one that Metric is about.
	ByOperation []Comparison `json:"by_operation,omitempty"`
	// Gate and MaxLoss are set in the rows of a regression gate. MaxLoss is the one-sided confidence bound that the
	// gate compares with its limit: 0.02 is 2%. It is nil with too few repetitions.
	Gate    GateStatus `json:"gate,omitempty"`
	MaxLoss *float64   `json:"max_loss,omitempty"`
}

// Fails reports whether the variant can't do the work. A variant without a valid trial has a Problem too, but says
// nothing about its settings.
func (e *Comparison) Fails() bool { return e.Problem != "" && e.Verdict != stats.Inconclusive }

// factor returns the size of the difference in either direction.
func (e *Comparison) factor() float64 { return max(e.Ratio.Center, 1/e.Ratio.Center) }

// speed returns a ratio that is higher for the better of two, 0 for a failure.
func (e *Comparison) speed() float64 {
	if direction(e.Metric) == stats.HigherIsBetter || e.Problem != "" {
		return e.Ratio.Center
	}
	return 1 / e.Ratio.Center
}

// matters reports whether a difference is proven and not below the margin.
func (e *Comparison) matters(margin float64) bool {
	return e.Ratio.Significant() && e.factor() >= 1+margin
}

// compare returns the comparisons of variants with a baseline, whose intervals hold together.
func (s *summarizer) compare(metric string, baseline *blockFigures, variants ...string) []Comparison {
	others := slices.DeleteFunc(s.operationMetrics(baseline.variant), func(other string) bool { return other == metric })
	each := stats.PerComparisonConfidence(s.sure, 1+len(others))
	comparisons := s.compareBy(metric, each, baseline, variants)
	for _, other := range others {
		for i, c := range s.compareBy(other, each, baseline, variants) {
			if c.Problem == "" && c.Ratio.N > 0 {
				comparisons[i].ByOperation = append(comparisons[i].ByOperation, c)
			}
		}
	}
	return comparisons
}

// compareBy compares variants with a baseline by one metric. The intervals hold together with the given confidence.
func (s *summarizer) compareBy(metric string, sure float64, baseline *blockFigures, variants []string) []Comparison {
	var comparisons []Comparison
	var figures [][]float64 // of variants that work
	for _, id := range variants {
		b := s.samples[id]
		c := Comparison{Variant: id, Baseline: baseline.variant.ID, Name: s.inSentence(id), Metric: metric}
		c.Load, _ = s.sides(b.variant, baseline.variant)
		switch caveat := s.caveat(metric, b, baseline); {
		case b == baseline:
			continue
		case !b.worked():
			c.Problem, _, _ = strings.Cut(cmp.Or(b.Error, "no measurement is valid"), "\n")
			if !b.Failed { // the run was interrupted, or the generator was late
				c.Verdict = stats.Inconclusive
			}
		case b.fails(metric):
			c.Problem = "too many " + nounOf(results.MetricByKey(metric).Operation()) + " fail"
		case metric != results.MetricDowntime && b.failsMore(baseline) != "":
			c.Problem = b.failsMore(baseline)
		case caveat != "":
			c.Caveat = caveat
			c.Verdict = stats.Inconclusive
		default:
			figures = append(figures, b.figures[metric])
		}
		comparisons = append(comparisons, c)
	}
	by := baseline.figures[metric]
	aa := s.beside(baseline.variant.ID, results.RoleAA)
	if aa != nil && !slices.Contains(variants, aa.variant.ID) && !aa.censored(metric) {
		by = geometricMeans(by, aa.figures[metric])
	}
	together := stats.PairedRatios(figures, by, sure)
	for i := range comparisons {
		if c := &comparisons[i]; c.Problem == "" && c.Caveat == "" {
			c.Ratio, together = together[0], together[1:]
			c.Verdict = c.Ratio.Verdict(direction(metric))
		}
	}
	return comparisons
}

// geometricMeans returns the mean of a baseline and its A/A arm in each block. All comparisons share the baseline's
// noise, and two clusters have less.
func geometricMeans(baseline, aa []float64) []float64 {
	means := slices.Clone(baseline)
	for i := range min(len(means), len(aa)) {
		if aa[i] > 0 {
			means[i] = math.Sqrt(means[i] * aa[i])
		}
	}
	return means
}
