// Package analysis estimates the metrics of a recorded benchmark run, and the ratios between its variants.
//
// An [Analyzer] holds the [Samples] of each variant. Its [Summary] has every metric with a confidence
// interval, and a warning for each reason to doubt the numbers. A [Comparison] relates two variants, paired
// by repetition, which cancels the drift of the machine. An ordered setting with three or more values also
// gets a [Curve], which describes its shape.
//
// The package neither groups variants nor gives advice. It follows the run's [results.Design], and package
// judge decides what its comparisons mean.
//
// The only input is the content of run.json, so a recorded run can be analyzed again.
// Nothing here does I/O. All results are typed values; the studies and package report word them.
package analysis
