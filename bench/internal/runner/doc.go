// Package runner executes an experiment: it measures each variant and records the results in a run
// directory.
//
// [Execute] is the entry point. [Estimate] and [CheckMemory] tell in advance how long a run will
// take and whether it fits into memory.
//
// # Repetitions and trials
//
// A run consists of repetitions. Each repetition measures every variant once, in a random order
// that is derived from the run's seed (a randomized block design). One such measurement is a trial.
// A trial gets a cluster, preloads keys, warms up until the servers reach a steady state, measures a
// window, drains the operations in flight, and reads acknowledged keys back.
//
// # Groups and interleaving
//
// Trials are scheduled in groups, and one group runs at a time. The speed of a shared machine
// drifts, so variants that are compared with each other form one group where possible: all their
// clusters are up at once, and the load is interleaved between them in short time slices. Trials
// that need an uninterrupted window, such as those with an open loop or with injected faults, are
// groups of one.
//
// Where it is known not to change the ratios, the slices are only a few response times long, which
// makes the comparisons more precise; see shortslices.go.
//
// # Starts
//
// Some stores take more than ten seconds to start, so the clusters of a group are started together;
// see starts.go. Pilot clusters determine beforehand how long these need to warm up; see pilot.go. A
// trial's cluster is fresh, unless its store starts slowly and the previous trial of the repetition
// differed only in its load; see reuse.go. The estimated duration is corrected as soon as the first
// start has been timed.
//
// None of this depends on the schedule being known in advance: any group of jobs can be measured at
// any time, and only looks ahead to the groups that follow it in its repetition.
//
// # Adaptive schedules
//
// The schedule may change during a run. A regression gate stops as soon as an interim analysis is
// conclusive, a ranking eliminates variants whose effect is known well enough, and an SLO search
// chooses each rate from the results so far. A ranking of another store fits its windows to the time
// that its starts and warm-ups leave; see storeranking.go.
//
// # Tuning
//
// [Tune] lets package tune choose the configurations, stage by stage, and measures each stage as one
// group; see tuning.go.
//
// # Profiles
//
// After the last repetition, extra trials capture the pprof profiles of all processes, for a baseline
// and the variant that turned out to differ most from it; see profileplan.go.
//
// # Validity
//
// The runner also collects the CPU time and memory usage of all processes, and warns if a
// busy machine or a lagging load generator may have distorted the results.
package runner
