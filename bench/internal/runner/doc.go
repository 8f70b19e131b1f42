// Package runner measures the variants of an experiment and records the run.
//
// [Execute] works in blocks: each block measures every variant once, in a random order that depends
// on the run's seed. A trial starts a fresh cluster, warms up, measures a window, waits for the
// last answers and reads acknowledged keys back. Trials of child processes take turns in slices
// (sidebyside.go); others have the machine for themselves (trial.go). The package also injects
// planned faults, collects CPU times, memory and profiles of all processes, and warns if a busy
// machine or a late generator has distorted the figures.
package runner
