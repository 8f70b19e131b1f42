// Package judge answers the question of a run. It is the only place that decides which variants to use and
// which to avoid, and which two of them a report shows.
//
// [Decide] returns one [Result] for each group of the run's [results.Design]. A result has a [Row] for each
// variant, with its comparison with the baseline and its judgment, and one deciding pair. [Combine] reduces the
// results of several loads to one more. The conclusion, the tables, the sequence diagram, the profiles, CSV,
// JSON and the summary of the overview all read these values, and none compares variants again.
//
// Package analysis supplies the estimates. Nothing here words them.
package judge
