package analysis

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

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
	// minRobustSample is the number of trials from which their spread is estimated without outliers.
	minRobustSample = 8
	// maxHeldFactor is the widest noise range with which a single variant counts as having held.
	maxHeldFactor = 1.5
	// noiseBlocks is the number of parts into which half a trial is divided to estimate its noise.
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
	// Ratio is Value divided by Reference. Its interval is the noise range, which spans three standard
	// deviations and allows for changes in the machine's background load.
	Ratio stats.Estimate `json:"ratio,omitzero"`
	// Expected is the ratio to the baseline in the short trials.
	Expected stats.Estimate `json:"expected,omitzero"`
	// Problem says why there is no Ratio.
	Problem string `json:"problem,omitempty"`
	// OutOfStorageS is the time after which Variant, unlike Baseline, neared a storage limit, in seconds.
	// It is 0 otherwise.
	OutOfStorageS float64 `json:"out_of_storage_s,omitempty"`
}

// Revises reports whether the conclusion held, but with a ratio that is clearly not that of the short
// trials.
func (s *Sustained) Revises() bool { return s.Outcome == Held && areDisjoint(s.Ratio, s.Expected) }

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
	ClaimWorse     = Claim{Speedup: 1, IsUpperBound: true}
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
	if t := a.Run.SustainedTrial(c.Variant); t != nil && t.OutOfStorage { // the baseline ran first, and was not stopped
		s.OutOfStorageS = t.LoadS
		s.Problem = "only with " + cmp.Or(a.samples[c.Variant].Name, "the candidate") + ", " + t.Problem
		if baseline := a.Run.SustainedTrial(c.Baseline); baseline != nil && baseline.Outcome == results.OutcomeFailed {
			s.Problem += ", but the baseline failed: " + baseline.Problem
		}
		if !claim.IsUpperBound {
			s.Outcome = Contradicted
		}
		return s
	}

	var isUsable bool
	favored, other := c.Variant, c.Baseline
	if claim.IsUpperBound {
		favored, other = other, favored
	}
	values := map[string]float64{}
	for _, id := range []string{favored, other} {
		if values[id], isUsable = a.sustainedValue(s, id); !isUsable {
			if a.brokeDown(favored) && !a.brokeDown(other) {
				s.Outcome = Contradicted
			}
			return s
		}
	}
	s.Value = values[c.Variant]
	s.Reference = values[c.Baseline]

	s.Ratio = withNoise(s.Value/s.Reference, a.sustainedNoise(c.Metric, c.Baseline, c.Variant))
	a.allowForBackground(s, a.Run.SustainedTrial(c.Baseline).BackgroundCPU)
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
	a.allowForBackground(s, a.Run.SustainedTrial(id).EarlierBackgroundCPU)
	switch {
	case s.Ratio.Significant() && max(s.Ratio.Center, 1/s.Ratio.Center) > 1+stats.EquivalenceMargin:
		s.Outcome = Contradicted
	case s.Ratio.MaxFactor() <= maxHeldFactor:
		s.Outcome = Held
	default:
		s.Outcome = TooSmallToCheck
	}
	return s
}

// sustainedValue returns a variant's value in its sustained trial. If there is none, it sets s.Problem.
func (a *Analyzer) sustainedValue(s *Sustained, id string) (value float64, isUsable bool) {
	t := a.Run.SustainedTrial(id)
	if s.Problem = Unfinished(a.Run, t); s.Problem != "" {
		return 0, false
	}
	s.DurationS = max(s.DurationS, t.LoadS)
	value, isKnown := results.MetricByKey(s.Metric).Value(t)
	switch {
	case t.Outcome != results.OutcomeOK:
		s.Problem = t.Problem
	case a.brokeDown(id):
		s.Problem = cmp.Or(t.Warnings.String(), "operations failed")
	case !isKnown || value <= 0 || IsFailedLatency(s.Metric, value):
		s.Problem = "it has no value for " + results.MetricByKey(s.Metric).Name
	default:
		return value, true
	}
	if s.Baseline != "" {
		s.Problem = "with " + cmp.Or(a.samples[id].Name, "the baseline") + ", " + s.Problem
	}
	return 0, false
}

// WithinStorage returns a length for a sustained check, in whole seconds, that should end before a
// storage limit which a trial has neared after the given number of seconds.
func WithinStorage(seconds float64) time.Duration {
	const fraction = 0.8
	return time.Duration(fraction*seconds) * time.Second
}

