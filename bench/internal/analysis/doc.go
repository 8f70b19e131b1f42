// Package analysis estimates the metrics of a recorded run, and the ratios between its variants.
//
//	a := analysis.New(run)
//	summary := a.Summarize()
//	comparisons := a.Compare(results.MetricThroughput, stats.Confidence, "v01", "v02", "v03")
//
// Its only input is a [results.Run], so a recorded run can be analyzed again. It does no I/O, and neither groups
// variants nor gives advice: it follows the run's [results.Design], and package judge decides what the comparisons
// mean. Everything that it returns is a value of package answer.
//
// # From trials to estimates
//
// An [Analyzer] has the [Samples] of each variant: one value of each metric for each repetition. combine.go
// reduces them by the metric's [results.Rule], and [Samples.Estimate] adds the confidence interval. A percentile
// is withheld if it has too few samples or hides a downtime; see percentiles.go.
//
// # Comparisons
//
// The speed of a shared machine drifts, but alike for the trials of one repetition. [Analyzer.Compare] therefore
// pairs the variants by repetition. It also compares each operation type of a mixed load, and side effects such as
// the p99, and widens the intervals so that all of them hold at once. Trials that were measured in short slices
// share one regression instead; see shortslices.go.
//
// A ratio is withheld if the data cannot support it:
//
//	a variant fails, or has many more errors    [Samples.FindProblem]
//	a value is only a bound, or is not steady   [CheckComparable]
//	two identical clusters differ as much       the A/A control
//
// If one side loses even in its best case, that bound remains; see [BestCaseRatios].
//
// # Explanations
//
// [Attribute] finds the stage of a request that accounts for a difference. [Analyzer.Unexercised] tells from the
// nodes' counters that a load gave a setting nothing to do. [Analyzer.Curves] arranges the values of an ordered
// setting for a chart.
//
// # Subpackages
//
// Package audit finds the warnings about a run as a whole, drift tells whether its trials were in a steady state,
// cpuprofile reads CPU profiles, and cputime compares them. Package stats has the statistical methods.
package analysis
