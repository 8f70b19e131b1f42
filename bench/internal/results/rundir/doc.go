// Package rundir writes, finds and reads the directory in which a run is recorded.
//
//	profiles/
//		latest                       a link to the most recent run or overview
//		2026-01-31-quick-1f0c/
//			run.json                 the [results.Run]; every report is computed from this file
//			batches.jsonl            the trials that run.json lacks, if the run is in progress or was killed
//			results.txt              the same trials in the format of benchstat
//			histograms/, pprof/      what single trials have saved; docs/benchmarks.md lists all files
//		2026-01-31-overview-9a2e/
//			.overview                the plan of an overview, whose parts are runs of their own
//			batching/run.json
//
// A run calls [Create] once, [Dir.WriteRun] at its start and its end, and [Dir.AppendTrials] after every
// batch. A run that was killed therefore keeps its finished trials, and one that is in progress is
// readable. Readers locate a run with [Find] or [List] and load it with [Read], which validates it,
// because it may come from someone else.
//
// The servers of a run keep their data in a [TempDir]. If the run is killed, the next one removes it.
package rundir
