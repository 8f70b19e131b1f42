// Package study carries out a run, from its first trial to its answer.
//
// A [Study] is one kind of run. It decides what to measure, and which steps of the analysis its question needs:
//
//	plain       a single load
//	compare     the variants that an experiment lists
//	ratecurve   one load at several rates
//	explain     generated changes, to find what would help a load
//	gate        a test for regressions
//
// Each is a package below this one, and package all finds the one that the design of a run names.
//
// # Measuring
//
// A [Runner] connects the study's [Schedule] with a lab. The schedule asks for one batch of trials at a time. The
// runner measures it, appends the trials to the run, saves the run, and tells an [Observer] how far it has got. Most
// studies use [Repetitions], which measures every variant once per repetition and then takes the profiles.
//
// # Concluding
//
// [Study.Analyze] and [Study.Findings] need nothing but the recorded run, so "raftbench report" can repeat them
// later. The example of package all follows a few trials to their printed verdict.
package study
