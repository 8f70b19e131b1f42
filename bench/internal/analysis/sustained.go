package analysis

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// The sustained check has one long trial per variant, and these run one after another. It is much less
// precise than the short trials, so it can overrule them only by a wide margin.

const (
	// sustainedSigmas is the half-width of a sustained ratio's interval, in standard deviations.
	sustainedSigmas = 3
	// minSustainedNoise is the lowest standard deviation that is assumed for the logarithm of a value.
	minSustainedNoise = 0.01
	// noiseBlocks is the number of parts into which a window is divided to estimate its noise.
	noiseBlocks = 10
)

// SustainedOutcome says what a sustained check has shown.
type SustainedOutcome string

// The outcomes of a sustained check.
const (
	// Held means that the sustained trials support the conclusion of the short ones.
	Held SustainedOutcome = "held"
	// Contradicted means that they do not, and differ from the short ones by more than the noise.
	Contradicted SustainedOutcome = "contradicted"
	// TooSmallToCheck means that the noise is too large to tell.
	TooSmallToCheck SustainedOutcome = "too small to check"
	// NotChecked means that a trial is missing or unusable.
	NotChecked SustainedOutcome = "not checked"
)

// Sustained is the result of a sustained check. Its values are those of the second halves.
type Sustained struct {
	// Outcome says what the check has shown.
	Outcome SustainedOutcome `json:"outcome"`
	// DurationS is the time for which each variant was under load, in seconds.
	DurationS float64 `json:"duration_s"`
	// Variant is the ID of the checked variant. Baseline is that of the variant it is compared with, or
	// empty if it is compared only with its own short trials.
	Variant  string `json:"variant"`
	Baseline string `json:"baseline,omitempty"`
	// Metric is the key of the compared metric.
	Metric string `json:"metric"`
	// Value is the variant's value. Reference is that of the baseline or, if there is none, of the
	// variant's short trials.
	Value     float64 `json:"value,omitempty"`
	Reference float64 `json:"reference,omitempty"`
	// Ratio is Value divided by Reference. Its interval spans three standard deviations of the noise.
	Ratio stats.Estimate `json:"ratio,omitzero"`
	// Expected is the ratio to the baseline in the short trials.
	Expected stats.Estimate `json:"expected,omitzero"`
	// Problem says why there is no Ratio.
	Problem string `json:"problem,omitempty"`
}

// Claim is what a study has concluded about a variant. Its speedup is the ratio to the baseline,
// oriented so that higher is better.
type Claim struct {
	// Speedup is the bound.
	Speedup float64
	// IsUpperBound reports that the true speedup is claimed to be lower, and not higher.
	IsUpperBound bool
}

// The claims behind the usual advice.
var (
	ClaimBetter    = Claim{Speedup: 1}
	ClaimNotBetter = Claim{Speedup: 1 + stats.EquivalenceMargin, IsUpperBound: true}
)

// SupportedBy reports whether the whole interval of a ratio of the given metric agrees with the claim.
func (c Claim) SupportedBy(metric string, ratio stats.Estimate) bool {
	lo, hi := ratio.Lo, ratio.Hi
	if Direction(metric) == stats.LowerIsBetter {
		lo, hi = 1/hi, 1/lo
	}
	if c.IsUpperBound {
		return hi < c.Speedup
	}
	return lo > c.Speedup
}

// ToSustain returns the IDs of the variants that the sustained check of a summary should run: a
// baseline and its best candidate, or a single variant if nothing is compared. It prefers the largest
// gain that is recommended, and then the load that writes the most. It returns nil if nothing worked.
func ToSustain(summary *Summary) []string {
	var ids []string
	var best []float64 // its criteria, in the order of their priority
	for i := range summary.Results {
		r := &summary.Results[i]
		if r.Best == "" || summary.Variant(r.Best).Variant.HasEvents() {
			continue
		}
		pair := []string{r.Best}
		gain := 0.0
		if c := r.candidate(); c != nil {
			pair = []string{c.Baseline, c.Variant}
			if c.Variant == r.Best {
				gain = c.Speedup()
			}
		}
		criteria := []float64{gain, float64(len(pair)), summary.Variant(r.Best).WriteLoad()}
		if slices.Compare(criteria, best) > 0 {
			ids, best = pair, criteria
		}
	}
	return ids
}

// candidate returns the comparison of the recommended variant, or else of the one that came closest. It
// returns nil if there is no choice between variants.
func (r *Result) candidate() *Comparison {
	if r.Best != r.Baseline {
		return r.comparisonOf(r.Best)
	}
	valid := slices.DeleteFunc(slices.Clone(r.Comparisons), func(c Comparison) bool { return c.Ratio.N == 0 })
	if len(valid) == 0 || r.Kind == LoadSweep {
		return nil
	}
	return new(slices.MaxFunc(valid, func(a, b Comparison) int { return cmp.Compare(a.Speedup(), b.Speedup()) }))
}

