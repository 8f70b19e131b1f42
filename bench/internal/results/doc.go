// Package results writes and reads the directory in which a benchmark run is recorded.
//
// A run directory holds run.json, results.txt for benchstat, HdrHistogram logs and pprof profiles;
// docs/reports.md lists all files. [Run] is the content of run.json, and [Metrics] lists the
// metrics that can be computed from each of its trials.
//
// A run calls [CreateRunDir] once and [RunDir.WriteRun] after every batch. Readers locate a
// run with [FindRun] or [ListRuns] and load it with [ReadRun], even while it is in progress.
package results
