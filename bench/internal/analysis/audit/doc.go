// Package audit looks through the trials of a run for reasons to doubt its results.
//
// The lab can warn only about what it sees in one trial. [Warnings] merges those warnings, so that one cause
// appears once, and adds those that take the whole run: excluded trials, coordinated omission, reads that missed,
// unprovoked leader changes, a noisy A/A control and drift.
//
// A warning here informs the reader, and withholds nothing. Those that invalidate a comparison come from
// analysis.CheckComparable.
package audit
