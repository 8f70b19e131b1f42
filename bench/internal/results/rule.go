package results

// Rule says what a trial contributes to a metric, and how the trials of a variant combine. Every
// value and every change that a report prints follows from it. Use [GeometricMean], [SumOverSum],
// [MergedHistogram] or [Maximum] to make one.
type Rule struct {
	// Kind is the way in which the trials combine.
	Kind RuleKind
	// Quantile is the quantile that a KindMergedHistogram reads, with 1 for the maximum. It is 0
	// for the other kinds.
	Quantile float64
	// ShareOf is the key of another metric, if a KindSumOverSum yields a share of that one. The
	// value is then their product, so that the parts add up to the whole however that is combined.
	ShareOf string
	// Sample returns what a trial contributes, and whether the trial has measured that.
	Sample func(*Trial) (Sample, bool)
}

// RuleKind is a way to combine trials.
type RuleKind int

// The kinds of rules. See the functions of the same names.
const (
	KindGeometricMean RuleKind = iota + 1
	KindSumOverSum
	KindMergedHistogram
	KindMaximum
)

// Sample is what one trial contributes to a metric.
type Sample struct {
	// Value is the value of the metric in this trial alone.
	Value float64
	// Weight is the denominator of a sum over a sum, or the number of samples behind a percentile.
	Weight float64
	// Histogram holds the samples behind a percentile. It is nil if the trial has not recorded
	// them. Such percentiles get a geometric mean.
	Histogram *Histogram
}

// Value returns the value of the metric in a trial, and whether that value is known.
func (r *Rule) Value(t *Trial) (float64, bool) {
	sample, ok := r.Sample(t)
	return sample.Value, ok
}

// GeometricMean is the rule for a positive quantity that scales with the speed of the machine, such
// as throughput. The ratio of two geometric means is the mean ratio within a repetition, in which
// that speed cancels. value also reports whether the trial has a value.
func GeometricMean(value func(*Trial) (float64, bool)) Rule {
	return Rule{Kind: KindGeometricMean, Sample: func(t *Trial) (Sample, bool) {
		x, ok := value(t)
		return Sample{Value: x}, ok
	}}
}

// SumOverSum is the rule for a count or a total per unit, such as fsyncs per operation or the mean
// latency. Every unit weighs the same, whichever trial it belongs to. A trial with 0 units has no
// value.
func SumOverSum(quotient func(*Trial) (total, units float64)) Rule {
	return Rule{Kind: KindSumOverSum, Sample: func(t *Trial) (Sample, bool) {
		total, units := quotient(t)
		if units <= 0 {
			return Sample{}, false
		}
		return Sample{Value: total / units, Weight: units}, true
	}}
}

// perTrial is a [SumOverSum] whose units are the trials that have a value.
func perTrial(value func(*Trial) (float64, bool)) Rule {
	return SumOverSum(func(t *Trial) (total, trials float64) {
		if x, ok := value(t); ok {
			return x, 1
		}
		return 0, 0
	})
}

// MergedHistogram is the rule for a percentile. It is that of the samples of all trials together,
// including the failed ones, because slow operations come in bursts that most trials miss.
func MergedHistogram(quantile float64, sample func(*Trial) (Sample, bool)) Rule {
	return Rule{Kind: KindMergedHistogram, Quantile: quantile, Sample: sample}
}

// Maximum is the rule for a worst case, which an average over the trials would understate. value also
// reports whether the trial has a value.
func Maximum(value func(*Trial) (float64, bool)) Rule {
	return Rule{Kind: KindMaximum, Sample: GeometricMean(value).Sample}
}