// comparisonOf returns the comparison of a variant, which may be the combination, or nil.
func (r *Result) comparisonOf(id string) *Comparison {
	if r.Combined != nil && r.Combined.Variant == id {
		return r.Combined
	}
	if i := slices.IndexFunc(r.Comparisons, func(c Comparison) bool { return c.Variant == id }); i >= 0 {
		return &r.Comparisons[i]
	}
	return nil
}

// WriteLoad orders variants by how much work a store could defer under their load. It grows with the
// bytes per second, and is positive only if the load writes.
func (v *VariantSummary) WriteLoad() float64 {
	bytesPerS := v.Metrics[results.MetricBytesPerSecond].Center
	if op := v.Variant.Config["op"]; op == "get" || op == "scan" {
		return -1 / (1 + bytesPerS)
	}
	return bytesPerS
}

// checkResults evaluates the run's sustained check against the result that it belongs to. It returns
// nil if there is none.
func (a *Analyzer) checkResults(all []Result) *Sustained {
	ids := a.Run.Sustained
	for i := range all {
		r := &all[i]
		if len(ids) == 1 && slices.Contains(r.Variants, ids[0]) {
			return a.checkAlone(r.Metric, ids[0])
		}
		if len(ids) != 2 || r.Baseline != ids[0] || r.comparisonOf(ids[1]) == nil {
			continue
		}
		c := r.comparisonOf(ids[1])
		// An inconclusive result may still suggest a gain, which sustained load can bear out.
		if c.Variant == r.Best || c.Speedup() > ClaimNotBetter.Speedup {
			return a.CheckSustained(c, ClaimBetter)
		}
		return a.CheckSustained(c, ClaimNotBetter)
	}
	return nil
}

// withdraw keeps a contradicted variant from being compared, and with it every variant that has some of
// its changes: any of them may be the cause.
func (a *Analyzer) withdraw(s *Sustained) {
	checked := a.samples[s.Variant]
	checked.isContradicted = true
	if s.Baseline == "" {
		return
	}
	changes := maps.Clone(checked.Variant.Params)
	maps.DeleteFunc(changes, func(name, value string) bool {
		return settingOf(&a.samples[s.Baseline].Variant, name) == value
	})
	for _, v := range a.Run.MeasuredVariants() {
		for name, value := range changes {
			if v.BaselineID == s.Baseline && v.Params[name] == value {
				a.samples[v.ID].isContradicted = true
			}
		}
	}
}

// CheckSustained tests what a study has concluded from a comparison against the sustained trials of its
// two variants.
func (a *Analyzer) CheckSustained(c *Comparison, claim Claim) *Sustained {
	s := &Sustained{Outcome: NotChecked, Variant: c.Variant, Baseline: c.Baseline, Metric: c.Metric, Expected: c.Ratio}
	var isUsable bool
	if s.Reference, isUsable = a.sustainedValue(s, c.Baseline); !isUsable {
		return s
	}
	if s.Value, isUsable = a.sustainedValue(s, c.Variant); !isUsable {
		if !claim.IsUpperBound && a.brokeDown(c.Variant) {
			s.Outcome = Contradicted
		}
		return s
	}

	s.Ratio = withNoise(s.Value/s.Reference, a.sustainedNoise(c.Metric, c.Baseline, c.Variant))
	switch {
	case claim.SupportedBy(c.Metric, s.Ratio):
		s.Outcome = Held
	case areDisjoint(s.Ratio, s.Expected):
		s.Outcome = Contradicted
	default:
		s.Outcome = TooSmallToCheck
	}
	return s
}

// CheckSustainedLimit tests whether a latency in a variant's sustained trial stays below a limit.
func (a *Analyzer) CheckSustainedLimit(metric, id string, latency, limit float64) SustainedOutcome {
	switch {
	case latency < limit:
		return Held
	case withNoise(latency/limit, a.sustainedNoise(metric, id)).Significant():
		return Contradicted
	}
	return TooSmallToCheck
}

// checkAlone compares the sustained trial of a variant with its short ones.
func (a *Analyzer) checkAlone(metric, id string) *Sustained {
	s := &Sustained{Outcome: NotChecked, Variant: id, Metric: metric, Reference: a.samples[id].Estimate(metric).Center}
	var isUsable bool
	if s.Value, isUsable = a.sustainedValue(s, id); !isUsable {
		if a.brokeDown(id) {
			s.Outcome = Contradicted
		}
		return s
	}

	s.Ratio = withNoise(s.Value/s.Reference, a.sustainedNoise(metric, id))
	s.Outcome = Held
	if s.Ratio.Significant() && max(s.Ratio.Center, 1/s.Ratio.Center) > 1+stats.EquivalenceMargin {
		s.Outcome = Contradicted
	}
	return s
}

