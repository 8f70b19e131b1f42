// Package drift tells whether the trials of a run were in a steady state.
//
// It compares the speed in the second half of each measurement window with that in the first. A cluster that gets
// faster was not warmed up, and one that gets slower is filling a queue or a heap. In both cases, longer trials
// would give other figures.
package drift
