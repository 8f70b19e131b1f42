// Package analysis computes the metrics, comparisons and conclusions of a recorded benchmark run.
//
// [Summarize] is the default analysis. For each variant it estimates every metric with a confidence
// interval. It then groups the variants that ran under the same conditions, compares them with
// their baseline, and returns one [Result] per group, along with a warning for each reason to
// doubt the numbers. Comparisons are paired by repetition, which cancels the drift of the machine.
// The [Advice] of a result says which variants to use and which to avoid. An ordered setting with three
// or more values also gets a [Curve], which describes its shape and gives no advice of its own.
//
// The package does not know which kind of run it has. A study that needs other conclusions creates
// an [Analyzer], and works with its [Samples].
//
// The only input is the content of run.json, so a recorded run can be analyzed again.
// Nothing here does I/O. All results are typed values; the studies and package report word them.
package analysis
