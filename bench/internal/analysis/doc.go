// Package analysis computes the metrics, comparisons and conclusions of a recorded benchmark run.
//
// [Summarize] is the entry point. For each variant it estimates every metric with a confidence
// interval. It then groups the variants that ran under the same conditions, compares them with
// their baseline, and returns one [Result] per group, along with a [Warning] for each reason to
// doubt the numbers. Comparisons are paired by repetition, which cancels the drift of the machine.
// An ordered setting with three or more values also gets a [Curve], with its plateau and slopes.
//
// The runner also consults this package while a run is in progress: [EvaluateGate] decides a
// regression gate, [RateSearch] chooses the rates of an SLO search, and [UnconfirmedCombinations]
// lists the settings that still have to be measured together.
//
// The only input is the content of run.json, so a newer build can analyze an older run again.
// Nothing here does I/O. All results are typed values; package report turns them into English.
package analysis
