// Package stats computes the confidence intervals and significance tests of an experiment.
//
// Experiments use a randomized complete block design: each repetition measures every variant once,
// so that drift in the machine's speed affects all variants alike. The values of a variant are a
// slice with one element per repetition, in order. NaN marks a repetition without a valid trial.
//
// A [Statistic] summarizes one variant, and [Statistic.Over] compares it with a baseline. [Intervals]
// adds the confidence intervals, and [Estimate.Verdict] classifies them. Regression gates use
// [PairedRatio] instead, which ignores outliers. With fewer than [MinRepetitions] repetitions
// there are no intervals, and therefore no conclusions. The exception is [PooledRatios], which
// compares trials that were measured in many short slices, and needs only two.
//
// [InterimAnalyses] lets a run stop early without raising its false positive rate.
package stats
