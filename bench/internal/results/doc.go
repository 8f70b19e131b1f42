// Package results is the record of a benchmark run: what was asked, and what each trial measured. It is the
// content of run.json, and the only thing that passes from the side that measures to the side that reports.
//
//	lab ──► [Run] ──► analysis ──► judge ──► report
//	          │
//	       run.json (package rundir)
//
// The package itself does no I/O and draws no conclusions.
//
// # A run
//
// A [Run] has one [Variant] for each combination of settings, and one [Trial] for each time that a variant was
// measured. A repetition measures every variant once, so trials with the same number are paired:
//
//	               v01 (baseline)   v02     v03 (A/A control of v01)
//	repetition 1   Trial            Trial   Trial
//	repetition 2   Trial            Trial   Trial
//
// Its [Design] divides the variants into groups, and says by what each group is compared. Trials are only ever
// appended. One that was measured again stays in the record as superseded, because its failures still count.
//
// A variant records its settings as text. Package param reads them as typed values, and names.go selects
// those that identify a variant.
//
// # A trial
//
// The fields of a [Trial] are grouped by the collector that returns them, such as [LoadResult] for the load
// generator and [EventResult] for the fault injector. Its [Outcome] says whether they are valid. [Doubts] qualify a
// valid trial: a warning, or a metric whose value is only a bound.
//
// # Metrics
//
// [Metrics] lists everything that a report can show. A [Metric] has its names, its unit, and a [Rule] that says
// what one trial contributes and how trials combine. A throughput is a geometric mean, for example, whereas a
// percentile comes from the merged [Histogram] of all trials. To add a metric, add it to that list.
//
// # Compatibility
//
// Users keep runs as baselines, so every release reads those since [Schema] 10 in full. Prefer a new optional field
// to a new schema. A run may come from someone else, so [Run.Validate] checks its references before anything follows
// them.
package results
