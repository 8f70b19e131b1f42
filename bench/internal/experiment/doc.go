// Package experiment reads experiments from YAML and expands them into variants.
//
// An experiment consists of fixed settings, settings that vary, and a primary metric by which the
// variants are compared. [Load] reads a built-in experiment or a file, and [Experiment.Set] and
// [Experiment.SetVary] apply the overrides from the command line.
//
// [Expand] then computes the [Matrix] of variants. It drops settings that have no effect on a
// variant, merges identical variants, and skips infeasible ones with a reason. It also adds an A/A
// control that shows the level of noise. The matrix depends only on the experiment and its
// overrides.
//
// [Settings.Driver] leads from each variant to the driver that runs it.
package experiment