// sustainedValue returns a variant's value in its sustained trial. If there is none, it sets s.Problem.
func (a *Analyzer) sustainedValue(s *Sustained, id string) (value float64, isUsable bool) {
	t := a.Run.SustainedTrial(id)
	if t == nil {
		s.Problem = "the trial of " + a.Run.Variant(id).Name + " did not run"
		return 0, false
	}
	s.DurationS = max(s.DurationS, t.LoadS)
	value, isKnown := results.MetricByKey(s.Metric).Value(t)
	switch {
	case t.Outcome != results.OutcomeOK:
		s.Problem = t.Problem
	case a.brokeDown(id):
		s.Problem = cmp.Or(t.Warning, "operations failed")
	case !isKnown || value <= 0 || IsFailedLatency(s.Metric, value):
		s.Problem = "it has no value for " + results.MetricByKey(s.Metric).Name
	default:
		return value, true
	}
	s.Problem = a.Run.Variant(id).Name + ": " + s.Problem
	return 0, false
}

// brokeDown reports whether a variant failed under sustained load, or had more errors than in its short
// trials. A start that fails says nothing about sustained load.
func (a *Analyzer) brokeDown(id string) bool {
	t := a.Run.SustainedTrial(id)
	if t == nil || t.Stopped || len(t.Timeline) == 0 {
		return false
	}
	errorRate := float64(t.Failed()) / float64(max(1, t.Failed()+t.Operations))
	return t.Outcome == results.OutcomeFailed ||
		errorRate > a.samples[id].errorRate(results.AllOperations)+MaxExtraErrorRate
}

// sustainedNoise estimates the standard deviation of the logarithm of a sustained trial's value. ids
// starts with the baseline.
//
// It takes the larger of two: the spread of the baseline's short trials, which includes the differences
// between starts, and the spread within the sustained trials. Neither is divided by the length of the
// trials, because the speed of a shared machine wanders about as much over minutes as over seconds.
func (a *Analyzer) sustainedNoise(metric string, ids ...string) float64 {
	values := a.samples[ids[0]].values[metric]
	if control := a.Companion(ids[0], results.RoleAA); control != nil {
		values = slices.Concat(values, control.values[metric])
	}
	var logs []float64
	for _, value := range values {
		if value > 0 {
			logs = append(logs, math.Log(value))
		}
	}
	noise := minSustainedNoise
	if len(logs) > 1 {
		noise = max(noise, stat.StdDev(logs, nil))
	}

	// The median of the successive differences is robust to the change that the check looks for. For
	// normal noise, it is about one standard deviation.
	var steps []float64
	for _, id := range ids {
		levels := blockLevels(a.Run.SustainedTrial(id), results.IsLatency(metric))
		for i := 1; i < len(levels); i++ {
			steps = append(steps, math.Abs(math.Log(levels[i]/levels[i-1])))
		}
	}
	if len(steps) > 0 {
		noise = max(noise, stats.UpperMedian(steps))
	}
	return noise
}

// blockLevels divides the window of a sustained trial into noiseBlocks parts, and returns the mean
// throughput or p99 latency of each one that has operations.
func blockLevels(t *results.Trial, byLatency bool) []float64 {
	window := slices.DeleteFunc(slices.Clone(t.Timeline), func(p results.TimelinePoint) bool {
		return p.EndS <= t.LoadS-t.WindowS
	})
	var levels []float64
	for block := range slices.Chunk(window, max(1, len(window)/noiseBlocks)) {
		sum := 0.0
		for _, p := range block {
			if byLatency {
				sum += float64(p.P99Ns)
			} else {
				sum += p.OpsPerS
			}
		}
		if sum > 0 {
			levels = append(levels, sum/float64(len(block)))
		}
	}
	return levels
}

// withNoise returns the ratio of two values with the interval that their noise gives it.
func withNoise(ratio, noise float64) stats.Estimate {
	factor := math.Exp(sustainedSigmas * math.Sqrt2 * noise)
	level := math.Erf(sustainedSigmas / math.Sqrt2)
	return stats.Estimate{Center: ratio, Lo: ratio / factor, Hi: ratio * factor, Confidence: level, N: 1}
}

// areDisjoint reports whether two intervals have nothing in common. If expected has no interval, its
// center stands in for it.
func areDisjoint(measured, expected stats.Estimate) bool {
	lo := cmp.Or(expected.Lo, expected.Center)
	hi := cmp.Or(expected.Hi, expected.Center)
	return expected.Center > 0 && (measured.Hi < lo || measured.Lo > hi)
}
