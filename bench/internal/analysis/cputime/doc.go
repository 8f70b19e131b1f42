// Package cputime says where the CPU time of a leader goes, and how that differs between two variants.
//
// A faster variant does more work in the same time, so two profiles cannot be compared sample by sample.
// [Summarize] divides the CPU time per operation, or per megabyte, among the layers and functions of a profile.
// It counts a difference only if sampling alone cannot explain it. Its input is the summary that each trial has
// recorded, so it reads no profile itself.
package cputime