// Unfinished says why a sustained trial, which may be nil, did not run to its end. It returns "" if it did.
func Unfinished(run *results.Run, t *results.Trial) string {
	switch {
	case t != nil && !t.Stopped:
		return ""
	case !run.Complete:
		return "it did not finish"
	}
	return "it did not fit into the storage limit"
}

// brokeDown reports whether a variant failed under sustained load, violated consistency, or had more errors
// than in its short trials. A start that fails says nothing about sustained load.
func (a *Analyzer) brokeDown(id string) bool {
	t := a.Run.SustainedTrial(id)
	if t == nil || t.Stopped || len(t.Timeline) == 0 {
		return false
	}
	errorRate := float64(t.Failed()) / float64(max(1, t.Failed()+t.Operations))
	return t.Outcome == results.OutcomeFailed || len(t.Violations) > 0 || t.LeftFollowerBehind() ||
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
	noise := max(minSustainedNoise, spread(logs))

	// Whatever begins in the course of a trial is what the check looks for, and not noise, so the calmer
	// half of each trial counts.
	for _, id := range ids {
		timeline := a.Run.SustainedTrial(id).Timeline
		half := len(timeline) / 2
		byLatency := results.IsLatency(metric)
		noise = max(noise, min(typicalStep(timeline[:half], byLatency), typicalStep(timeline[half:], byLatency)))
	}
	return noise
}

// spread estimates the standard deviation of some values, or returns 0 if there are too few. In a large
// sample it ignores outliers: a hiccup that halves a short trial hardly shows in a long one.
func spread(values []float64) float64 {
	const madToSigma = 1.4826
	switch {
	case len(values) < 2:
		return 0
	case len(values) < minRobustSample:
		return stat.StdDev(values, nil)
	}
	median := stats.UpperMedian(values)
	var deviations []float64
	for _, value := range values {
		deviations = append(deviations, math.Abs(value-median))
	}
	return madToSigma * stats.UpperMedian(deviations)
}

// typicalStep divides a part of a timeline into noiseBlocks blocks, and returns the median difference
// between the logarithms of their successive throughputs or p99 latencies. For normal noise, that is about
// one standard deviation.
func typicalStep(points []results.TimelinePoint, byLatency bool) float64 {
	var levels []float64
	for block := range slices.Chunk(points, max(1, len(points)/noiseBlocks)) {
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
	if len(levels) < 2 {
		return 0
	}
	var steps []float64
	for i := 1; i < len(levels); i++ {
		steps = append(steps, math.Abs(math.Log(levels[i]/levels[i-1])))
	}
	return stats.UpperMedian(steps)
}

// withNoise returns the ratio of two values with the interval that their noise gives it.
func withNoise(ratio, noise float64) stats.Estimate {
	factor := math.Exp(sustainedSigmas * math.Sqrt2 * noise)
	level := math.Erf(sustainedSigmas / math.Sqrt2)
	return stats.Estimate{Center: ratio, Lo: ratio / factor, Hi: ratio * factor, Confidence: level, N: 1}
}

// allowForBackground widens the noise range of a check by the factor by which other programs left more or
// less CPU time to the variant than to its reference, which ran with the given background load. That makes
// no difference to a store that mostly waits.
func (a *Analyzer) allowForBackground(s *Sustained, reference float64) {
	const minAvailable = 0.05
	usesCPU := func(id string) bool {
		return id != "" && a.samples[id].Estimate(MetricTotalCPU).Center-a.Run.BackgroundCPU >= MinCPUBoundShare
	}
	if !usesCPU(s.Variant) && !usesCPU(s.Baseline) {
		return
	}
	factor := max(minAvailable, 1-a.Run.SustainedTrial(s.Variant).BackgroundCPU) / max(minAvailable, 1-reference)
	if Direction(s.Metric) == stats.LowerIsBetter {
		factor = 1 / factor
	}
	s.Ratio.Lo /= max(1, factor)
	s.Ratio.Hi /= min(1, factor)
}

// areDisjoint reports whether two intervals have nothing in common. If expected has no interval, its
// center stands in for it.
func areDisjoint(measured, expected stats.Estimate) bool {
	lo := cmp.Or(expected.Lo, expected.Center)
	hi := cmp.Or(expected.Hi, expected.Center)
	return expected.Center > 0 && (measured.Hi < lo || measured.Lo > hi)
}
