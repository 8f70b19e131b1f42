// Package lab measures batches of trials. It never knows why: what to measure next, and what the
// results mean, is up to a study (see package study), and whatever a study needs from the lab is a
// field of [Batch].
//
// A [Lab] lives for one run. The study plans its batches with the help of the [Planner], and
// [Lab.Measure] measures each of them once. The lab never repeats a trial.
//
// # Trials
//
// A trial measures one variant once. It starts a fresh cluster, preloads keys, warms up the heaps if
// the values are large, warms up, measures a window, drains the operations in flight, and reads
// acknowledged keys back. To follow a trial through the code, start at [Lab.Measure].
//
// # Interleaving
//
// The speed of a shared machine drifts, so the clusters of a batch are up at once, and the load is
// interleaved between them in time slices; see interleave.go and shortslices.go. A trial that needs
// an uninterrupted window, such as one with an open loop, injected faults or simulated hardware,
// is a batch of its own; see window.go.
//
// # Child processes
//
// A trial with topology=simulated runs the same code in a child process, in virtual time. So does a trial of hosted
// nodes, under either clock; see childtrial.go and package child.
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
