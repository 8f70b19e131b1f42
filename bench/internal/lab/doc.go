// Package lab measures batches of trials. It never knows why: what to measure next, and what the
// results mean, is up to a study (see package study), and whatever a study needs from the lab is a
// field of [Batch].
//
// A [Lab] lives for one run, which flows one way. [Lab.Calibrate] observes the variants on pilot
// clusters. The study then plans its batches with the help of the [Planner], and [Lab.Measure] measures
// each of them once. The lab never repeats a trial.
//
// # Trials
//
// A trial measures one variant once. It gets a cluster, preloads keys, warms up until the servers
// reach a steady state, measures a window, drains the operations in flight, and reads acknowledged
// keys back. To follow a trial through the code, start at [Lab.Measure].
//
// # Interleaving
//
// The speed of a shared machine drifts, so the clusters of a batch are up at once, and the load is
// interleaved between them in time slices; see interleave.go and shortslices.go. A trial that needs
// an uninterrupted window, such as one with an open loop or with injected faults, is a batch of its
// own; see window.go.
//
// # Sustained load
//
// Slices give a store time to catch up on deferred work, and short trials end before it has deferred
// much. Calibration looks for signs of both; see deferredwork.go.
// A study checks the rest with a batch of long trials; see sustained.go.
//
// # Starts
//
// Some stores take more than ten seconds to start, so the clusters of a batch are started together.
// A trial's cluster is fresh, unless its store starts slowly and the previous trial differed only in
// its load. The planner makes these decisions, both for the lab and for its estimates; see starts.go.
//
// # Validity
//
// The lab also collects the CPU time and memory usage of all processes, and warns if a busy machine
// or a lagging load generator may have distorted the results.
//
// # Subpackages
//
// Package testbed starts and observes the servers, fault injects events, profile collects pprof
// profiles, verify checks for lost writes, and external protects a store that others may be using.
package lab
