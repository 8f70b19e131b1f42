// Package stats compares the variants of an experiment.
//
// Each block measures every variant once, so that a busy machine affects all alike. A variant's
// values are a slice with one value per block, in order. NaN stands for a block without a valid
// trial.
//
// [MedianInterval] returns benchstat's median and interval. [PairedRatios] compares variants with the baseline
// within each block. A difference is proven if its interval excludes 1: [Estimate.Significant]. Below [MinRepetitions]
// blocks there are no conclusions.
package stats
