// Package experiment reads YAML experiments and expands them into variants.
//
// An experiment has fixed settings, settings that vary, and a metric that decides. [Expand]
// returns its [Matrix]. It drops settings that a variant does not read, merges equal variants,
// and skips impossible ones with a reason. It also adds a bare gRPC ceiling for each load and a
// second baseline that shows the noise. The result depends only on the file and the overrides
// of the command line.
package experiment
